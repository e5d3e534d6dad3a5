# Instead of etcd-druid: with the resource of `../crd`, which is applied on its own, before this. Never next to it: two
# controllers of one Etcd undo each other's work.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
- rights.yaml
- controller.yaml
- policies.yaml
patches:
- path: server.yaml
labels:
- pairs:
    app.kubernetes.io/part-of: etcd-warden
