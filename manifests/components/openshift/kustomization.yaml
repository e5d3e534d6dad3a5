# For OpenShift, which assigns the user and the groups of each pod: servers, controllers and members name none.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Deployment, name: "etcd-warden(-controller)?"}
  patch: |-
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: any}
    spec: {template: {spec: {securityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}}}}
- target: {kind: Deployment, name: etcd-warden-controller}
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/env/-
      value: {name: ETCD_WARDEN_MEMBER_USER, value: assigned}
