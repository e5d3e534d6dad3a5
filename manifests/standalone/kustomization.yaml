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
# Leases come before the pods: with its image already on the node, a pod can create its Lease while kubectl does, and kubectl fails.
sortOptions:
  order: legacy
  legacySortOptions:
    orderFirst: [Namespace, ResourceQuota, ServiceAccount, Role, ClusterRole, RoleBinding, ClusterRoleBinding, Secret, Lease, Service, Deployment, PodDisruptionBudget]
    orderLast: [MutatingWebhookConfiguration, ValidatingWebhookConfiguration]
