# RBAC can't limit the server's patches to caBundle. With any other field, an attacker who controls a server could extend the
# webhooks to all Secrets. The policy compares whatever fields the objects have, so it also covers those that Kubernetes adds later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcd-warden-ca-bundle
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [admissionregistration.k8s.io]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
      scope: "*"
  matchConditions:
  - name: by-the-server
    expression: "request.userInfo.username == 'system:serviceaccount:etcd-warden:etcd-warden'"
  variables:
  - name: before
    expression: "dyn(oldObject).?webhooks.orValue([])"
  - name: after
    expression: "dyn(object).?webhooks.orValue([])"
  - name: keepsWebhooks
    expression: >-
      variables.before.map(webhook, webhook.name) == variables.after.map(webhook, webhook.name)
      && variables.before.all(old, variables.after.all(new, new.name != old.name || [old, new].all(side,
      side.all(key, key == 'clientConfig' || old[?key] == new[?key])
      && side.clientConfig.all(key, key == 'caBundle' || old.clientConfig[?key] == new.clientConfig[?key]))))
  # An owner reference would have the configuration deleted.
  - name: keepsTheRest
    expression: >-
      [dyn(oldObject), dyn(object)].all(side,
      side.all(key, key in ['apiVersion', 'kind', 'metadata', 'webhooks'] || dyn(oldObject)[?key] == dyn(object)[?key])
      && side.metadata.all(key, key in ['generation', 'managedFields', 'resourceVersion']
      || dyn(oldObject).metadata[?key] == dyn(object).metadata[?key]))
  validations:
  - expression: "variables.keepsWebhooks && variables.keepsTheRest"
    message: "the admission server's account changes only clientConfig.caBundle"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcd-warden-ca-bundle
spec:
  policyName: etcd-warden-ca-bundle
  validationActions: [Deny]
