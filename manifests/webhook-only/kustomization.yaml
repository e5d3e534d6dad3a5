# The admission server alone, next to etcd-druid. The one policy that stays limits the server's own account.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
patches:
- target: {kind: "ValidatingAdmissionPolicy(Binding)?", name: "etcd-warden-(data-.*|.*-deletion)"}
  patch: |-
    $patch: delete
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata: {name: any}
