# The Etcd of the dry runs. It passes every CRD and every rule, also those that are off by default.
apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata: {name: etcd-warden-check}
spec:
  replicas: 3
  labels: {}
  etcd:
    authSecretRef: {name: root}
    peerUrlTls:
      tlsCASecretRef: {name: peer-ca}
      serverTLSSecretRef: {name: peer}
    clientUrlTls:
      tlsCASecretRef: {name: ca}
      serverTLSSecretRef: {name: server}
      clientTLSSecretRef: {name: client}
  backup:
    store: {provider: S3, container: etcd-warden-check, prefix: check, secretRef: {name: store}}
    tls:
      tlsCASecretRef: {name: ca}
      serverTLSSecretRef: {name: server}
      clientTLSSecretRef: {name: client}
