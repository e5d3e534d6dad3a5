# Members and the controller speak to each other through annotations on the members' pods. These policies hold who may write
# which: RBAC knows pods, not annotations. The API server evaluates them itself; no server of ours has to run.
#
# Every field is asked for with `?`: an expression that fails would reject writes of pods that are none of our business.
# Only pods with the label are validated: most writes in a cluster are those of pods' status, and each validation costs the API
# server time. So only the controller can change the label later, for a takeover.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-annotations
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    # Matches where the old or the new pod has the label.
    objectSelector:
      matchLabels:
        app.kubernetes.io/managed-by: etcd-warden
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [pods, pods/status]
      scope: Namespaced
  variables:
  - name: before
    expression: "oldObject == null ? {} : oldObject.?metadata.?annotations.orValue({})"
  - name: after
    expression: "object.?metadata.?annotations.orValue({})"
  # The pod that a token was made for: the kubelet asks for tokens that name it.
  - name: pod
    expression: "request.userInfo.?extra[?'authentication.kubernetes.io/pod-uid'].orValue([])"
  # The other labels in selectors. A member's pod has the name of its Etcd, a dash and its ordinal.
  - name: selected
    expression: >-
      {'app.kubernetes.io/component': 'etcd-statefulset',
      'app.kubernetes.io/part-of': request.name.contains('-') ? request.name.substring(0, request.name.lastIndexOf('-')) : request.name}
  validations:
  # Two different bootstrap permits make two clusters, and each of the other requests takes a voter away, if only for a while.
  # `form`, `leave` and `member` are the former names of a permit, a removal request and a report.
  - expression: >-
      request.userInfo.username == 'system:serviceaccount:etcd-warden:etcd-warden-controller'
      || ['etcd-warden.dev/bootstrap-permit', 'etcd-warden.dev/removal-request', 'etcd-warden.dev/eviction-request',
      'etcd-warden.dev/task-request', 'etcd-warden.dev/snapshot-request', 'etcd-warden.dev/form', 'etcd-warden.dev/leave'].all(key,
      variables.before[?key] == variables.after[?key])
    message: >-
      the annotations etcd-warden.dev/bootstrap-permit, /removal-request, /eviction-request, /task-request and /snapshot-request are
      written by system:serviceaccount:etcd-warden:etcd-warden-controller alone: leave them as they are
    reason: Forbidden
  # What a member reports is believed.
  - expression: >-
      ['etcd-warden.dev/member-report', 'etcd-warden.dev/backup-report', 'etcd-warden.dev/member'].all(key,
      variables.before[?key] == variables.after[?key])
      || variables.pod == [object.?metadata.?uid.orValue('')]
    message: >-
      the annotations etcd-warden.dev/member-report and etcd-warden.dev/backup-report are a member's reports, written with its
      own pod's token alone: leave them as they are
    reason: Forbidden
  - expression: >-
      request.operation == 'CREATE' || oldObject.?metadata.?labels[?'app.kubernetes.io/managed-by']
      == object.?metadata.?labels[?'app.kubernetes.io/managed-by']
      || request.userInfo.username == 'system:serviceaccount:etcd-warden:etcd-warden-controller'
    message: >-
      the label app.kubernetes.io/managed-by shows which pods are members of a cluster that etcd-warden runs: leave it as it is
    reason: Forbidden
  # Only the right value is protected, so that a wrong one can be corrected.
  - expression: >-
      request.operation == 'CREATE' || variables.selected.all(key,
      oldObject.?metadata.?labels[?key].orValue('') != variables.selected[key]
      || object.?metadata.?labels[?key] == oldObject.?metadata.?labels[?key])
    message: >-
      the controller, the Services and the PodDisruptionBudget of an Etcd find its members by the labels
      app.kubernetes.io/part-of and app.kubernetes.io/component: leave them as they are
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-annotations
spec:
  policyName: etcd-warden-annotations
  validationActions: [Deny]
---
# A Binding assigns a pod to a node, and can write annotations of the pod. It has none of the pod's labels.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-bindings
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods/binding, bindings]
      scope: Namespaced
  validations:
  - expression: "object.?metadata.?annotations.orValue({}).all(key, !key.startsWith('etcd-warden.dev/'))"
    message: "a Binding can't write the annotations of etcd-warden.dev: leave them out"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-bindings
spec:
  policyName: etcd-warden-bindings
  validationActions: [Deny]
