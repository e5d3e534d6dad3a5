# The limits and CEL rules of etcd-druid's CRDs, and our rule for each. facts.rs explains their names.
# knowledge.rs sends each case to the webhook and to lint, and the scenario druid_crd to the real CRDs.
#
# A case edits an Etcd `main` with 3 replicas, in the order of the paths. null removes a field.
# With `stored`, it is an update of that Etcd.

# Within these fields, only CEL rules need a case.
excused:
  spec.volumes[]: &of-kubernetes >-
    The schema and its defaults are Kubernetes' own. Our CRD keeps every field, and the rules
    check the entries as the API server checks a pod.
  spec.etcd.env[]: *of-kubernetes
  spec.etcd.volumeMounts[]: *of-kubernetes
  spec.backup.env[]: *of-kubernetes
  spec.backup.volumeMounts[]: *of-kubernetes

# The case for a keyword is derived from it. It changes one field of this valid Etcd.
parents:
  spec.volumes: [{name: a, emptyDir: {}}]
  spec.etcd.volumeMounts: &mounts [{name: a, mountPath: /a}]
  spec.etcd.env: &variables [{name: A, value: a}]
  spec.etcd.peerUrlTls: &tls
    tlsCASecretRef: {name: ca}
    serverTLSSecretRef: {name: server}
    clientTLSSecretRef: {name: client}
  spec.etcd.clientUrlTls: *tls
  spec.etcd.bootstrapWithExistingCluster:
    members: [{name: old-0, peerUrls: ["https://10.0.0.1:2380"]}]
    clientEndpoints: ["https://10.0.0.1:2379"]
  spec.etcd.additionalAdvertisePeerURLs: [{memberName: main-0, urls: ["https://a.example:2380"]}]
  spec.etcd.additionalAdvertisedURLs:
    peerURLs: {members: [{name: main-0, urls: ["https://a.example:2380"]}]}
    clientURLs: {members: [{name: main-0, urls: ["https://a.example:2379"]}]}
  spec.etcd.externallyManagedMembers: &external
    addresses: &addresses [10.0.1.1, 10.0.1.2, 10.0.1.3]
    endpointsDiscovery: {endpointsFilePath: /etc/endpoints, refreshEnabled: true, refreshInterval: 1s}
  spec.backup.volumeMounts: *mounts
  spec.backup.env: *variables
  spec.backup.tls: *tls
  spec.backup.store: {provider: aws, container: all, prefix: a}

