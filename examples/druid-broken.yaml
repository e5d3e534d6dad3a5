# etcd-druid's CRD accepts this, but no member could start: etcd can't serve clients and peers on one port.
apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata:
  name: orders
spec:
  replicas: 3
  labels: {app: orders}
  backup: {}
  etcd:
    clientPort: 2380
