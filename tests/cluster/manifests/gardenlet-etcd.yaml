# What gardenlet writes for a shoot's main etcd, without high availability. It leaves storageClass to the provider's webhook.
apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata:
  name: etcd-main
  labels: &labels {gardener.cloud/role: controlplane, role: main}
spec:
  replicas: 1
  priorityClassName: gardener-system-500
  labels: *labels
  selector: {matchLabels: *labels}
  storageCapacity: 25Gi
  volumeClaimTemplate: main-etcd
  etcd:
    quota: 8Gi
    clientPort: 2379
    serverPort: 2380
    defragmentationSchedule: 17 22 * * *
    clientUrlTls: &tls
      tlsCASecretRef: {name: ca-etcd-bundle-1, dataKey: bundle.crt}
      serverTLSSecretRef: {name: etcd-server-main-1}
      clientTLSSecretRef: {name: etcd-client-1}
  backup:
    tls: *tls
    port: 8080
    fullSnapshotSchedule: 5 22 * * *
    deltaSnapshotPeriod: 5m0s
    garbageCollectionPolicy: Exponential
    garbageCollectionPeriod: 12h0m0s
    store: {provider: aws, container: backups, prefix: shoot/etcd-main, secretRef: {name: etcd-backup}}