keywords:
  advertise-peer-urls:
  - spec.etcd.additionalAdvertisePeerURLs maxItems 10
  - spec.etcd.additionalAdvertisePeerURLs[].memberName maxLength 253
  - spec.etcd.additionalAdvertisePeerURLs[].memberName pattern 0b32fd7f
  - spec.etcd.additionalAdvertisePeerURLs[].memberName required
  - spec.etcd.additionalAdvertisePeerURLs[].urls maxItems 5
  - spec.etcd.additionalAdvertisePeerURLs[].urls minItems 1
  - spec.etcd.additionalAdvertisePeerURLs[].urls required
  - spec.etcd.additionalAdvertisePeerURLs[].urls unique
  - spec.etcd.additionalAdvertisePeerURLs[].urls[] maxLength 2048
  advertised-urls:
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members maxItems 10
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members minItems 1
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members required
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].name maxLength 253
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].name pattern 0b32fd7f
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].name required
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].urls maxItems 5
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].urls minItems 1
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].urls required
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].urls unique
  - spec.etcd.additionalAdvertisedURLs.clientURLs.members[].urls[] maxLength 2048
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members maxItems 10
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members minItems 1
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members required
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].name maxLength 253
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].name pattern 0b32fd7f
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].name required
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls maxItems 5
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls minItems 1
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls required
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls unique
  - spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls[] maxLength 2048
  backup-store:
  - spec.backup.store.container maxLength 63
  - spec.backup.store.container pattern fc343f2c
  - spec.backup.store.prefix required
  bootstrap-client-endpoint-syntax:
  - spec.etcd.bootstrapWithExistingCluster.clientEndpoints[] maxLength 2048
  bootstrap-client-endpoint-unique:
  - spec.etcd.bootstrapWithExistingCluster.clientEndpoints unique
  bootstrap-client-endpoints:
  - spec.etcd.bootstrapWithExistingCluster.clientEndpoints maxItems 10
  - spec.etcd.bootstrapWithExistingCluster.clientEndpoints minItems 1
  - spec.etcd.bootstrapWithExistingCluster.clientEndpoints required
  bootstrap-member-name:
  - spec.etcd.bootstrapWithExistingCluster.members[].name maxLength 253
  - spec.etcd.bootstrapWithExistingCluster.members[].name minLength 1
  - spec.etcd.bootstrapWithExistingCluster.members[].name pattern 6b262956
  - spec.etcd.bootstrapWithExistingCluster.members[].name required
  bootstrap-members:
  - spec.etcd.bootstrapWithExistingCluster.members maxItems 10
  - spec.etcd.bootstrapWithExistingCluster.members minItems 1
  - spec.etcd.bootstrapWithExistingCluster.members required
  bootstrap-peer-url-syntax:
  - spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[] maxLength 2048
  bootstrap-peer-url-unique:
  - spec.etcd.bootstrapWithExistingCluster.members[].peerUrls unique
  bootstrap-peer-urls:
  - spec.etcd.bootstrapWithExistingCluster.members[].peerUrls maxItems 5
  - spec.etcd.bootstrapWithExistingCluster.members[].peerUrls minItems 1
  - spec.etcd.bootstrapWithExistingCluster.members[].peerUrls required
  durations:
  - spec.backup.deltaSnapshotPeriod pattern b59ea671
  - spec.backup.deltaSnapshotRetentionPeriod pattern b59ea671
  - spec.backup.etcdSnapshotTimeout pattern b59ea671
  - spec.backup.garbageCollectionPeriod pattern b59ea671
  - spec.backup.leaderElection.etcdConnectionTimeout pattern b59ea671
  - spec.backup.leaderElection.reelectionPeriod pattern b59ea671
  - spec.etcd.etcdDefragTimeout pattern b59ea671
  - spec.etcd.externallyManagedMembers.endpointsDiscovery.refreshInterval pattern b59ea671
  - spec.etcd.heartbeatDuration pattern b59ea671
  enums:
  - spec.backup.compression.policy enum gzip lzw zlib
  - spec.backup.garbageCollectionPolicy enum Exponential LimitBased
  - spec.etcd.backendBboltFreelistType enum array map
  - spec.etcd.clientService.trafficDistribution enum PreferClose PreferSameNode PreferSameZone
  - spec.etcd.metrics enum basic extensive
  - spec.sharedConfig.autoCompactionMode enum periodic revision
  env:
  - spec.backup.env maxItems 5
  - spec.backup.env unique name
  - spec.etcd.env maxItems 5
  - spec.etcd.env unique name
  external-members:
  - spec.etcd.externallyManagedMembers.addresses unique
  - spec.etcd.externallyManagedMembers.endpointsDiscovery.endpointsFilePath minLength 1
  labels:
  - spec.labels required
  member-name-prefix:
  - spec.memberNamePrefix maxLength 63
  - spec.memberNamePrefix pattern 6b262956
  quantities:
  - spec.backup.deltaSnapshotMemoryLimit pattern 3d44b6bc
  - spec.etcd.quota pattern 3d44b6bc
  - spec.storageCapacity pattern 3d44b6bc
  replicas-range:
  - spec.replicas required
  required:
  - spec.backup required
  - spec.etcd required
  resources:
  - spec.backup.resources.limits{} pattern 3d44b6bc
  - spec.backup.resources.requests{} pattern 3d44b6bc
  - spec.backup.snapshotCompaction.resources.limits{} pattern 3d44b6bc
  - spec.backup.snapshotCompaction.resources.requests{} pattern 3d44b6bc
  - spec.etcd.resources.limits{} pattern 3d44b6bc
  - spec.etcd.resources.requests{} pattern 3d44b6bc
  schedules:
  - spec.backup.fullSnapshotSchedule pattern 80d6c8ce
  - spec.etcd.defragmentationSchedule pattern 80d6c8ce
  tls-secret-refs:
  - spec.backup.tls.serverTLSSecretRef required
  - spec.backup.tls.tlsCASecretRef required
  - spec.etcd.clientUrlTls.serverTLSSecretRef required
  - spec.etcd.clientUrlTls.tlsCASecretRef required
  - spec.etcd.peerUrlTls.serverTLSSecretRef required
  - spec.etcd.peerUrlTls.tlsCASecretRef required
  volume-mounts:
  - spec.backup.volumeMounts maxItems 5
  - spec.backup.volumeMounts unique mountPath
  - spec.etcd.volumeMounts maxItems 5
  - spec.etcd.volumeMounts unique mountPath
  - spec.volumes unique name
  volumes:
  - spec.volumes maxItems 5

