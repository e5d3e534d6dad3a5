# Values for every field of the spec. Two property tests use them, and each fails for a field without one:
# src/controller/tests/effects changes a running cluster between all `values` of a field, and
# tests/cluster/scenarios/accepted runs `values` and `edges` on a real API server and real etcd.
# People in the controller's model write `values`, too.
#
# Each group changes `base` by `with`, and then one field at a time. null removes a field.
base:
  replicas: 3
  labels: {a: b}
  etcd: {image: "etcd:v3.6.4"}
  backup: {store: {provider: S3, container: all, prefix: a}}

groups:
- values:
    replicas: [5, 1, 0]
    memberNamePrefix: [a]
    volumeClaimTemplate: [a]
    labels: [{a: c}, {a: b, app.kubernetes.io/name: x}]
    annotations: [{}, {a: b}]
    priorityClassName: [system-cluster-critical]
    runAsRoot: [false, true]
    serviceAccountName: ["", other]
    imagePullSecrets: [[], [{name: a}], [{name: a}, {name: b}], [{name: b}, {name: a}]]
    storageCapacity: [16384Mi, 12Gi, 20Gi]
    replaceVolumes: [true]
    selector: [{matchLabels: {a: b}}]
    externallyManagedMemberAddresses: [[]]
    sharedConfig.autoCompactionRetention: [30m, 1h]
    healthCheck: [{periodSeconds: 5}, {periodSeconds: 60}]
    healthCheck.timeoutSeconds: [3]
    healthCheck.failureThreshold: [10]
    healthCheck.writeCheck: [true]
    maintenanceWindow: [{schedule: "0 2 * * 0"}, {schedule: "0 2 * * SAT", duration: 1d, timeZone: Europe/Berlin}]
    autoscaling.storage: [{maxQuota: 8Gi}, {maxQuota: 16Gi}]
    autoscaling.compute: [{maxAllowed: {cpu: 2}}, {minAllowed: {cpu: 1, memory: 1Gi}, maxAllowed: {cpu: 2, memory: 2Gi}}]
    schedulingConstraints.nodeSelector: [{}, {a: b}]
    schedulingConstraints.tolerations: [[], [{operator: Exists}]]
    schedulingConstraints.topologySpreadConstraints: [[{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway}]]
    schedulingConstraints.affinity:
    - podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]
        preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {topologyKey: zone}}]
    volumes: [[], [{name: v, emptyDir: {}}]]
    etcd.image: ["etcd:v3.6.5", "etcd:v3.7.0"]
    etcd.allowDowngrade: [true]
    etcd.quota: [8192Mi, 2Gi]
    etcd.snapshotCount: [10000, 5]
    etcd.settings: [{}, {max-txn-ops: 500}, {max-txn-ops: "500"}, {log-level: warn}]
    etcd.metrics: [basic, extensive]
    etcd.enableGRPCGateway: [false, true]
    etcd.backendBboltFreelistType: [map, array]
    etcd.defragmentationSchedule: ["0 3 * * SUN"]
    etcd.etcdDefragTimeout: [1m]
    etcd.heartbeatDuration: [7s]
    etcd.clientPort: [2379, 12379]
    etcd.serverPort: [2380, 12380]
    etcd.wrapperPort: [9095, 9096]
    etcd.clientService: [{labels: {a: b}, annotations: {a: b}, trafficDistribution: PreferClose}]
    etcd.env: &variables [[], [{name: A, value: a}], [{name: PATH, value: /}]]
    etcd.resources: &sizes [{requests: {cpu: 50m, memory: 128Mi}}, {requests: {memory: 1Gi}}, {limits: {ephemeral-storage: 1Gi}}]
    etcd.authSecretRef: [{name: root, namespace: ""}, {name: admin}]
    etcd.clientUrlTls:
    - &tls
      tlsCASecretRef: {name: ca, namespace: "", dataKey: ca.crt}
      serverTLSSecretRef: {name: server, namespace: ""}
      clientTLSSecretRef: {name: client, namespace: ""}
    - {tlsCASecretRef: {name: ca}, serverTLSSecretRef: {name: renewed}, clientTLSSecretRef: {name: client}}
    - {tlsCASecretRef: {name: other-ca}, serverTLSSecretRef: {name: other}, clientTLSSecretRef: {name: other}}
    etcd.peerUrlTls:
    - *tls
    - {tlsCASecretRef: {name: ca}, serverTLSSecretRef: {name: server}, skipClientSANVerification: true}
    - {tlsCASecretRef: {name: other-ca}, serverTLSSecretRef: {name: other}}
    etcd.additionalAdvertisePeerURLs: [[{memberName: main-0, urls: ["http://a.example:2380"]}]]
    etcd.additionalAdvertisedURLs:
    - clientURLs: {overrideDefaultURL: true, members: [{name: main-1, urls: ["http://b.example:2379"]}]}
      peerURLs: {overrideDefaultURL: true, members: [{name: main-1, urls: ["http://b.example:2380"]}]}
    etcd.externallyManagedMembers:
    - {addresses: [], endpointsDiscovery: {endpointsFilePath: /a, refreshEnabled: true, refreshInterval: 30s}}
    etcd.bootstrapWithExistingCluster:
    - members: [&first {name: src-1, peerUrls: ["http://10.0.0.1:2380"]}, &second {name: src-2, peerUrls: ["http://10.0.0.2:2380"]}]
      clientEndpoints: ["http://10.0.0.1:2379", "http://10.0.0.2:2379"]
    - {members: [*second, *first], clientEndpoints: ["http://10.0.0.2:2379", "http://10.0.0.1:2379"]}
    - {members: [*second], clientEndpoints: ["http://10.0.0.2:2379"]}
    security:
    - {tls: {}}
    - {tls: {}, plainClients: true}
    - {clientAutoTLS: true, peerAutoTLS: true}
    security.authentication: [{}, {passwordKey: other}]
    backup.store: [null]
    backup.store.provider: [aws, gcp, Local, Swift, null]
    backup.store.prefix: [a/, b]
    backup.store.container: [other]
    backup.store.endpointOverride: ["http://127.0.0.1:9000"]
    backup.store.secretRef: [{name: store, namespace: ""}]
    backup.env: *variables
    backup.resources: *sizes
    backup.deltaSnapshotPeriod: [5s]
    backup.deltaSnapshotRetentionPeriod: [48h, 1h]
    backup.fullSnapshotSchedule: ["0 3 * * *", "@weekly"]
    backup.verificationSchedule: ["0 3 * * 0", "0 3 * * 6,7"]
    backup.garbageCollectionPolicy: [Exponential, LimitBased]
    backup.garbageCollectionPeriod: [1m, 0s]
    backup.maxBackupsLimitBasedGC: [30, 1]
    backup.port: [8081]
    backup.tls: [*tls]
    backup.image: ["backup:1"]
    backup.enableProfiling: [true]
    backup.etcdSnapshotTimeout: [1m]
    backup.deltaSnapshotMemoryLimit: [1Gi]
    backup.compression: [{enabled: false, policy: zlib}]
    backup.leaderElection: [{reelectionPeriod: 1s, etcdConnectionTimeout: 1s}]
    backup.snapshotCompaction: [{eventsThreshold: 1, triggerFullSnapshotThreshold: 1, resources: {}}]
  edges:
    replicas: [-1, 99, 100]
    storageCapacity: [0, 8, 1M, 500m, 7Ei, "1000000.5"]
    storageClass: &names
    - ""
    - Fast_SSD
    - a.b
    - etcd-warden
    - &longest aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
    - &too-long aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
    volumeClaimTemplate: *names
    priorityClassName: ["", High]
    imagePullSecrets: [[{name: My_Secret}], [{}]]
    memberNamePrefix: ["", A, *longest]
    labels: &maps [{a: ""}, {a: b c}, {a b: c}, {a: *longest}, {a: *too-long}, {a/b/c: d}]
    annotations: *maps
    schedulingConstraints.nodeSelector: *maps
    etcd.clientService.labels: *maps
    etcd.clientService.annotations: *maps
    etcd.clientService.trafficDistribution: [Near]
    healthCheck.periodSeconds: [0, 1, 61]
    etcd.quota: [8, 500m, 999999, 1M, "1000000.5", 16Ti, 17Ti, 7Ei, "1e6", "0"]
    autoscaling.storage.maxQuota: [1Gi, 16Ti, 7Ei]
    etcd.snapshotCount: [-1, 0, 1, 9223372036854775807]
    etcd.clientPort: &ports [0, 1, 2379, 2380, 2381, 8080, 9095, 65535, 65536]
    etcd.serverPort: *ports
    etcd.wrapperPort: *ports
    etcd.metrics: [all]
    etcd.backendBboltFreelistType: [list]
    etcd.image: ["", " etcd", null]
    etcd.settings: [{max-request-bytes: 33554432}, {corrupt-check-time: 7d}, {heartbeat-interval: 500}, {max-wals: 1}, {max-txn-op: 5}]
    etcd.defragmentationSchedule: &schedules
    - "0 2 * * 0"
    - "00,30 1-9/2 ? jan-MAR Sat"
    - "0/5 * * * *"
    - " 0 2 * * * "
    - "@daily"
    - "@every 1h"
    - "0 2 * * 8"
    - "0 22-2 * * *"
    - "0 2 L * *"
    - "0 0 2 * * *"
    - "CRON_TZ=UTC 0 2 * * *"
    backup.fullSnapshotSchedule: *schedules
    backup.verificationSchedule: *schedules
    maintenanceWindow.schedule: *schedules
    maintenanceWindow: [{schedule: "@daily", timeZone: Berlin}, {schedule: "@daily", timeZone: Etc/UTC}, {schedule: "@daily", timeZone: "+02:00"}]
    etcd.resources: &resources
    - {requests: {memory: 2Gi}, limits: {memory: 1Gi}}
    - {requests: {memory: 1Gi}, limits: {memory: 1024Mi}}
    - {requests: {memory: "0"}, limits: {memory: 512m}}
    - {requests: {cpu: 1001m}, limits: {cpu: "1"}}
    - {requests: {cpu: "-1"}}
    - {limits: {mem: "1"}}
    - {requests: {example.com/gpu: "1"}, limits: {example.com/gpu: "1"}}
    - {requests: {example.com/gpu: "1"}, limits: {example.com/gpu: "2"}}
    - {limits: {example.com/gpu: 500m}}
    - {limits: {hugepages-2Mi: 4Mi}}
    - {limits: {memory: 1Gi, hugepages-2Mi: 3Mi}}
    - {limits: {memory: 1Gi, hugepages-2Mi: 4Mi}}
    - {claims: [{name: a, request: b}]}
    - {}
    backup.resources: *resources
    backup.store:
    - {provider: Local, container: all, prefix: ../a}
    - {provider: Local, container: "..", prefix: a}
    - {provider: Local, container: a..b, prefix: /a/}
    - {provider: aws, container: all, prefix: ""}
    sharedConfig.autoCompactionRetention: [1ns, 1s, 999999h, 2562048h, "2562048", "0"]
    sharedConfig:
    - {autoCompactionMode: revision, autoCompactionRetention: "9223372036854775807"}
    - {autoCompactionMode: revision, autoCompactionRetention: "9223372036854775808"}
    schedulingConstraints.tolerations:
    - [{key: a, operator: Exists, value: b}]
    - [{key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 5}]
    schedulingConstraints.topologySpreadConstraints:
    - - maxSkew: 1
        topologyKey: zone
        whenUnsatisfiable: DoNotSchedule
        minDomains: 2
        nodeAffinityPolicy: Honor
        nodeTaintsPolicy: Ignore
        matchLabelKeys: [a]
        labelSelector: {matchLabels: {c: d}}
    - [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, matchLabelKeys: [a], labelSelector: {matchLabels: {a: b}}}]
    schedulingConstraints.affinity:
    - nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
          - matchExpressions: [{key: a, operator: Gt, values: ["1"]}]
            matchFields: [{key: metadata.name, operator: In, values: [a]}]
        preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: a, operator: Exists}]}}]
    - podAffinity:
        preferredDuringSchedulingIgnoredDuringExecution: []
        requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: zone
          namespaces: [a]
          namespaceSelector: {matchLabels: {a: b}}
          labelSelector: {matchExpressions: [{key: c, operator: In, values: [d]}]}
          matchLabelKeys: [a]
          mismatchLabelKeys: [e]
    - podAffinity:
        requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, labelSelector: {}, matchLabelKeys: [a], mismatchLabelKeys: [a]}]
    - podAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 101, podAffinityTerm: {topologyKey: zone}}]}
    backup.env: [[{name: A, valueFrom: {secretKeyRef: {name: s}}}]]
    etcd.env:
    - [{name: A, value: 5}]
    - [{name: A, value: a, valueFrom: {secretKeyRef: {name: s, key: k}}}]
    - [{name: A, valueFrom: {secretKeyRef: {name: s, key: k, optional: true}}}]
    - [{name: A, valueFrom: {configMapKeyRef: {name: c, key: k, optional: true}}}]
    - [{name: A, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}}]
    - [{name: A, valueFrom: {fieldRef: {fieldPath: spec.nodename}}}]
    - [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.labels}}}]
    - [{name: A, valueFrom: {fieldRef: {fieldPath: "metadata.labels['a']"}}}]
    - [{name: A, valueFrom: {fieldRef: {fieldPath: "metadata.labels[a]"}}}]
    - [{name: A, valueFrom: {resourceFieldRef: {containerName: etcd, resource: limits.memory, divisor: 1Mi}}}]
    - [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1}}}]
    - [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1Mi}}}]
    - [{name: A, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: "1024"}}}]
    - [{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: a, key: A, optional: true}}}]
    - [{name: GOMEMLIMIT, value: 2GiB}]
    - [{name: GOMEMLIMIT, value: 2Gi}]
    - [{name: GOMEMLIMIT, value: 1.5GiB}]
    - [{name: GOMEMLIMIT, value: "off"}]
    - [{name: GOMAXPROCS, value: 500m}]