---
# A member's Role lets it patch the pods of its StatefulSet, for its report. A stolen token is worth no more than that:
# no other annotation, no label (Services select by them), no image.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-members
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    # Matches where the old or the new pod bears the label, so that taking it off is validated too.
    objectSelector:
      matchLabels:
        app.kubernetes.io/managed-by: etcd-warden
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods, pods/status, pods/ephemeralcontainers, pods/resize]
      scope: Namespaced
  matchConditions:
  # The ServiceAccount that the pod itself runs as: a member's, of this pod or of one beside it.
  - name: by-a-member
    expression: >-
      request.userInfo.username == 'system:serviceaccount:' + request.namespace + ':'
      + oldObject.?spec.?serviceAccountName.orValue('default')
  variables:
  - name: reports
    expression: "['etcd-warden.dev/member-report', 'etcd-warden.dev/backup-report', 'etcd-warden.dev/member']"
  - name: before
    expression: "oldObject.?metadata.?annotations.orValue({})"
  - name: after
    expression: "object.?metadata.?annotations.orValue({})"
  validations:
  - expression: >-
      object.?spec == oldObject.?spec && object.?status == oldObject.?status
      && object.?metadata.?labels == oldObject.?metadata.?labels
      && object.?metadata.?finalizers == oldObject.?metadata.?finalizers
      && object.?metadata.?ownerReferences == oldObject.?metadata.?ownerReferences
      && variables.before.all(key, key in variables.reports || key in variables.after)
      && variables.after.all(key, key in variables.reports || variables.before[?key] == variables.after[?key])
    message: "a member's token changes the reports in the annotations of its own pod, and nothing else"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-members
spec:
  policyName: etcd-warden-members
  validationActions: [Deny]
---
# A task restarts or replaces members with the controller's permissions. So its author must be allowed to change the Etcd. A
# snapshot changes nothing.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-tasks
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [druid.gardener.cloud]
      apiVersions: ["*"]
      operations: [CREATE]
      resources: [etcdopstasks]
      scope: Namespaced
  validations:
  - expression: >-
      object.?spec.?config.?onDemandSnapshot.hasValue()
      || authorizer.group('druid.gardener.cloud').resource('etcds').namespace(request.namespace)
      .name(object.?spec.?etcdName.orValue('')).check('patch').allowed()
    message: "this task changes an Etcd: ask for the verb patch on that Etcd"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-tasks
spec:
  policyName: etcd-warden-tasks
  validationActions: [Deny]
---
# RBAC can't limit the controller to its own Secrets. A Secret of another type could be filled with a ServiceAccount's token.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-secrets
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [secrets]
      scope: Namespaced
  matchConditions:
  - name: by-the-controller
    expression: "request.userInfo.username == 'system:serviceaccount:etcd-warden:etcd-warden-controller'"
  validations:
  - expression: >-
      object.?type.orValue('') in ['Opaque', 'kubernetes.io/tls', 'etcd-warden.dev/ca', 'servicebinding.io/etcd']
      && (oldObject == null ? object : oldObject).?metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'etcd-warden'
    message: "the controller only writes Secrets that it has created"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-secrets
spec:
  policyName: etcd-warden-secrets
  validationActions: [Deny]
---
# RBAC can't limit a verb to dry runs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-dry-runs
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: by-the-controller
    expression: "request.userInfo.username == 'system:serviceaccount:etcd-warden:etcd-warden-controller'"
  validations:
  - expression: "request.?dryRun.orValue(false)"
    message: "the controller creates pods only as a dry run"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-dry-runs
spec:
  policyName: etcd-warden-dry-runs
  validationActions: [Deny]
---
# These fields of a StatefulSet delete pods or PVCs before the controller could put them back. The policy also sees what a
# mutating webhook has added to the controller's own write.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-stateful-sets
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchLabels:
        app.kubernetes.io/managed-by: etcd-warden
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [statefulsets]
      scope: Namespaced
  matchConditions:
  - name: spec-changes
    expression: "object.?spec != oldObject.?spec"
  validations:
  - expression: >-
      object.?spec.?persistentVolumeClaimRetentionPolicy.?whenScaled.orValue('') != 'Delete'
      && object.?spec.?persistentVolumeClaimRetentionPolicy.?whenDeleted.orValue('') != 'Delete'
    message: >-
      this persistentVolumeClaimRetentionPolicy would delete the data of an Etcd: leave it at Retain, and exempt the
      StatefulSet from any webhook that sets it
    reason: Forbidden
  - expression: >-
      object.?spec.?ordinals.?start.orValue(0) == 0
      && object.?spec.?updateStrategy.?type.orValue('') in ['OnDelete', string(oldObject.?spec.?updateStrategy.?type.orValue(''))]
    message: "other ordinals or another updateStrategy would stop members of an Etcd regardless of its quorum: leave them as they are"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-stateful-sets
spec:
  policyName: etcd-warden-stateful-sets
  validationActions: [Deny]
