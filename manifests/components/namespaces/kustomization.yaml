# Takes the controller's permissions in all namespaces away. Your overlay grants them in some, and names those in
# ETCD_WARDEN_NAMESPACES: see ../../examples/namespaces. Only for ../../standalone.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- limits.yaml
patches:
# `kubectl apply` would leave a binding in place that the manifests no longer have.
- target: {kind: ClusterRoleBinding, name: etcd-warden-loop}
  patch: |-
    - {op: replace, path: /subjects, value: []}
