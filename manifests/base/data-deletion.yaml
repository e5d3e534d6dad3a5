# Deleting a PVC or a Secret can't be undone. These policies reject it if a protected Etcd needs the object, and the last one
# warns of it if the Etcd isn't protected. The same holds for scaling down its StatefulSet. What would end the volume
# of a deleted PVC is rejected for every Etcd, since a warning would come too late. No server of ours is asked.
#
# An API server can't resolve the parameters for up to 30 s after its start, or without the CRD of Etcds. It then applies
# failurePolicy to every request within matchConstraints, whatever the matchConditions say. So the policies share their
# expressions, and differ in which requests wait during that time.
apiVersion: v1
kind: List
items:
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: etcd-warden-data-deletion
  spec:
    # PVCs and Secrets that people create have no label of ours, and a Scale has no labels at all. So all of these requests wait.
    failurePolicy: Fail
    # Each Etcd of the namespace is a parameter in turn.
    paramKind: &etcds
      apiVersion: druid.gardener.cloud/v1alpha1
      kind: Etcd
    matchConstraints:
      matchPolicy: Equivalent
      # Matches every namespace that exists. Without it, a policy with failurePolicy Ignore would still reject deleting the
      # leftovers of a namespace whose finalizer was removed.
      namespaceSelector: &existing
        matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: Exists}
      # Helm deletes the Secrets of old revisions during each upgrade.
      objectSelector:
        matchExpressions:
        - {key: owner, operator: NotIn, values: [helm]}
      resourceRules:
      - &deletions
        apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [persistentvolumeclaims, secrets]
        scope: Namespaced
      - &scaling
        apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets/scale]
        scope: Namespaced
    matchConditions: &exceptions
    - name: deletes-scales-down-or-drops-the-finalizer
      expression: >-
        !oldObject.metadata.?deletionTimestamp.hasValue()
        ? request.operation == 'DELETE' || dyn(object).?spec.?replicas.orValue(0) < dyn(oldObject).?spec.?replicas.orValue(0)
        : request.operation == 'UPDATE' && 'kubernetes.io/pvc-protection' in oldObject.metadata.?finalizers.orValue([])
        && !('kubernetes.io/pvc-protection' in object.metadata.?finalizers.orValue([]))
    # Kubernetes drops the finalizer once no pod uses the PVC.
    - name: not-kubernetes-own-cleanup
      expression: >-
        !oldObject.metadata.?deletionTimestamp.hasValue() || !(request.userInfo.username
        in ['system:kube-controller-manager', 'system:serviceaccount:kube-system:pvc-protection-controller'])
    # It deletes a PVC only on request, and after its member has left the cluster.
    - name: not-by-the-controller
      expression: "request.userInfo.username != 'system:serviceaccount:etcd-warden:etcd-warden-controller'"
    variables: &variables
    # These two repeat the server's --enforcement and --deletion-protection. The components and the chart set them.
    - name: isEnforced
      expression: "true"
    - name: isProtectedByDefault
      expression: "false"
    - name: isProtected
      expression: >-
        variables.isEnforced && params.metadata.?annotations[?'etcd-warden.dev/deletion-protection']
        .orValue(variables.isProtectedByDefault
        && params.metadata.?annotations[?'confirmation.gardener.cloud/deletion'].orValue('') != 'true' ? 'true' : 'false') != 'false'
    - name: etcd
      expression: "string(params.metadata.name)"
    - name: name
      expression: "string(oldObject.metadata.name)"
    - name: isSecret
      expression: "request.resource.resource == 'secrets'"
    - name: dropsFinalizer
      expression: "oldObject.metadata.?deletionTimestamp.hasValue()"
    - name: hasOurController
      expression: "'etcd-warden.dev/leave' in params.metadata.?finalizers.orValue([])"
    # etcd-druid scales its StatefulSets itself.
    - name: stopsMembers
      expression: >-
        request.resource.resource == 'statefulsets' && variables.name == variables.etcd && variables.hasOurController

    - name: claimPrefix
      expression: "string(params.?spec.?volumeClaimTemplate.orValue(variables.etcd)) + '-' + variables.etcd + '-'"
    - name: ordinal
      expression: "variables.name.startsWith(variables.claimPrefix) ? variables.name.substring(size(variables.claimPrefix)) : ''"
    # A PVC that isn't bound has no data.
    - name: isMembersClaim
      expression: >-
        !variables.isSecret && variables.ordinal.matches('^[0-9]+$') && dyn(oldObject).?spec.?volumeName.orValue('') != ''
    - name: members
      expression: "params.?status.?members.orValue([])"
    - name: conditions
      expression: "params.?status.?conditions.orValue([])"
    - name: hasDeletedClaim
      expression: "variables.conditions.exists(condition, condition.?reason.orValue('') == 'ClaimDeleted')"
    - name: endsDeletedClaim
      expression: >-
        variables.hasDeletedClaim && !params.metadata.?deletionTimestamp.hasValue()
        && (variables.stopsMembers || variables.dropsFinalizer && variables.isMembersClaim)
    - name: isReady
      expression: >-
        variables.members.exists(member,
        member.?name.orValue('').endsWith('-' + variables.ordinal) && member.?status.orValue('') == 'Ready')
    - name: otherVoters
      expression: >-
        variables.members.filter(member, !member.?name.orValue('').endsWith('-' + variables.ordinal)
        && member.?role.orValue('') != 'Learner' && member.?reason.orValue('') != 'Removed')
    - name: othersHaveQuorum
      expression: >-
        variables.conditions.exists(condition, condition.?type.orValue('') == 'Ready' && condition.?status.orValue('') == 'True')
        && 2 * size(variables.otherVoters.filter(member, member.?status.orValue('') == 'Ready')) > size(variables.otherVoters)

    - name: namedSecrets
      expression: >-
        [params.?spec.?etcd.?authSecretRef.?name, params.?spec.?backup.?store.?secretRef.?name, params.?spec.?security.?tls.?caSecretName]
        .map(name, name.orValue(''))
    - name: isNamedForTls
      expression: >-
        [params.?spec.?etcd.?clientUrlTls, params.?spec.?etcd.?peerUrlTls, params.?spec.?backup.?tls].exists(tls,
        ['tlsCASecretRef', 'serverTLSSecretRef', 'clientTLSSecretRef'].exists(field, tls[?field].?name.orValue('') == variables.name))
    - name: isOfCertManager
      expression: >-
        params.?spec.?security.?tls.hasValue()
        && ['peer', 'server', 'agent'].exists(holder, variables.name == variables.etcd + '-' + holder + '-cert')
    - name: isOfController
      expression: >-
        oldObject.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'etcd-warden'
        && oldObject.metadata.?labels[?'app.kubernetes.io/part-of'].orValue('') == variables.etcd
    # People delete the key to revoke all tokens, and the binding of a user that they have removed.
    - name: isDisposable
      expression: >-
        variables.name == variables.etcd + '-token-key'
        || variables.name.startsWith(variables.etcd + '-binding-') && !params.?spec.?security.?authentication.?users.orValue([])
        .exists(user, variables.name == variables.etcd + '-binding-' + user.?name.orValue(''))
    - name: isNeededSecret
      expression: >-
        variables.isSecret && (variables.name in variables.namedSecrets || variables.isNamedForTls || variables.isOfCertManager
        || variables.isOfController && !variables.isDisposable)

    # What the deletion would cost, or ''. One command can delete all PVCs before the status changes, and each of them would see
    # enough other copies. So the PVC of a ready member is always needed.
    - name: loss
      expression: >-
        params.metadata.?deletionTimestamp.hasValue() ? ''
        : variables.endsDeletedClaim
        ? 'this can destroy data of the Etcd ' + variables.etcd + ', since one of its members still uses a deleted PVC'
        : variables.dropsFinalizer ? ''
        : variables.stopsMembers
        ? 'this stops members of the Etcd ' + variables.etcd + ' until the controller undoes it: scale the Etcd instead of its StatefulSet'
        : variables.isNeededSecret ? 'the Etcd ' + variables.etcd + ' needs the Secret ' + variables.name
        : !variables.isMembersClaim ? ''
        : variables.isReady ? 'the PVC ' + variables.name + ' has the data of a ready member of the Etcd ' + variables.etcd
        : !variables.othersHaveQuorum
        ? 'the PVC ' + variables.name + ' may have the only copy of the data of the Etcd ' + variables.etcd
        + ', whose other members are no ready quorum'
        : variables.hasDeletedClaim
        ? 'the PVC ' + variables.name + ' may have data that the Etcd ' + variables.etcd + ' needs, since another PVC of it is being deleted'
        : ''
    validations: &rejections
    # The policy etcd-warden-namespace-deletion only sees what has our labels.
    - expression: >-
        !namespaceObject.metadata.?deletionTimestamp.hasValue() || variables.dropsFinalizer
        || !variables.isNeededSecret && !variables.isMembersClaim
        || !variables.isEnforced && !variables.hasOurController
      messageExpression: "'belongs to the Etcd ' + variables.etcd + ' and is kept until that is gone'"
      reason: Forbidden
    - expression: "!variables.endsDeletedClaim || !variables.isEnforced"
      messageExpression: >-
        variables.loss + '. Move the data to a new volume first: etcd-warden rescue-volumes ' + variables.etcd + ' -n ' + request.namespace
      reason: Forbidden
    - expression: "variables.loss == '' || !variables.isProtected"
      messageExpression: >-
        variables.loss + '. That Etcd is protected from deletion. If this is no mistake, annotate it with
        etcd-warden.dev/deletion-protection=false first'
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: etcd-warden-data-deletion
  spec:
    policyName: etcd-warden-data-deletion
    paramRef: &all
      selector: {}
      parameterNotFoundAction: Allow
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: etcd-warden-data-update
  spec:
    failurePolicy: Fail
    paramKind: *etcds
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: *existing
      objectSelector:
        matchExpressions:
        - {key: app.kubernetes.io/managed-by, operator: In, values: [etcd-druid, etcd-warden]}
      resourceRules:
      - &claimUpdates
        apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [persistentvolumeclaims]
        scope: Namespaced
      - &statefulSetUpdates
        apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets]
        scope: Namespaced
    matchConditions: *exceptions
    variables: *variables
    validations: *rejections
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: etcd-warden-data-update
  spec:
    policyName: etcd-warden-data-update
    paramRef: *all
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: etcd-warden-data-update-unlabelled
  spec:
    # With Fail, Kubernetes couldn't bind the PVCs of any application.
    failurePolicy: Ignore
    paramKind: *etcds
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: *existing
      objectSelector:
        matchExpressions:
        - {key: app.kubernetes.io/managed-by, operator: NotIn, values: [etcd-druid, etcd-warden]}
      resourceRules: [*claimUpdates, *statefulSetUpdates]
    matchConditions: *exceptions
    variables: *variables
    validations: *rejections
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: etcd-warden-data-update-unlabelled
  spec:
    policyName: etcd-warden-data-update-unlabelled
    paramRef: *all
    validationActions: [Deny]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: etcd-warden-data-warning
  spec:
    failurePolicy: Ignore
    paramKind: *etcds
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: *existing
      resourceRules: [*deletions, *scaling, *claimUpdates, *statefulSetUpdates]
    matchConditions: *exceptions
    variables: *variables
    validations:
    - expression: "variables.loss == '' || variables.isProtected || variables.endsDeletedClaim && variables.isEnforced"
      messageExpression: >-
        variables.loss + (variables.isSecret || request.operation == 'UPDATE' ? '. If this is a mistake, see etcd-warden status '
        : '. Kubernetes deletes it once no pod uses it. If this is a mistake, keep its pod and its finalizer, and run etcd-warden rescue-volumes ')
        + variables.etcd + ' -n ' + request.namespace
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: etcd-warden-data-warning
  spec:
    policyName: etcd-warden-data-warning
    paramRef: *all
    validationActions: [Warn]