rejected:
# A join.
- breaks: spec.etcd rule d89a413c
  rule: bootstrap-create-only
  stored: {}
  set:
    spec.etcd.bootstrapWithExistingCluster: &join {members: [{name: old-0, peerUrls: ["http://10.0.0.1:2380"]}], clientEndpoints: ["http://10.0.0.1:2379"]}
- breaks: (root) rule d131d33b
  rule: bootstrap-frozen
  stored:
    spec.etcd.bootstrapWithExistingCluster: *join
    status.conditions: &joining
    - {type: BootstrappedWithExistingCluster, status: "False", reason: Joining, message: "", lastTransitionTime: &time "2026-01-01T00:00:00Z", lastUpdateTime: *time}
  set:
    spec.etcd.bootstrapWithExistingCluster.members[].name: old-1
- breaks: (root) rule 8c0b74c6
  rule: bootstrap-frozen
  stored:
    spec.etcd.bootstrapWithExistingCluster: *join
    status.conditions: *joining
  set:
    spec.etcd.bootstrapWithExistingCluster.clientEndpoints[]: http://10.0.0.2:2379
- breaks: (root) rule 273c89ae
  rule: bootstrap-member-name-unique
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.members: [{name: old-0, peerUrls: ["http://10.0.0.1:2380"]}, {name: old-0, peerUrls: ["http://10.0.0.2:2380"]}]
- breaks: (root) rule f815fc1a
  rule: bootstrap-member-name-collision
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.members[].name: main-7
- breaks: (root) rule f815fc1a
  rule: druid-member-name
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.members[].name: main-source-0
- breaks: (root) rule f815fc1a
  rule: druid-member-name
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.members[].name: new-main-01
    spec.memberNamePrefix: new
- breaks: spec.etcd rule 45ddfe19
  rule: bootstrap-peer-url-scheme
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.peerUrlTls: *tls
- breaks: spec.etcd rule f8ea7f07
  rule: bootstrap-peer-url-scheme
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[]: https://10.0.0.1:2380
- breaks: spec.etcd rule 7bf8dd8c
  rule: bootstrap-client-endpoint-scheme
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.clientUrlTls: *tls
- breaks: spec.etcd rule 84b9193e
  rule: bootstrap-client-endpoint-scheme
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.clientEndpoints[]: https://10.0.0.1:2379
- breaks: spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[] rule 58ccc9e5
  rule: bootstrap-peer-url-syntax
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[]: "10.0.0.1:2380"
- breaks: spec.etcd.bootstrapWithExistingCluster.clientEndpoints[] rule 58ccc9e5
  rule: bootstrap-client-endpoint-syntax
  set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.clientEndpoints[]: "10.0.0.1:2379"

# Advertised URLs.
- breaks: (root) rule 7d5ae7fa
  rule: advertise-peer-urls
  set:
    spec.etcd.additionalAdvertisePeerURLs: [{memberName: other-0, urls: ["http://a.example:2380"]}]
- breaks: (root) rule 9c2452b8
  rule: advertise-peer-urls
  set:
    spec.etcd.additionalAdvertisePeerURLs: [{memberName: main-3, urls: ["http://a.example:2380"]}]
- breaks: (root) rule 9c2452b8
  rule: druid-member-name
  stored:
    spec.etcd.additionalAdvertisePeerURLs: [{memberName: main-0, urls: ["http://a.example:2380"]}]
  set:
    spec.replicas: 0
- breaks: spec.etcd rule 90ece998
  rule: advertise-peer-urls
  set:
    spec.etcd.additionalAdvertisePeerURLs: [{memberName: main-0, urls: ["http://a.example:2380"]}]
    spec.etcd.peerUrlTls: *tls
- breaks: spec.etcd rule 31b888fa
  rule: advertise-peer-urls
  set:
    spec.etcd.additionalAdvertisePeerURLs: [{memberName: main-0, urls: ["https://a.example:2380"]}]
- breaks: spec.etcd.additionalAdvertisePeerURLs[].urls[] rule 58ccc9e5
  rule: advertise-peer-urls
  set:
    spec.etcd.additionalAdvertisePeerURLs: [{memberName: main-0, urls: ["a.example:2380"]}]
