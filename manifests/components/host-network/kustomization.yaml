# Runs the servers in their nodes' network, for an API server that can't reach pods. Each server needs a node of its own.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
# A new pod may need the ports of the one that it replaces.
- patch: |-
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: etcd-warden
      namespace: etcd-warden
    spec:
      strategy:
        rollingUpdate:
          maxSurge: 0
          maxUnavailable: 1
      template:
        spec:
          hostNetwork: true
# No stricter level allows it.
- target: {kind: Namespace, name: etcd-warden}
  patch: |-
    apiVersion: v1
    kind: Namespace
    metadata:
      name: etcd-warden
      labels:
        pod-security.kubernetes.io/enforce: privileged
        pod-security.kubernetes.io/warn: privileged
