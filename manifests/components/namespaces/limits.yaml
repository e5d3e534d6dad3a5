# The only permission that no RoleBinding can grant.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-warden-crd
  labels:
    app.kubernetes.io/part-of: etcd-warden
rules:
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [etcds.druid.gardener.cloud]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: etcd-warden-crd
  labels:
    app.kubernetes.io/part-of: etcd-warden
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: etcd-warden-crd
subjects:
- kind: ServiceAccount
  name: etcd-warden-controller
  namespace: etcd-warden
---
# Kubernetes deletes the objects of a namespace in any order. Without its RoleBinding, the controller could neither take members
# out of their clusters nor remove its finalizer, and the namespace would stay for ever. Kubernetes repeats a rejected deletion.
# People can revoke the binding at any time.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-binding-deletion
  labels:
    app.kubernetes.io/part-of: etcd-warden
spec:
  # A starting API server may be unable to resolve the parameters. It then ignores matchConditions, but not objectSelector.
  failurePolicy: Fail
  # Each Etcd of the namespace is a parameter in turn.
  paramKind:
    apiVersion: druid.gardener.cloud/v1alpha1
    kind: Etcd
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchLabels:
        app.kubernetes.io/part-of: etcd-warden
    resourceRules:
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [rolebindings]
      scope: "*"
  matchConditions:
  - name: the-controllers-binding
    expression: "oldObject.roleRef.kind == 'ClusterRole' && oldObject.roleRef.name == 'etcd-warden-loop'"
  - name: with-its-namespace
    expression: >-
      request.userInfo.username in ['system:kube-controller-manager', 'system:serviceaccount:kube-system:namespace-controller']
  validations:
  - expression: "!('etcd-warden.dev/leave' in params.metadata.?finalizers.orValue([]))"
    messageExpression: "'the controller of etcd-warden needs this RoleBinding until the Etcd ' + string(params.metadata.name) + ' is gone'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-binding-deletion
  labels:
    app.kubernetes.io/part-of: etcd-warden
spec:
  policyName: etcd-warden-binding-deletion
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  validationActions: [Deny]