- breaks: (root) rule 6cd2e872
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.peerURLs.members: [{name: other-0, urls: ["http://a.example:2380"]}]
- breaks: (root) rule 69bd9843
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.peerURLs.members: [{name: main-3, urls: ["http://a.example:2380"]}]
- breaks: (root) rule 69bd9843
  rule: druid-member-name
  stored:
    spec.etcd.additionalAdvertisedURLs.peerURLs.members: [{name: main-0, urls: ["http://a.example:2380"]}]
  set:
    spec.replicas: 0
- breaks: spec.etcd rule 4ac7e0fd
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.peerURLs.members: [{name: main-0, urls: ["http://a.example:2380"]}]
    spec.etcd.peerUrlTls: *tls
- breaks: spec.etcd rule 5878fa4f
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.peerURLs.members: [{name: main-0, urls: ["https://a.example:2380"]}]
- breaks: spec.etcd.additionalAdvertisedURLs.peerURLs.members[].urls[] rule 58ccc9e5
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.peerURLs.members: [{name: main-0, urls: ["a.example:2380"]}]
- breaks: (root) rule f8a38812
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.clientURLs.members: [{name: other-0, urls: ["http://a.example:2379"]}]
- breaks: (root) rule e9e4043a
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.clientURLs.members: [{name: main-3, urls: ["http://a.example:2379"]}]
- breaks: (root) rule e9e4043a
  rule: druid-member-name
  stored:
    spec.etcd.additionalAdvertisedURLs.clientURLs.members: [{name: main-0, urls: ["http://a.example:2379"]}]
  set:
    spec.replicas: 0
- breaks: spec.etcd rule 88200604
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.clientURLs.members: [{name: main-0, urls: ["http://a.example:2379"]}]
    spec.etcd.clientUrlTls: *tls
- breaks: spec.etcd rule 91129cbe
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.clientURLs.members: [{name: main-0, urls: ["https://a.example:2379"]}]
- breaks: spec.etcd.additionalAdvertisedURLs.clientURLs.members[].urls[] rule 58ccc9e5
  rule: advertised-urls
  set:
    spec.etcd.additionalAdvertisedURLs.clientURLs.members: [{name: main-0, urls: ["a.example:2379"]}]

# The size. Since 0.39 the CRD allows a scale-in, so we reject one only if no controller shows.
- breaks: spec.replicas rule 2ea522b9
  rule: replicas-no-shrink
  stored: {}
  set:
    spec.replicas: 1
- breaks: (root) rule ff26969c
  rule: scale-conflict
  stored: &scaling-in
    metadata.finalizers: &druid [druid.gardener.cloud/etcd-druid]
    spec.etcd.bootstrapWithExistingCluster: *join
    status.conditions:
    - &joined {type: BootstrappedWithExistingCluster, status: "True", reason: Joined, message: "", lastTransitionTime: *time, lastUpdateTime: *time}
    - {type: ScaleOperationComplete, status: "False", reason: ScalingIn, message: "", lastTransitionTime: *time, lastUpdateTime: *time}
  set:
    spec.replicas: 5
- breaks: (root) rule ff26969c
  rule: scale-conflict
  stored: &removing
    metadata.finalizers: *druid
    spec.etcd.bootstrapWithExistingCluster: *join
    status.conditions:
    - *joined
    - {type: ScaleOperationComplete, status: "False", reason: BootstrapMembersRemoval, message: "", lastTransitionTime: *time, lastUpdateTime: *time}
  set:
    spec.replicas: 5
- breaks: (root) rule d8fbf34c
  rule: scale-conflict
  stored: &scaling-out
    metadata.finalizers: *druid
    spec.etcd.bootstrapWithExistingCluster: *join
    status.conditions:
    - *joined
    - {type: ScaleOperationComplete, status: "False", reason: ScalingOut, message: "", lastTransitionTime: *time, lastUpdateTime: *time}
  set:
    spec.replicas: 2
- breaks: (root) rule d8fbf34c
  rule: scale-conflict
  stored: *removing
  set:
    spec.replicas: 2
- breaks: (root) rule e248c021
  rule: scale-conflict
  stored: *scaling-in
  set:
    spec.replicas: 0
