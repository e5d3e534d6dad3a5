# As `standalone` was before the controller had a Deployment of its own: it runs in the admission server's pods, and they
# have its rights.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../../manifests/standalone
patches:
- patch: |-
    $patch: delete
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: etcd-warden-controller, namespace: etcd-warden}
- patch: |-
    $patch: delete
    apiVersion: v1
    kind: ServiceAccount
    metadata: {name: etcd-warden-controller, namespace: etcd-warden}
- patch: |-
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: etcd-warden, namespace: etcd-warden}
    spec:
      template:
        spec:
          containers:
          - name: server
            env:
            - {name: ETCD_WARDEN_CONTROLLER, value: "true"}
            - {name: ETCD_WARDEN_AGENT_IMAGE, value: "etcd-warden:0.8.0"}
            - {name: ETCD_WARDEN_CONTROLLER_USER, value: ""}
- target: {kind: RoleBinding, name: etcd-warden-loop}
  patch: |-
    - {op: replace, path: /subjects/0/name, value: etcd-warden}
- target: {kind: ClusterRoleBinding, name: etcd-warden-loop}
  patch: |-
    - {op: replace, path: /subjects/0/name, value: etcd-warden}
- target: {kind: ValidatingAdmissionPolicy, name: etcd-warden-annotations}
  patch: |-
    - op: replace
      path: /spec/validations/0/expression
      value: >-
        request.userInfo.username == 'system:serviceaccount:etcd-warden:etcd-warden'
        || ['etcd-warden.dev/bootstrap-permit', 'etcd-warden.dev/removal-request', 'etcd-warden.dev/eviction-request',
        'etcd-warden.dev/task-request'].all(key,
        variables.before[?key] == variables.after[?key])