- with: {sharedConfig.autoCompactionRetention: "1"}
  values:
    sharedConfig.autoCompactionMode: [periodic, revision]

- with: {etcd.authSecretRef: {name: root}}
  values:
    etcd.bootstrapWithExistingCluster: [{members: [*second], clientEndpoints: ["http://10.0.0.2:2379"]}]

- with: {replaceVolumes: true}
  values:
    storageClass: [fast, slow]
    storageCapacity: [12Gi]

- with: {replaceVolumes: true, storageCapacity: 24Gi}
  values:
    autoscaling.storage: [{maxQuota: 16Gi}]

- with: {storageCapacity: 24Gi}
  values:
    replaceVolumes: [true]

- with: {etcd.allowDowngrade: true}
  values:
    etcd.image: ["etcd:v3.5.37"]

- with: {security.tls: {}}
  values:
    security.peerAutoTLS: [true]
    security.clientAutoTLS: [true]
    security.tls.caSecretName: [main-ca, shared-ca]
    security.tls.issuerRef: &issuers [{name: a}, {name: a, kind: Issuer, group: cert-manager.io}, {name: a, kind: ClusterIssuer}]
    security.tls.peerIssuerRef: *issuers
    security.tls.extraNames: [[etcd.example]]
    security.tls.certificateLifetime: [30d]
    security.tls.caLifetime: [365d]
    etcd.settings: [{tls-min-version: TLS1.3}, {cipher-suites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256]}]
  edges:
    security.tls.caSecretName: [main-binding]
    security.tls.issuerRef: [{name: a, kind: clusterissuer}, {name: a, kind: AWSPCAIssuer, group: awspca.cert-manager.io}]
    etcd.settings:
    - {cipher-suites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA265]}
    - {cipher-suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]}
    - {cipher-suites: [TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]}
    - {cipher-suites: [TLS_AES_128_GCM_SHA256]}
    - {cipher-suites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256], tls-min-version: TLS1.3}

