# What the API server asks the server about: Etcds alone, so that nothing else in the cluster ever waits for it. The
# server writes caBundle into both, and nothing else.
#
# Common to both:
# - No namespaceSelector: an Etcd in kube-system can be broken like any other, and the server's own pods are no Etcds,
#   so nothing that it needs to start is held back by it. The label keeps AKS from adding one.
# - No objectSelector: labels are the user's, and a label that opts out is a hole.
# - sideEffects None: nothing is written but the audit log and, on request, Events. A dry run leaves no Event.
# - matchPolicy Equivalent: a later version of the API is converted to this one, and doesn't pass by.
# - timeoutSeconds 5: an answer takes a millisecond; a server that hangs holds a write no longer than that.
# - matchConditions ask only for fields that may be missing with `?`: an expression that fails would reject the write.
#   Rules read the spec, the annotations, the operators' finalizers and the keys of our own labels. An UPDATE of `etcds`
#   can't change the rest that they read: the status and the deletionTimestamp. A Scale has a spec too.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: etcd-warden
  labels:
    admissions.enforcer/disabled: "true"
webhooks:
- name: mutate.etcd-warden.dev
  clientConfig:
    service:
      name: etcd-warden
      namespace: etcd-warden
      path: /mutate
      port: 443
  rules:
  - apiGroups: [druid.gardener.cloud]
    apiVersions: [v1alpha1]
    operations: [CREATE, UPDATE]
    resources: [etcds]
    scope: Namespaced
  # The CRD's rules can reject these before /validate is asked. Only here do they get our answer and a record.
  - apiGroups: [druid.gardener.cloud]
    apiVersions: [v1alpha1]
    operations: [UPDATE]
    resources: [etcds/status, etcds/scale]
    scope: Namespaced
  matchConditions:
  - name: etcds-that-change
    expression: >-
      request.operation != 'UPDATE' || request.?subResource.orValue('') == 'status'
      || object.?spec != oldObject.?spec
      || object.?metadata.?annotations != oldObject.?metadata.?annotations
      || object.?metadata.?selfLink.orValue('').startsWith('etcd-warden.dev/')
  - name: status-with-a-record
    expression: >-
      request.?subResource.orValue('') != 'status'
      || oldObject.?status.?bootstrapWithExistingCluster.hasValue()
  - name: record-or-condition-changes
    expression: >-
      request.?subResource.orValue('') != 'status'
      || object.?status.?bootstrapWithExistingCluster != oldObject.?status.?bootstrapWithExistingCluster
      || [object, oldObject].exists(etcd, type(etcd.?status.orValue({})) != map
      || type(etcd.?status.?conditions.orValue([])) != list || size(etcd.?status.?conditions.orValue([])) > 100)
      || object.?status.?conditions.orValue([]).map(it,
      type(it) == map && it.?type.orValue('') == 'BootstrappedWithExistingCluster', it.?status.orValue('') == 'True')
      != oldObject.?status.?conditions.orValue([]).map(it,
      type(it) == map && it.?type.orValue('') == 'BootstrappedWithExistingCluster', it.?status.orValue('') == 'True')
  # It rejects nothing that /validate accepts, and /validate fails closed.
  failurePolicy: Ignore
  # Another webhook may have changed URLs after it, or repaired a mistake.
  reinvocationPolicy: IfNeeded
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 5
  admissionReviewVersions: [v1]
# For --audit-after-mutation. The webhook above marks an object with a mistake in metadata.selfLink, which is never stored. This
# one changes the mark, so the API server calls the one above again after all others. Only then does it reject the mistake.
- name: reinvoke.etcd-warden.dev
  clientConfig:
    service:
      name: etcd-warden
      namespace: etcd-warden
      path: /mutate
      port: 443
  rules:
  - apiGroups: [druid.gardener.cloud]
    apiVersions: [v1alpha1]
    operations: [CREATE, UPDATE]
    resources: [etcds]
    scope: Namespaced
  - apiGroups: [druid.gardener.cloud]
    apiVersions: [v1alpha1]
    operations: [UPDATE]
    resources: [etcds/status, etcds/scale]
    scope: Namespaced
  matchConditions:
  - name: marked
    expression: "object.?metadata.?selfLink.orValue('').startsWith('etcd-warden.dev/')"
  failurePolicy: Ignore
  reinvocationPolicy: Never
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 5
  admissionReviewVersions: [v1]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: etcd-warden
  labels:
    admissions.enforcer/disabled: "true"
webhooks:
- name: validate.etcd-warden.dev
  clientConfig:
    service:
      name: etcd-warden
      namespace: etcd-warden
      path: /validate
      port: 443
  rules:
  - apiGroups: [druid.gardener.cloud]
    apiVersions: [v1alpha1]
    operations: [CREATE, UPDATE, DELETE]
    resources: [etcds]
    scope: Namespaced
  - apiGroups: [druid.gardener.cloud]
    apiVersions: [v1alpha1]
    operations: [UPDATE]
    resources: [etcds/status, etcds/scale]
    scope: Namespaced
  matchConditions:
  # A change of labels, other finalizers, owner references or managed fields alone can't harm a cluster. But a new label
  # of ours may be an annotation in the wrong place, such as a deletion protection that protects nothing.
  - name: etcds-that-change
    expression: >-
      request.operation != 'UPDATE' || request.?subResource.orValue('') == 'status'
      || object.?spec != oldObject.?spec
      || object.?metadata.?annotations != oldObject.?metadata.?annotations
      || ['etcd-warden.dev/leave', 'druid.gardener.cloud/etcd-druid'].exists(name,
      (name in object.?metadata.?finalizers.orValue([])) != (name in oldObject.?metadata.?finalizers.orValue([])))
      || object.?metadata.?labels.orValue({}).exists(key,
      key.startsWith('etcd-warden.dev/') && !oldObject.?metadata.?labels[?key].hasValue())
  # A controller writes the status every few seconds, also while no server runs. The rules about a status apply only once
  # it has the record of a join.
  - name: status-with-a-record
    expression: >-
      request.?subResource.orValue('') != 'status'
      || oldObject.?status.?bootstrapWithExistingCluster.hasValue()
  # Of such a status, the rules read only the record, and whether the join's condition exists and is True. The server also
  # gets what this expression can't compare: a wrong type, or so many conditions that it might exceed CEL's cost limit.
  - name: record-or-condition-changes
    expression: >-
      request.?subResource.orValue('') != 'status'
      || object.?status.?bootstrapWithExistingCluster != oldObject.?status.?bootstrapWithExistingCluster
      || [object, oldObject].exists(etcd, type(etcd.?status.orValue({})) != map
      || type(etcd.?status.?conditions.orValue([])) != list || size(etcd.?status.?conditions.orValue([])) > 100)
      || object.?status.?conditions.orValue([]).map(it,
      type(it) == map && it.?type.orValue('') == 'BootstrappedWithExistingCluster', it.?status.orValue('') == 'True')
      != oldObject.?status.?conditions.orValue([]).map(it,
      type(it) == map && it.?type.orValue('') == 'BootstrappedWithExistingCluster', it.?status.orValue('') == 'True')
  # A write that wasn't validated may end a cluster; one that is rejected can be made again.
  failurePolicy: Fail
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 5
  admissionReviewVersions: [v1]