- breaks: (root) rule e248c021
  rule: scale-conflict
  stored: *removing
  set:
    spec.replicas: 0
- breaks: (root) rule 38f16ced
  rule: scale-conflict
  stored: *scaling-in
  set:
    spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[]: http://10.0.0.2:2380
- breaks: (root) rule 38f16ced
  rule: scale-conflict
  stored: *scaling-out
  set:
    spec.etcd.bootstrapWithExistingCluster.members[].peerUrls[]: http://10.0.0.2:2380
- breaks: (root) rule bd7d836e
  rule: scale-conflict
  stored: *scaling-in
  set:
    spec.etcd.bootstrapWithExistingCluster: null
- breaks: (root) rule bd7d836e
  rule: scale-conflict
  stored: *scaling-out
  set:
    spec.etcd.bootstrapWithExistingCluster: null

# Members outside of pods.
- breaks: spec.externallyManagedMemberAddresses unique
  rule: external-members
  set:
    spec.externallyManagedMemberAddresses: [10.0.0.1, 10.0.0.1, 10.0.0.3]
- breaks: spec rule 8e4dda8d
  rule: external-members
  set:
    spec.externallyManagedMemberAddresses: [10.0.0.1]
- breaks: spec rule 8e4dda8d
  rule: external-members
  set:
    spec.externallyManagedMemberAddresses: []
- breaks: spec rule 68d01007
  rule: external-members
  stored: {}
  set:
    spec.externallyManagedMemberAddresses: *addresses
- breaks: spec rule 68d01007
  rule: external-members
  stored:
    spec.externallyManagedMemberAddresses: *addresses
  set:
    spec.externallyManagedMemberAddresses: null
- breaks: spec rule 578a82de
  rule: external-members
  set:
    spec.externallyManagedMemberAddresses: *addresses
    spec.etcd.externallyManagedMembers: {}
- breaks: spec rule 74e62f62
  rule: external-members
  set:
    spec.etcd.externallyManagedMembers.addresses: [10.0.0.1]
- breaks: spec rule 74e62f62
  rule: external-members
  set:
    spec.etcd.externallyManagedMembers.addresses: []
- breaks: spec.etcd rule e3bee118
  rule: external-members
  stored: {}
  set:
    spec.etcd.externallyManagedMembers: {}
- breaks: spec.etcd rule e3bee118
  rule: external-members
  stored:
    spec.etcd.externallyManagedMembers: *external
  set:
    spec.etcd.externallyManagedMembers: null
- breaks: spec.etcd.externallyManagedMembers rule caade0ce
  rule: external-members
  stored:
    spec.etcd.externallyManagedMembers: {}
  set:
    spec.etcd.externallyManagedMembers.addresses: *addresses
- breaks: spec.etcd.externallyManagedMembers rule caade0ce
  rule: external-members
  stored:
    spec.etcd.externallyManagedMembers.addresses: *addresses
  set:
    spec.etcd.externallyManagedMembers.addresses: null
- breaks: spec.etcd.externallyManagedMembers rule 7d361559
  rule: external-members
  stored:
    spec.etcd.externallyManagedMembers.addresses: *addresses
  set:
    spec.etcd.externallyManagedMembers: *external
- breaks: spec.etcd.externallyManagedMembers rule 7d361559
  rule: external-members
  stored:
    spec.etcd.externallyManagedMembers: *external
  set:
    spec.etcd.externallyManagedMembers.endpointsDiscovery: null
- breaks: spec.etcd.externallyManagedMembers rule 6af1257d
  rule: external-members
  set:
    spec.etcd.externallyManagedMembers: *external
    spec.etcd.externallyManagedMembers.addresses: null
- breaks: spec.etcd.externallyManagedMembers.endpointsDiscovery rule 491c3ba7
  rule: external-members
  set:
    spec.etcd.externallyManagedMembers: *external
    spec.etcd.externallyManagedMembers.endpointsDiscovery.endpointsFilePath: null
- breaks: spec.etcd.externallyManagedMembers.endpointsDiscovery rule 9858d4c4
  rule: external-members
  set:
    spec.etcd.externallyManagedMembers: *external
    spec.etcd.externallyManagedMembers.endpointsDiscovery.refreshInterval: 999ms

# Immutable fields.
- breaks: spec rule eb0ebe3e
  rule: member-name-prefix-immutable
  stored: {}
  set:
    spec.memberNamePrefix: a
