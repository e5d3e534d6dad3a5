# What all trials share: an object store, and the storage classes that spec-values.yaml names.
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
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: kubernetes.io/host-path}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: slow}, provisioner: kubernetes.io/host-path}
