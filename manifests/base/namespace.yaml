# To install into a namespace that has other workloads, add components/existing-namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: etcd-warden
  labels:
    # The server needs nothing that the strictest level forbids.
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
    pod-security.kubernetes.io/audit: restricted
