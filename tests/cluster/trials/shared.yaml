# What all trials share: an object store, a default storage class, and those that spec-values.yaml names.
apiVersion: v1
kind: Pod
metadata: {name: s3, labels: {app: s3}}
spec:
  containers:
  - name: s3
    image: docker.io/local/s3:1
    imagePullPolicy: Never
    command: [/bin/sh, -c, "mkdir -p /data/backups && exec /versitygw --quiet --region eu-central-1 --port :7070 posix /data"]
    env: [{name: ROOT_ACCESS_KEY, value: me}, {name: ROOT_SECRET_KEY, value: made-up-key}]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, emptyDir: {}}]
---
{apiVersion: v1, kind: Service, metadata: {name: s3}, spec: {selector: {app: s3}, ports: [{port: 7070}]}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: standard, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: etcd-warden.dev/trials
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: etcd-warden.dev/trials}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: slow}, provisioner: etcd-warden.dev/trials}
