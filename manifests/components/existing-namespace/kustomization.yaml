# Leaves out the Namespace, which kustomize's `namespace:` would rename. Applying it would enforce Pod Security on all pods of
# that namespace, and `kubectl delete -k` would delete all that is in it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |-
    $patch: delete
    apiVersion: v1
    kind: Namespace
    metadata: {name: etcd-warden}
