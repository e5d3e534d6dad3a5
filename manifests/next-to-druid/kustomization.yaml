# Admission only: etcd-druid keeps its CRD and reconciles.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../base
# Leases come before the pods: with its image already on the node, a pod can create its Lease while kubectl does, and kubectl fails.
sortOptions:
  order: legacy
  legacySortOptions:
    orderFirst: [Namespace, ResourceQuota, ServiceAccount, Role, ClusterRole, RoleBinding, ClusterRoleBinding, Secret, Lease, Service, Deployment, PodDisruptionBudget]
    orderLast: [MutatingWebhookConfiguration, ValidatingWebhookConfiguration]
