apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata: {name: main, namespace: shop}
spec:
  replicas: 2
  labels: {}
  etcd:
    peerUrlTls:
      tlsCASecretRef: {name: ca}
      serverTLSSecretRef: {name: peer}
    clientUrlTls:
      tlsCASecretRef: {name: ca}
      serverTLSSecretRef: {name: server}
      clientTLSSecretRef: {name: client}
    bootstrapWithExistingCluster:
      members:
      - {name: old-0, peerUrls: ["https://10.0.0.1:2380"]}
      clientEndpoints: ["https://10.0.0.1:2379"]
  backup:
    tls:
      tlsCASecretRef: {name: ca}
      serverTLSSecretRef: {name: server}
      clientTLSSecretRef: {name: client}
