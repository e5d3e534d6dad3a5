# A cluster for production: TLS, authentication, one member a node, verified backups, and protection from deletion.
# It needs the Secret `backups` with the credentials of the bucket: see docs/back-up.md.
apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata:
  name: main
  namespace: shop
  annotations:
    etcd-warden.dev/deletion-protection: "true"
    # After a disaster, this manifest restores the newest backup. Without one, it starts empty.
    etcd-warden.dev/restore: latest-or-empty
spec:
  replicas: 3
  security:
    tls: {}
    authentication: {}
  storageCapacity: 16Gi
  etcd:
    image: gcr.io/etcd-development/etcd:v3.6.18
    quota: 4Gi
    defragmentationSchedule: "0 3 * * 6"
    resources:
      requests: {cpu: 500m, memory: 2Gi}
  schedulingConstraints:
    topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
      labelSelector:
        matchLabels: {app.kubernetes.io/part-of: main}
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {app.kubernetes.io/part-of: main}
  backup:
    store:
      provider: aws
      container: backups
      prefix: shop/main
      secretRef: {name: backups}
    verificationSchedule: "0 4 * * *"
