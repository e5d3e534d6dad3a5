# Real etcd with the names, labels, paths and restart behaviour of a release `etcd` of Bitnami's chart.
apiVersion: v1
kind: Secret
metadata: {name: etcd}
stringData: {etcd-root-password: 4fXq81LmZt}
---
apiVersion: v1
kind: Service
metadata: {name: etcd-headless}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: etcd, app.kubernetes.io/component: etcd}
  ports: [{name: client, port: 2379, targetPort: client}, {name: peer, port: 2380, targetPort: peer}]
---
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec:
  selector: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: etcd, app.kubernetes.io/component: etcd}
  ports: [{name: client, port: 2379, targetPort: client}, {name: peer, port: 2380, targetPort: peer}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  labels: {app.kubernetes.io/managed-by: Helm}
spec:
  replicas: 3
  serviceName: etcd-headless
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: etcd, app.kubernetes.io/component: etcd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: etcd, app.kubernetes.io/instance: etcd, app.kubernetes.io/component: etcd}
    spec:
      enableServiceLinks: false
      containers:
      - name: etcd
        image: docker.io/local/etcd:3.6
        env:
        - {name: ETCD_ON_K8S, value: "yes"}
        - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: PASSWORD, valueFrom: {secretKeyRef: {name: etcd, key: etcd-root-password}}}
        command:
        - sh
        - -c
        - |
          domain=etcd-headless.$NAMESPACE.svc.cluster.local data=/bitnami/etcd/data state=new
          url() { echo "http://$1.$domain:$2"; }
          ask() { etcdctl --user "root:$PASSWORD" --endpoints "`url etcd-0 2379`,`url etcd-1 2379`,`url etcd-2 2379`" "$@"; }
          all=etcd-0=`url etcd-0 2380`,etcd-1=`url etcd-1 2380`,etcd-2=`url etcd-2 2380`
          # A member that was removed deletes its data, and adds itself as a voter.
          if [ -d $data ] && ask member list >/tmp/list && ! grep -q " $HOSTNAME," /tmp/list; then
            rm -r $data
            all=`ask member add $HOSTNAME --peer-urls \`url $HOSTNAME 2380\` | sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"/\1/p'`
            state=existing
          fi
          # The test's client logs in for each request.
          exec etcd --bcrypt-cost 4 --name $HOSTNAME --data-dir $data --initial-cluster $all --initial-cluster-state $state \
            --listen-client-urls http://0.0.0.0:2379 --listen-peer-urls http://0.0.0.0:2380 \
            --advertise-client-urls `url $HOSTNAME 2379`,http://etcd.$NAMESPACE.svc.cluster.local:2379 \
            --initial-advertise-peer-urls `url $HOSTNAME 2380` \
            --auth-token jwt,priv-key=/opt/bitnami/etcd/certs/token/jwt-token.pem,sign-method=RS256,ttl=10m
        ports: [{name: client, containerPort: 2379}, {name: peer, containerPort: 2380}]
        resources: {requests: {cpu: 50m}}
        readinessProbe: {httpGet: {path: /health, port: client}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts:
        - {name: data, mountPath: /bitnami/etcd}
        - {name: token, mountPath: /opt/bitnami/etcd/certs/token}
      volumes:
      - {name: token, secret: {secretName: etcd-jwt-token}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
