# The deletion of a namespace asks nobody: it deletes pods, claims and Etcds side by side, and an Etcd whose deletion is
# rejected would stay behind without its data. So what belongs to an Etcd is kept until that Etcd may go:
#
# - one whose deletion is rejected (protected, or others need its voters) keeps running, and the namespace waits;
# - one that etcd-warden's controller runs goes once its members have left the cluster that they joined.
#
# The API server evaluates this itself, also while no server of ours runs. It fails closed, and so selects only an Etcd's labels.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-namespace-deletion
spec:
  failurePolicy: Fail
  # Each Etcd of the namespace is a parameter in turn.
  paramKind:
    apiVersion: druid.gardener.cloud/v1alpha1
    kind: Etcd
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - key: app.kubernetes.io/managed-by
        operator: In
        values: [etcd-druid, etcd-warden]
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [configmaps, endpoints, persistentvolumeclaims, pods, secrets, serviceaccounts, services]
      scope: Namespaced
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [statefulsets]
      scope: Namespaced
    # Members find each other by names that stand in them, and none can be created in a namespace that is being deleted.
    - apiGroups: [discovery.k8s.io]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [endpointslices]
      scope: Namespaced
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [rolebindings, roles]
      scope: Namespaced
  variables:
  # Repeats the server's --enforcement. The component and the chart set it.
  - name: isEnforced
    expression: "true"
  - name: belongs
    expression: "oldObject.?metadata.?labels[?'app.kubernetes.io/part-of'].orValue('') == params.metadata.name"
  - name: hasLeft
    expression: >-
      params.?status.?conditions.orValue([]).exists(condition,
      condition.?type.orValue('') == 'Left' && condition.?status.orValue('') == 'True')
  - name: isHeld
    expression: >-
      variables.isEnforced && !params.metadata.?deletionTimestamp.hasValue()
      || params.metadata.?finalizers.orValue([]).exists(name, name == 'etcd-warden.dev/leave') && !variables.hasLeft
  validations:
  # A pod that ends already is taken out of the list by its node.
  - expression: >-
      !namespaceObject.metadata.?deletionTimestamp.hasValue()
      || oldObject.?metadata.?deletionTimestamp.hasValue()
      || !variables.belongs || !variables.isHeld
    messageExpression: >-
      'belongs to the Etcd ' + params.metadata.name + ' and is kept until that may go: '
      + (params.metadata.?deletionTimestamp.hasValue()
      ? 'its members are leaving their cluster' : 'its deletion was rejected, or not asked for yet')
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-namespace-deletion
spec:
  policyName: etcd-warden-namespace-deletion
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  validationActions: [Deny]
---
# The deletion of a custom resource definition deletes all its objects without asking anyone about them.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-definition-deletion
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [apiextensions.k8s.io]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [customresourcedefinitions]
      resourceNames: [etcds.druid.gardener.cloud]
      scope: "*"
  validations:
  # Gardener writes the second annotation when it deletes a seed.
  - expression: >-
      ['etcd-warden.dev/allow-deletion', 'confirmation.gardener.cloud/deletion'].exists(key,
      oldObject.metadata.?annotations[?key].orValue('') == 'true')
    message: >-
      this would delete every Etcd, protected ones too. If all of them may go: kubectl annotate crd
      etcds.druid.gardener.cloud etcd-warden.dev/allow-deletion=true. Then uninstall etcd-warden too: without this CRD, its
      policies reject deleting what Etcds leave behind
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-definition-deletion
spec:
  policyName: etcd-warden-definition-deletion
  validationActions: [Deny]