- breaks: spec.memberNamePrefix rule f4f4adcf
  rule: member-name-prefix-immutable
  stored: {spec.memberNamePrefix: a}
  set:
    spec.memberNamePrefix: b
- breaks: spec rule e9e1c415
  rule: storage-class-immutable
  stored: {}
  set:
    spec.storageClass: a
- breaks: spec.storageClass rule f4f4adcf
  rule: storage-class-immutable
  stored: {spec.storageClass: a}
  set:
    spec.storageClass: b
- breaks: spec rule 99e42e7c
  rule: volume-claim-template-immutable
  stored: {}
  set:
    spec.volumeClaimTemplate: a
- breaks: spec.volumeClaimTemplate rule f4f4adcf
  rule: volume-claim-template-immutable
  stored: {spec.volumeClaimTemplate: a}
  set:
    spec.volumeClaimTemplate: b

# Mounts and backups.
- breaks: spec rule f9d970d0
  rule: volume-mounts
  set:
    spec.etcd.volumeMounts: *mounts
- breaks: spec rule 7095caee
  rule: volume-mounts
  set:
    spec.backup.volumeMounts: *mounts
- breaks: spec.backup rule e8ad25e9
  rule: backup-periods
  set:
    spec.backup: {deltaSnapshotPeriod: 1h, garbageCollectionPeriod: 1m}
- breaks: spec.backup rule e8ad25e9
  rule: backup-periods
  set:
    spec.backup: {deltaSnapshotPeriod: 1m, garbageCollectionPeriod: 0s}
- breaks: spec.backup rule e8ad25e9
  rule: backup-periods
  set:
    spec.backup: {deltaSnapshotPeriod: 1200ms, garbageCollectionPeriod: 1900ms}
- breaks: spec.backup.store.endpointOverride rule 04e2db50
  rule: backup-store
  set:
    spec.backup.store: {prefix: a, endpointOverride: store.example}

# What the CRDs accept at the borders of these rules, `since` a minor version.
accepted:
- set:
    spec.volumes: [{name: a, emptyDir: {}}, {name: b, emptyDir: {}}, {name: c, emptyDir: {}}, {name: d, emptyDir: {}}, {name: e, emptyDir: {}}]
    spec.etcd.volumeMounts: [{name: a, mountPath: /a}, {name: a, mountPath: /b}, {name: a, mountPath: /c}, {name: a, mountPath: /d}, {name: a, mountPath: /e}]
    spec.etcd.env: [{name: A}, {name: B}, {name: C}, {name: D}, {name: E}]
- set: {spec.schedulingConstraints.tolerations: [{key: a, operator: Lt, value: "-5"}]}
- set: {spec.backup: {deltaSnapshotPeriod: 0s, garbageCollectionPeriod: 1s}}
- set: {spec.backup: {garbageCollectionPeriod: 0s}}
- set:
    spec.etcd.bootstrapWithExistingCluster: *join
    spec.etcd.bootstrapWithExistingCluster.members[].name: main-source-0
    spec.memberNamePrefix: new
- set:
    spec.etcd.additionalAdvertisedURLs.clientURLs.members:
    - {name: main-0, urls: ["http://a.example:2379"]}
    - {name: main-1, urls: ["http://a.example:2379"]}
- set: {spec.etcd.externallyManagedMembers: {endpointsDiscovery: {refreshInterval: 0s}}}
- stored: {spec.etcd.externallyManagedMembers.addresses: *addresses}
  set: {spec.replicas: 0, spec.etcd.externallyManagedMembers.addresses: []}
- stored: {spec.etcd.externallyManagedMembers: *external}
  set:
    spec.etcd.externallyManagedMembers.addresses: [10.0.1.1, 10.0.1.2, 10.0.1.4]
    spec.etcd.externallyManagedMembers.endpointsDiscovery: {endpointsFilePath: /etc/other}
- {stored: *scaling-in, set: {spec.replicas: 2}, since: 39}
- {stored: *scaling-out, set: {spec.replicas: 5}}
- stored: *scaling-out
  set: {spec.replicas: 0, metadata.annotations: {etcd-warden.dev/allow-quorum-loss: "true"}}
- stored: *scaling-out
  set: {spec.etcd.bootstrapWithExistingCluster.clientEndpoints: ["http://10.0.0.2:2379"]}
- {stored: *removing, set: {spec.etcd.bootstrapWithExistingCluster: null}}
