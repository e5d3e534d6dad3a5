# A controller for the namespaces billing and shop. Write your own into the patch and into bindings.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../standalone
- bindings.yaml
components:
- ../../components/namespaces
patches:
# The admission server gets the list too, and warns of Etcds elsewhere.
- target: {kind: Deployment, name: "etcd-warden(-controller)?"}
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/env/-
      value: {name: ETCD_WARDEN_NAMESPACES, value: "billing,shop"}