- with: {security.authentication: {}}
  values:
    security.authentication.tokenLifetime: [600s, 1d]
    security.authentication.users:
    - [{name: a, readWrite: [/a/]}]
    - [{name: a, read: [/a/], readWrite: [/a/b/]}]
    - [{name: b, read: [/b/]}, {name: a, readWrite: [/a/, /b/]}]

- with: {volumes: [{name: v, emptyDir: {}}]}
  values:
    etcd.volumeMounts: &mounts [[{name: v, mountPath: /v}], [{name: v, mountPath: /bin}]]
    backup.volumeMounts: *mounts
  edges:
    etcd.volumeMounts:
    - [{name: v, mountPath: /v, subPath: a, readOnly: true, recursiveReadOnly: Enabled, mountPropagation: None}]
    - [{name: v, mountPath: /v, subPathExpr: $(POD_NAME), mountPropagation: HostToContainer}]
    - [{name: v, mountPath: /v, subPath: a, subPathExpr: b}]
    - [{name: v, mountPath: /v, mountPropagation: Bidirectional}]

- with: {etcd.volumeMounts: [{name: v, mountPath: /v}]}
  edges:
    volumes:
    - [{name: v, emptyDir: {medium: Memory, sizeLimit: 1Gi}}]
    - [{name: v, emptyDir: {sizeLimit: 1GB}}]
    - [{name: v, emptyDir: {sizeLimit: 1000000}}]
    - [{name: v, emptyDir: {}, secret: {secretName: s}}]
    - [{name: v, secret: {secretName: s, defaultMode: 420, optional: true, items: [{key: k, path: a/b, mode: 511}]}}]
    - [{name: v, configMap: {name: c, defaultMode: 420, optional: true, items: [{key: k, path: a}]}}]
    - [{name: v, downwardAPI: {defaultMode: 420, items: [{path: a, mode: 420, fieldRef: {fieldPath: metadata.labels}}]}}]
    - [{name: v, downwardAPI: {items: [{path: a, fieldRef: {fieldPath: spec.nodeName}}]}}]
    - [{name: v, projected: {defaultMode: 420, sources: [{secret: {name: s, optional: true, items: [{key: k, path: a}]}}]}}]
    - [{name: v, projected: {sources: [{configMap: {name: c, optional: true, items: [{key: k, path: a}]}}]}}]
    - [{name: v, projected: {sources: [{configMap: {name: c}, secret: {name: s}}]}}]
    - [{name: v, projected: {sources: [{downwardAPI: {items: [{path: a, resourceFieldRef: {containerName: etcd, resource: limits.cpu}}]}}]}}]
    - [{name: v, projected: {sources: [{serviceAccountToken: {path: a, audience: a, expirationSeconds: 600}}]}}]
    - [{name: v, projected: {sources: [{clusterTrustBundle: {path: a, name: a, optional: true}}]}}]
    - [{name: v, projected: {sources: [{clusterTrustBundle: {path: a, signerName: a.example/a, labelSelector: {}}}]}}]
    - - name: v
        projected:
          sources:
          - podCertificate: {signerName: a.example/a, keyType: ED25519, maxExpirationSeconds: 3600, credentialBundlePath: a,
              keyPath: b, certificateChainPath: c, userAnnotations: {a.example/a: b}}
    - [{name: v, hostPath: {path: /a, type: Directory}}]
    - [{name: v, persistentVolumeClaim: {claimName: a, readOnly: true}}]
    - [{name: v, csi: {driver: a.example, fsType: xfs, readOnly: true, volumeAttributes: {a: b}, nodePublishSecretRef: {name: s}}}]
    - [{name: v, image: {reference: "a:1", pullPolicy: Never}}]
    - [{name: v, nfs: {server: a, path: /a, readOnly: true}}]
    - - name: v
        ephemeral:
          volumeClaimTemplate:
            metadata: {labels: {a: b}, annotations: {a: b}}
            spec:
              accessModes: [ReadWriteOnce]
              resources: {requests: {storage: 1Gi}, limits: {storage: 1Gi}}
              selector: {matchLabels: {a: b}}
              storageClassName: a
              volumeAttributesClassName: a
              volumeMode: Filesystem
              volumeName: a
              dataSource: {apiGroup: a.example, kind: A, name: a}
    - - name: v
        ephemeral:
          volumeClaimTemplate:
            spec:
              accessModes: [ReadWriteOncePod]
              resources: {requests: {storage: 1Gi}}
              dataSourceRef: {apiGroup: a.example, kind: A, name: a, namespace: a}
    - - name: v
        ephemeral:
          volumeClaimTemplate:
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
            metadata: {name: a}
    - [{name: v, awsElasticBlockStore: {volumeID: a, fsType: xfs, partition: 1, readOnly: true}}]
    - [{name: v, azureDisk: {diskName: a, diskURI: /subscriptions/a, kind: Managed, cachingMode: None, fsType: xfs, readOnly: true}}]
    - [{name: v, azureFile: {secretName: s, shareName: a, readOnly: true}}]
    - [{name: v, cephfs: {monitors: [a], path: /a, user: a, secretFile: /a, secretRef: {name: s}, readOnly: true}}]
    - [{name: v, cinder: {volumeID: a, fsType: xfs, secretRef: {name: s}, readOnly: true}}]
    - [{name: v, fc: {targetWWNs: [a], lun: 1, fsType: xfs, readOnly: true}}]
    - [{name: v, fc: {wwids: [a]}}]
    - [{name: v, flexVolume: {driver: a/b, fsType: xfs, options: {a: b}, secretRef: {name: s}, readOnly: true}}]
    - [{name: v, flocker: {datasetName: a}}]
    - [{name: v, flocker: {datasetUUID: a}}]
    - [{name: v, gcePersistentDisk: {pdName: a, fsType: xfs, partition: 1, readOnly: true}}]
    - [{name: v, gitRepo: {repository: a, directory: a, revision: a}}]
    - [{name: v, glusterfs: {endpoints: a, path: a, readOnly: true}}]
    - - name: v
        iscsi: {targetPortal: a, portals: [b], iqn: "iqn.2001-04.com.example:a", initiatorName: "iqn.2001-04.com.example:b", lun: 1,
          iscsiInterface: a, chapAuthDiscovery: true, chapAuthSession: true, secretRef: {name: s}, fsType: xfs, readOnly: true}
    - [{name: v, photonPersistentDisk: {pdID: a, fsType: xfs}}]
    - [{name: v, portworxVolume: {volumeID: a, fsType: xfs, readOnly: true}}]
    - [{name: v, quobyte: {registry: "a:1", volume: a, user: a, group: a, tenant: a, readOnly: true}}]
    - [{name: v, rbd: {monitors: [a], image: a, pool: a, user: a, keyring: /a, secretRef: {name: s}, fsType: xfs, readOnly: true}}]
    - - name: v
        scaleIO: {gateway: a, system: a, volumeName: a, secretRef: {name: s}, protectionDomain: a, sslEnabled: true, storagePool: a,
          storageMode: ThinProvisioned, fsType: xfs, readOnly: true}
    - [{name: v, storageos: {volumeName: a, volumeNamespace: a, secretRef: {name: s}, fsType: xfs, readOnly: true}}]
    - [{name: v, vsphereVolume: {volumePath: a, storagePolicyID: a, storagePolicyName: a, fsType: xfs}}]
