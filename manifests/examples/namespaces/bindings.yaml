# One for each namespace. A RoleBinding grants a ClusterRole's permissions only in its own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd-warden-controller
  namespace: billing
  labels:
    app.kubernetes.io/part-of: etcd-warden
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: etcd-warden-loop
subjects:
- kind: ServiceAccount
  name: etcd-warden-controller
  namespace: etcd-warden
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd-warden-controller
  namespace: shop
  labels:
    app.kubernetes.io/part-of: etcd-warden
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: etcd-warden-loop
subjects:
- kind: ServiceAccount
  name: etcd-warden-controller
  namespace: etcd-warden
