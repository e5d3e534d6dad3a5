# Deleting a PVC or a Secret can't be undone. These policies reject it if a protected Etcd needs the object, and warn of it if
# the Etcd isn't protected. The same holds for scaling down its StatefulSet. What would end the volume
# of a deleted PVC is rejected for every Etcd, since a warning would come too late. No server of ours is asked.
#
# An API server can't read Etcds as parameters for up to 30 s after its start, or without their CRD. It then applies
# failurePolicy to every request within matchConstraints, whatever the matchConditions say. So only objects with an Etcd's
# labels fail closed, and the last policy protects the others during that time.
#
# Don't drop or rename a policy: `kubectl apply` would leave the former one in force.
apiVersion: v1
kind: List
items:
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: etcd-warden-data-deletion
  spec:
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
      objectSelector: &labelled
        matchExpressions:
        - &ofAnEtcd {key: app.kubernetes.io/managed-by, operator: In, values: [etcd-druid, etcd-warden]}
        # Helm's release records are large, and each Etcd of the namespace would cost their deletion time.
        - &noHelmRecord {key: owner, operator: NotIn, values: [helm]}
      resourceRules:
      - &deletions
        apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [persistentvolumeclaims, secrets]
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
    - &isEnforced
      name: isEnforced
      expression: "true"
    - &isProtectedByDefault
      name: isProtectedByDefault
      expression: "false"
    - name: etcd
      expression: "string(params.metadata.name)"
    - &name
      name: name
      expression: "string(oldObject.metadata.name)"
    - &isSecret
      name: isSecret
      expression: "request.resource.resource == 'secrets'"
    - name: dropsFinalizer
      expression: "oldObject.metadata.?deletionTimestamp.hasValue()"
    - name: hasOurController
      expression: "'etcd-warden.dev/leave' in params.metadata.?finalizers.orValue([])"
    # Another application's StatefulSet can have the Etcd's name. A selector is immutable, and a Scale has it too.
    - &selectsMembers
      name: selectsMembers
      expression: >-
        request.resource.resource == 'statefulsets' && variables.name == variables.etcd
        && ['etcd-druid', 'etcd-warden'].exists(manager,
        dyn(oldObject).?spec.?selector.?matchLabels[?'app.kubernetes.io/managed-by'].orValue('') == manager
        || ('app.kubernetes.io/managed-by=' + manager) in string(dyn(oldObject).?status.?selector.orValue('')).split(','))
    # etcd-druid scales its StatefulSets itself.
    - name: stopsMembers
      expression: "variables.selectsMembers && variables.hasOurController"

    - name: claimPrefix
      expression: "string(params.?spec.?volumeClaimTemplate.orValue(variables.etcd)) + '-' + variables.etcd + '-'"
    - name: ordinal
      expression: "variables.name.startsWith(variables.claimPrefix) ? variables.name.substring(size(variables.claimPrefix)) : ''"
    - name: members
      expression: "params.?status.?members.orValue([])"
    # Such a StatefulSet keeps the Etcd from getting members, and labels its own PVCs.
    - name: isNamesakesClaim
      expression: >-
        size(variables.members) == 0 && params.?status.?lastErrors.orValue([]).exists(last, last.?code.orValue('') == 'ERR_FOREIGN_OBJECT'
        && last.?description.orValue('').startsWith('the StatefulSet ') && last.?description.orValue('').contains('rename it'))
        && oldObject.metadata.?labels.hasValue()
        && !(oldObject.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') in ['etcd-druid', 'etcd-warden'])
    # A PVC that isn't bound has no data.
    - &isBound
      name: isBound
      expression: "dyn(oldObject).?spec.?volumeName.orValue('') != ''"
    - name: isMembersClaim
      expression: "variables.isBound && variables.ordinal.matches('^[0-9]+$') && !variables.isNamesakesClaim"
    # No pod uses such a PVC, so it would be gone before anyone reads a warning.
    - name: isHibernatedClaim
      expression: "variables.hasOurController && variables.isMembersClaim && params.?spec.?replicas.orValue(1) == 0"
    - name: isProtected
      expression: >-
        variables.isEnforced && params.metadata.?annotations[?'etcd-warden.dev/deletion-protection']
        .orValue(variables.isHibernatedClaim || variables.isProtectedByDefault
        && params.metadata.?annotations[?'confirmation.gardener.cloud/deletion'].orValue('') != 'true' ? 'true' : 'false') != 'false'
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
    - &keepsDeletedClaim
      expression: "!variables.endsDeletedClaim || !variables.isEnforced"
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
      objectSelector: *labelled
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
    # PVCs and Secrets that people create have no label of ours, and a Scale has no labels at all.
    failurePolicy: Ignore
    paramKind: *etcds
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: *existing
      objectSelector: &unlabelled
        matchExpressions:
        - {key: app.kubernetes.io/managed-by, operator: NotIn, values: [etcd-druid, etcd-warden]}
        - *noHelmRecord
      resourceRules:
      - *deletions
      - &scaling
        apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets/scale]
        scope: Namespaced
      - *claimUpdates
      - *statefulSetUpdates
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
      objectSelector:
        matchExpressions: [*noHelmRecord]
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
# An API server can always read Services, and etcd-warden-namespace-deletion keeps an Etcd's peer Service until the Etcd may go.
# With ConfigMaps or StatefulSets as parameters, the API server wouldn't restart its watch after a reinstallation.
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: etcd-warden-data-fallback
  spec:
    failurePolicy: Ignore
    paramKind: {apiVersion: v1, kind: Service}
    matchConstraints:
      matchPolicy: Equivalent
      namespaceSelector: *existing
      objectSelector: *unlabelled
      resourceRules: [*deletions, *scaling]
    matchConditions: *exceptions
    variables:
    - *isEnforced
    - *isProtectedByDefault
    - name: isProtected
      expression: >-
        variables.isEnforced && params.metadata.?annotations[?'etcd-warden.dev/deletion-protection'].orValue('default')
        in (variables.isProtectedByDefault ? ['true', 'default'] : ['true'])
    - name: etcd
      expression: "string(params.metadata.?labels[?'app.kubernetes.io/part-of'].orValue(''))"
    - *name
    - *isSecret
    - *selectsMembers
    - *isBound
    # The controller lists what the Etcd needs. etcd-druid doesn't, and wouldn't update the list of an Etcd that it got back.
    - name: hasList
      expression: >-
        params.metadata.labels['app.kubernetes.io/managed-by'] == 'etcd-warden'
        && params.metadata.?annotations[?'etcd-warden.dev/needs'].hasValue()
    - name: isNeeded
      expression: >-
        variables.hasList && (variables.selectsMembers || (variables.isSecret || variables.isBound)
        && ((variables.isSecret ? 'secret/' : 'pvc/') + variables.name) in string(params.metadata.annotations['etcd-warden.dev/needs']).split(','))
    - name: mayBeNeeded
      expression: >-
        variables.isSecret ? variables.isNeeded || !variables.hasList
        : variables.isBound && variables.name.matches('-[0-9]+$')
        && variables.name.substring(0, variables.name.lastIndexOf('-')).endsWith('-' + variables.etcd)
    - name: endsDeletedClaim
      expression: >-
        variables.hasList && variables.selectsMembers && params.metadata.?annotations[?'etcd-warden.dev/uses-deleted-pvc'].hasValue()
    - name: loss
      expression: >-
        variables.endsDeletedClaim
        ? 'this can destroy data of the Etcd ' + variables.etcd + ', since one of its members still uses a deleted PVC'
        : variables.selectsMembers
        ? 'this stops members of the Etcd ' + variables.etcd + ' until the controller undoes it: scale the Etcd instead of its StatefulSet'
        : 'the Etcd ' + variables.etcd + ' needs the ' + (variables.isSecret ? 'Secret ' : 'PVC ') + variables.name
    validations:
    - expression: >-
        !namespaceObject.metadata.?deletionTimestamp.hasValue() || params.metadata.?deletionTimestamp.hasValue()
        || !variables.isEnforced || !variables.mayBeNeeded
      messageExpression: "'may belong to the Etcd ' + variables.etcd + ' and is kept until that is gone'"
      reason: Forbidden
    - *keepsDeletedClaim
    - expression: "!variables.isNeeded || !variables.isProtected || params.metadata.?deletionTimestamp.hasValue()"
      messageExpression: >-
        variables.loss + '. That Etcd is protected from deletion. If this is no mistake, annotate it with
        etcd-warden.dev/deletion-protection=false first. If the Etcd is gone, or no controller copies that to the Service '
        + string(params.metadata.name) + ', annotate that Service'
      reason: Forbidden
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: etcd-warden-data-fallback
  spec:
    policyName: etcd-warden-data-fallback
    paramRef:
      selector:
        matchExpressions:
        - *ofAnEtcd
        - {key: app.kubernetes.io/component, operator: In, values: [etcd-peer-service]}
      parameterNotFoundAction: Allow
    validationActions: [Deny]
