# Ordinary mistakes: a merge patch for the spec of a small Etcd, and the rule that it breaks.
# With `update`, the patch is sent to a stored Etcd, which is `joining` or not.
- {rule: quantities, patch: {etcd: {quota: 4GB}}}
- {rule: quantities, patch: {storageCapacity: 20GiB}}
- {rule: durations, patch: {backup: {deltaSnapshotPeriod: 30sec}}}
- {rule: enums, patch: {etcd: {metrics: Extensive}}}
- {rule: enums, patch: {sharedConfig: {autoCompactionMode: Periodic}}}
- {rule: type, patch: {replicas: "3"}}
- {rule: type, patch: {labels: {tier: 2}}}
- {rule: ports, patch: {etcd: {clientPort: 237900}}}
- {rule: schedules, patch: {etcd: {defragmentationSchedule: '0 0 3 * * *'}}}
- {rule: member-name-prefix, patch: {memberNamePrefix: EU_West}}
- {rule: replicas-range, patch: {replicas: -3}}
- {rule: tls-secret-refs, patch: {etcd: {peerUrlTls: {tlsCASecretRef: {name: ca}}}}}
- rule: bootstrap-member-name
  patch: {etcd: {bootstrapWithExistingCluster: {clientEndpoints: ["http://10.2.0.4:2379"], members: [{name: node4.corp.example, peerUrls: ["http://10.2.0.4:2380"]}]}}}
- rule: bootstrap-peer-url-scheme
  patch: {etcd: {bootstrapWithExistingCluster: {clientEndpoints: ["http://10.2.0.4:2379"], members: [{name: node4, peerUrls: ["https://10.2.0.4:2380"]}]}}}
- rule: bootstrap-client-endpoint-syntax
  patch: {etcd: {bootstrapWithExistingCluster: {clientEndpoints: ["10.2.0.4:2379"], members: [{name: node4, peerUrls: ["http://10.2.0.4:2380"]}]}}}
- rule: bootstrap-members
  patch: {etcd: {bootstrapWithExistingCluster: {clientEndpoints: ["http://10.2.0.4:2379"], members: []}}}
- rule: bootstrap-create-only
  update: true
  patch: {etcd: {bootstrapWithExistingCluster: {clientEndpoints: ["http://10.2.0.4:2379"], members: [{name: node4, peerUrls: ["http://10.2.0.4:2380"]}]}}}
- {rule: replicas-no-shrink, update: true, patch: {replicas: 2}}
- {rule: volume-claim-template-immutable, update: true, patch: {volumeClaimTemplate: data}}
- rule: bootstrap-frozen
  update: true
  joining: true
  patch: {etcd: {bootstrapWithExistingCluster: {clientEndpoints: ["http://10.0.0.9:2379"]}}}
