# The controller, which `standalone` has: it is asked only for probes and metrics, and speaks to the API server alone.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd-warden-controller
  namespace: etcd-warden
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: etcd-warden
      app.kubernetes.io/component: controller
  policyTypes: [Ingress, Egress]
  ingress:
  - ports:
    - port: probes
      protocol: TCP
    from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  egress:
  - ports:
    - port: 443
      protocol: TCP
    - port: 6443
      protocol: TCP
