# For an image that was built for amd64 alone: servers, controllers and members run only on such nodes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Deployment, name: "etcd-warden(-controller)?"}
  patch: |-
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: any}
    spec: {template: {spec: {nodeSelector: {kubernetes.io/arch: amd64}}}}
- target: {kind: Deployment, name: etcd-warden-controller}
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/env/-
      value: {name: ETCD_WARDEN_AGENT_ARCHITECTURE, value: amd64}
