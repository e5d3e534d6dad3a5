# etcd's gRPC proxy in front of the Etcd `main`, which has spec.security. It serves many watches of the same keys with one.
# Add main-proxy to spec.security.tls.extraNames. Clients need the certificate in main-binding, and also its user and password:
# the proxy passes on tokens, not certificates.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: main-proxy
spec:
  replicas: 1
  selector:
    matchLabels: {app: main-proxy}
  template:
    metadata:
      labels: {app: main-proxy}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: proxy
        image: gcr.io/etcd-development/etcd:v3.6.18
        command:
        - etcd
        - grpc-proxy
        - start
        - --endpoints=https://main-client:2379
        - --cacert=/tls/ca.crt
        - --cert=/tls/tls.crt
        - --key=/tls/tls.key
        - --listen-addr=0.0.0.0:2379
        # It calls this address before it is ready, so the Service won't do. Clients must not sync their endpoints.
        - --advertise-client-url=localhost:2379
        - --trusted-ca-file=/tls/ca.crt
        - --cert-file=/tls/tls.crt
        - --key-file=/tls/tls.key
        readinessProbe:
          tcpSocket: {port: 2379}
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
      - name: tls
        secret: {secretName: main-server-tls}
---
apiVersion: v1
kind: Service
metadata:
  name: main-proxy
spec:
  selector: {app: main-proxy}
  ports:
  - {name: client, port: 2379}
