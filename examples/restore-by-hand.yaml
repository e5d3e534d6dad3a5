# Restores a file of snapshots.yaml into a new PVC for the first member: see docs/recover.md#without-any-object-store. Replace SNAPSHOT, and adapt:
# - the PVC to storageCapacity and storageClass. Its name is <volumeClaimTemplate>-<pod>;
# - the member's name to memberNamePrefix, as in p-main-0. Its URL stays the same;
# - the URL to https:// with peerUrlTls or security.tls, and the user to 0 with runAsRoot.
# For a copied database, add --skip-hash-check.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: restored-main-0
  namespace: shop
  labels:
    app.kubernetes.io/managed-by: etcd-warden
    app.kubernetes.io/part-of: main
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 24Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: main-restore
  namespace: shop
spec:
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    fsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: restore
    image: gcr.io/etcd-development/etcd:v3.6.18
    command:
    - etcdutl
    - snapshot
    - restore
    - /snapshots/SNAPSHOT.db
    - --data-dir=/var/etcd/data/new.etcd
    - --name=main-0
    - --initial-cluster=main-0=http://main-0.main-peer.shop.svc:2380
    - --initial-advertise-peer-urls=http://main-0.main-peer.shop.svc:2380
    # With the token of an earlier restore, a member of that one would take this cluster for its own.
    - --initial-cluster-token=$(UID)
    # Clients that watch must not see a revision again: add more than were written since the snapshot.
    - --bump-revision=1000000000
    - --mark-compacted
    env:
    - name: UID
      valueFrom:
        fieldRef:
          fieldPath: metadata.uid
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
    volumeMounts:
    - name: data
      mountPath: /var/etcd/data
    - name: snapshots
      mountPath: /snapshots
      readOnly: true
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: restored-main-0
  - name: snapshots
    persistentVolumeClaim:
      claimName: snapshots
