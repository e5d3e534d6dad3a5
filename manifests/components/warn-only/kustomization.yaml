# For a first roll-out: what would be rejected is let through with warnings, and counted. It is validated as always, so the
# metrics and the audit log say what `deny` would do.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |-
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: etcd-warden
      namespace: etcd-warden
    spec:
      template:
        spec:
          containers:
          - name: server
            env:
            - name: ETCD_WARDEN_ENFORCEMENT
              value: warn
# Until it is trusted, a server that doesn't answer holds nobody up either.
- patch: |-
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingWebhookConfiguration
    metadata:
      name: etcd-warden
    webhooks:
    - name: validate.etcd-warden.dev
      failurePolicy: Ignore
# The API server evaluates these policies itself, and can't see the server's flags.
- target: {kind: ValidatingAdmissionPolicy, name: "etcd-warden-(data-.*|namespace-deletion)"}
  patch: |-
    - {op: test, path: /spec/variables/0/name, value: isEnforced}
    - {op: replace, path: /spec/variables/0/expression, value: "false"}
- target: {kind: ValidatingAdmissionPolicy, name: etcd-warden-data-.*}
  patch: |-
    - {op: replace, path: /spec/failurePolicy, value: Ignore}
- target: {kind: ValidatingAdmissionPolicyBinding, name: etcd-warden-definition-deletion}
  patch: |-
    - {op: replace, path: /spec/validationActions, value: [Warn]}
