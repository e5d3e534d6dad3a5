# Protects every Etcd from deletion, with its PVCs and Secrets, unless it has the annotation
# etcd-warden.dev/deletion-protection: "false".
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
            - name: ETCD_WARDEN_DELETION_PROTECTION
              value: "true"
# The API server evaluates these policies itself, and can't see the server's flags.
- target: {kind: ValidatingAdmissionPolicy, name: etcd-warden-data-.*}
  patch: |-
    - {op: test, path: /spec/variables/1/name, value: isProtectedByDefault}
    - {op: replace, path: /spec/variables/1/expression, value: "true"}
