apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd-warden
  namespace: etcd-warden
spec:
  # Of two, one stays; of more, all but one.
  maxUnavailable: 1
  # A pod that isn't ready serves nobody, and must not hold up a node's drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd-warden
      app.kubernetes.io/component: server
---
# Some clusters allow the priority classes system-… only in namespaces that have a quota for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: etcd-warden-critical
  namespace: etcd-warden
spec:
  hard:
    # It also counts other applications' pods in the namespace, and must never limit them.
    pods: 1G
  scopeSelector:
    matchExpressions:
    - scopeName: PriorityClass
      operator: In
      values: [system-cluster-critical]
