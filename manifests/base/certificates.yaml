# What the server needs to look after its certificates itself (`--certificates self-managed`). The component
# `cert-manager` takes all of this away, by its label.
#
# `create` can't be restricted to a name, and whoever may create Secrets may create a token of any ServiceAccount of
# the namespace. So the Secret is made here, empty, and the server fills it. `kubectl apply` never
# takes out what it didn't put in.
apiVersion: v1
kind: Secret
metadata:
  name: etcd-warden-ca
  namespace: etcd-warden
  labels:
    etcd-warden.dev/certificates: self-managed
type: Opaque
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd-warden-certificates
  namespace: etcd-warden
  labels:
    etcd-warden.dev/certificates: self-managed
rules:
# The CA's key. Both objects are replaced at a resource version, so that of two writers one learns that it is late; that
# is `update`.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [etcd-warden-ca]
  verbs: [get, update]
# Which replica rotates.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [etcd-warden]
  verbs: [get, update]
# The pods create the Lease: Argo CD never applies one, and kubectl fails if a pod is faster. RBAC can't restrict `create` to
# a name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd-warden-certificates
  namespace: etcd-warden
  labels:
    etcd-warden.dev/certificates: self-managed
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: etcd-warden-certificates
subjects:
- kind: ServiceAccount
  name: etcd-warden
  namespace: etcd-warden
---
# Says who overwrites caBundle. Events about what is in no namespace, as the registrations, stand in `default`. Their
# names are made up, so `create` can't go by name, and people alone read them.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd-warden-events
  namespace: default
  labels:
    etcd-warden.dev/certificates: self-managed
rules:
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd-warden-events
  namespace: default
  labels:
    etcd-warden.dev/certificates: self-managed
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: etcd-warden-events
subjects:
- kind: ServiceAccount
  name: etcd-warden
  namespace: etcd-warden
---
# A webhook configuration decides where the API server sends objects. So the server may patch only its own two, and
# ca-bundle.yaml limits the patches. A watch is allowed by name where it selects that name (`metadata.name=etcd-warden`).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-warden-certificates
  labels:
    etcd-warden.dev/certificates: self-managed
rules:
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  resourceNames: [etcd-warden]
  verbs: [get, list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: etcd-warden-certificates
  labels:
    etcd-warden.dev/certificates: self-managed
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: etcd-warden-certificates
subjects:
- kind: ServiceAccount
  name: etcd-warden
  namespace: etcd-warden
