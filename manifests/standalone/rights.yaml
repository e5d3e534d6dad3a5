# What the controller needs: everything that an Etcd is made of, wherever Etcds are. Whoever acts as it can run pods in any
# namespace; so can, through it, whoever may create Etcds there. It is another account than the admission server's, which
# reads what strangers send.
#
# The names of Lease, roles and bindings are those of releases in which the admission server had these rights: an upgrade
# takes them from it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcd-warden-controller
  namespace: etcd-warden
# Only the controller's pods get its token; they ask for it themselves.
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd-warden-loop
  namespace: etcd-warden
rules:
# Which replica's controller works.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [etcd-warden-loop]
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
  name: etcd-warden-loop
  namespace: etcd-warden
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: etcd-warden-loop
subjects:
- kind: ServiceAccount
  name: etcd-warden-controller
  namespace: etcd-warden
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-warden-loop
rules:
# `patch` is for the finalizer; `etcds/finalizers` is what owner references ask for that hold up a deletion.
- apiGroups: [druid.gardener.cloud]
  resources: [etcds]
  verbs: [get, list, watch, patch]
- apiGroups: [druid.gardener.cloud]
  resources: [etcds/status]
  verbs: [patch]
- apiGroups: [druid.gardener.cloud]
  resources: [etcds/finalizers]
  verbs: [update]
# Requested operations. The controller requests a snapshot before an update and a hibernation, marks each task so that a
# restored copy isn't run again, and deletes a finished task after a while.
- apiGroups: [druid.gardener.cloud]
  resources: [etcdopstasks]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [druid.gardener.cloud]
  resources: [etcdopstasks/status]
  verbs: [patch]
# An apply is a `patch`, and a `create` where nothing stands yet.
- apiGroups: [""]
  resources: [configmaps, serviceaccounts, services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# The job that verifies an Etcd's backups.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get, list, watch, create, patch, delete]
# Certificates and passwords. The controller reads its Etcds' Secrets by name, and watches only the metadata of all. Without
# `list` and `watch`, it polls. The policy etcd-warden-secrets limits the writes to those that the controller has created.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch]
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, list, watch, create, patch]
# Members get no right that the controller doesn't have itself: it has neither `escalate` nor `bind`.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings, roles]
  verbs: [get, list, watch, create, patch, delete]
# The controller recognizes a volume by its claim: a member is started for the first time only on the volume that it was meant
# for. `patch` lets volumes grow, and `delete` is for `spec.replaceVolumes`.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, patch, delete]
# A definition that is deleted takes every Etcd with it; clusters outlive it until that is confirmed there.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [etcds.druid.gardener.cloud]
  verbs: [get]
# Members can't be taken out of a cluster in the usual order where no pod can be created any more.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# `patch` is for requests to members, and `delete` for rolling changes. `get` is there since members get it. `create` is for
# the dry run of a successor, before a pod is deleted. The policy etcd-warden-dry-runs allows nothing else.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, patch, delete]
# That successor must fit into its namespace, and so must what autoscaling requests.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list, watch]
# CPU and memory change while a member runs.
- apiGroups: [""]
  resources: [pods/resize]
  verbs: [patch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: etcd-warden-loop
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: etcd-warden-loop
subjects:
- kind: ServiceAccount
  name: etcd-warden-controller
  namespace: etcd-warden
