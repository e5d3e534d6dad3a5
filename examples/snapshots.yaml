# Snapshots for a cluster without an object store: each run writes one file, named after its pod, to a PVC.
# Delete old files yourself, and copy new ones elsewhere: a PVC is lost with its storage.
#
# With TLS, write the endpoint with https://, mount a client certificate, and add --cacert, --cert and --key.
# With authentication, its user needs the role root.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: snapshots
  namespace: shop
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 16Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: main-snapshot
  namespace: shop
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Where the cluster doesn't answer, the next run has its turn.
      activeDeadlineSeconds: 1800
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            fsGroup: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
          - name: snapshot
            image: gcr.io/etcd-development/etcd:v3.6.18
            command:
            - etcdctl
            - --endpoints=http://main-client:2379
            - snapshot
            - save
            - /snapshots/$(POD).db
            env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop: [ALL]
            volumeMounts:
            - name: snapshots
              mountPath: /snapshots
          volumes:
          - name: snapshots
            persistentVolumeClaim:
              claimName: snapshots
