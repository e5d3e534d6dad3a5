# Made by: etcd-warden crd --validation structural
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcds.druid.gardener.cloud
spec:
  group: druid.gardener.cloud
  names:
    categories:
    - etcd-warden
    kind: Etcd
    listKind: EtcdList
    plural: etcds
    shortNames:
    - ec
    singular: etcd
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.ready
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Quorate
      type: string
    - jsonPath: .status.conditions[?(@.type=="Writable")].status
      name: Writable
      type: string
    - jsonPath: .status.conditions[?(@.type=="AllMembersReady")].status
      name: All Members Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="BackupReady")].status
      name: Backup Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="ClusterIDMismatch")].status
      name: Cluster ID Mismatch
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.join
      name: Join
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.health
      name: Health
      priority: 1
      type: string
    - jsonPath: .spec.replicas
      name: Cluster Size
      priority: 1
      type: integer
    - jsonPath: .status.currentReplicas
      name: Current Replicas
      priority: 1
      type: integer
    - jsonPath: .status.readyReplicas
      name: Ready Replicas
      priority: 1
      type: integer
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: An etcd cluster.
        properties:
          apiVersion:
            description: "Group and version: druid.gardener.cloud/v1alpha1."
            type: string
          kind:
            description: "Kind: Etcd."
            type: string
          metadata:
            type: object
          spec:
            description: The cluster that you want.
            properties:
              annotations:
                additionalProperties:
                  type: string
                description: Annotations of the pods. Changing it can restart members.
                type: object
              autoscaling:
                description: "Lets quota, volumes, CPU and memory follow the load. status.autoscaling has the values in force. Default: off."
                properties:
                  compute:
                    description: >-
                      Lets the requests of etcd's container follow what it uses. Changing it can let
                      autoscaling resize or restart members.
                    properties:
                      maxAllowed:
                        description: Highest requests. Only what is named here is scaled.
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            description: CPU, such as 500m.
                            x-kubernetes-int-or-string: true
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            description: Memory, such as 2Gi.
                            x-kubernetes-int-or-string: true
                        type: object
                      minAllowed:
                        description: "Lowest requests. Default: those in spec.etcd.resources."
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            description: CPU, such as 500m.
                            x-kubernetes-int-or-string: true
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            description: Memory, such as 2Gi.
                            x-kubernetes-int-or-string: true
                        type: object
                    type: object
                  storage:
                    description: >-
                      Raises the quota before the database is full, and grows the volumes for it.
                      Changing it can delete PVCs.
                    properties:
                      maxQuota:
                        anyOf:
                        - type: integer
                        - type: string
                        description: >-
                          Highest quota, such as 8Gi. Volumes grow to three times the quota. Changing it
                          can let autoscaling resize or restart members.
                        x-kubernetes-int-or-string: true
                    type: object
                type: object
              backup:
                default: {}
                description: "Settings for backups. Default: no backups."
                properties:
                  compression:
                    description: Compression of snapshots.
                    properties:
                      enabled:
                        default: true
                        description: "Compresses snapshots. Default: true."
                        type: boolean
                      policy:
                        default: gzip
                        description: "Algorithm: \"gzip\", \"lzw\" or \"zlib\". Default: \"gzip\"."
                        type: string
                    type: object
                  deltaSnapshotMemoryLimit:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 100Mi
                    description: "Largest amount of changes in memory. When it is reached, they are saved. Default: \"100Mi\"."
                    x-kubernetes-int-or-string: true
                  deltaSnapshotPeriod:
                    description: >-
                      How often the controller's members upload their WAL, or etcd-druid takes a
                      delta snapshot, such as "5m". "0s" means never. The controller's default is "20s".
                      Changing it can restart members.
                    type: string
                  deltaSnapshotRetentionPeriod:
                    description: "How long to keep the WAL, or etcd-druid's delta snapshots, such as \"24h\". \"0s\" means not longer than necessary. Default: \"48h\", or \"0s\" under etcd-druid. Changing it can restart members or delete backups."
                    type: string
                  enableProfiling:
                    description: Lets the backup process offer profiles of itself.
                    type: boolean
                  env:
                    description: >-
                      More environment variables of the backup process, as in a pod's spec. Changing
                      it can restart members.
                    items:
                      properties:
                        name:
                          description: Name of the volume or the variable.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  etcdSnapshotTimeout:
                    default: 15m
                    description: "Longest time for one snapshot. Default: \"15m\"."
                    type: string
                  fullSnapshotSchedule:
                    description: "When to take full snapshots: a cron expression with five fields. Default: every 24 hours, or \"0 */1 * * *\" under etcd-druid. Changing it can restart members."
                    type: string
                  garbageCollectionPeriod:
                    description: >-
                      How often to delete old snapshots, such as "12h". "0s" means never. Must be
                      longer than deltaSnapshotPeriod. Changing it can restart members or delete backups.
                    type: string
                  garbageCollectionPolicy:
                    default: LimitBased
                    description: "Which snapshots to keep: \"LimitBased\" keeps the newest ones (maxBackupsLimitBasedGC), \"Exponential\" keeps fewer of the older ones. Changing it can restart members or delete backups. Default: \"LimitBased\"."
                    type: string
                  image:
                    description: Image of the backup process. The default is set at the controller.
                    type: string
                  leaderElection:
                    description: How the backup processes choose the one that takes snapshots.
                    properties:
                      etcdConnectionTimeout:
                        default: 5s
                        description: "Longest time to connect to etcd. Default: \"5s\"."
                        type: string
                      reelectionPeriod:
                        default: 5s
                        description: "How often to check which member is the leader. Default: \"5s\"."
                        type: string
                    type: object
                  maxBackupsLimitBasedGC:
                    default: 7
                    description: "Number of full snapshots that the policy LimitBased keeps. Changing it can restart members or delete backups. Default: 7."
                    format: int32
                    type: integer
                  port:
                    description: Port of the backup process. The default is 8080.
                    format: int32
                    type: integer
                  resources:
                    description: >-
                      CPU and memory of the backup process. By default it requests 50m and 128Mi.
                      Changing it can restart members.
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: >-
                                Name must match the name of one entry in pod.spec.resourceClaims of the Pod
                                where this field is used. It makes that resource available inside a container.
                              type: string
                            request:
                              description: >-
                                Request is the name chosen for a request in the referenced claim. If empty,
                                everything from the claim is made available, otherwise only the result of this
                                request.
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: >-
                            ^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$
                          x-kubernetes-int-or-string: true
                        description: "Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: >-
                            ^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$
                          x-kubernetes-int-or-string: true
                        description: "Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                    type: object
                  snapshotCompaction:
                    description: When to merge delta snapshots into a full one.
                    properties:
                      eventsThreshold:
                        description: Number of changes since the last full snapshot that start a compaction.
                        format: int64
                        type: integer
                      resources:
                        description: CPU and memory of the pod that merges them.
                        properties:
                          claims:
                            description: |-
                              Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                              This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                              This field is immutable. It can only be set for containers.
                            items:
                              description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                              properties:
                                name:
                                  description: >-
                                    Name must match the name of one entry in pod.spec.resourceClaims of the Pod
                                    where this field is used. It makes that resource available inside a container.
                                  type: string
                                request:
                                  description: >-
                                    Request is the name chosen for a request in the referenced claim. If empty,
                                    everything from the claim is made available, otherwise only the result of this
                                    request.
                                  type: string
                              required:
                              - name
                              type: object
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                          limits:
                            additionalProperties:
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: >-
                                ^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$
                              x-kubernetes-int-or-string: true
                            description: "Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                            type: object
                          requests:
                            additionalProperties:
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: >-
                                ^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$
                              x-kubernetes-int-or-string: true
                            description: "Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                            type: object
                        type: object
                      triggerFullSnapshotThreshold:
                        description: Number of changes since the last full snapshot that start a new full snapshot.
                        format: int64
                        type: integer
                    type: object
                  store:
                    description: "Where to write backups. Default: no backups. Changing it can restart members or stop or move backups."
                    properties:
                      container:
                        description: "Bucket or container: 3 to 63 characters of A-Z a-z 0-9 . _ - Changing it can restart members or stop or move backups."
                        type: string
                      endpointOverride:
                        description: >-
                          Address of the object store if it isn't the usual one of the provider, such as
                          "https://minio.example:9000". Changing it can restart members or stop or move
                          backups.
                        type: string
                      prefix:
                        description: >-
                          Path of this cluster's backups in the container. Required, can be "". Changing
                          it can restart members or stop or move backups.
                        type: string
                      provider:
                        description: "Type of the object store: aws, azure, gcp, openstack, alicloud, dell, openshift, stackit or Local. Changing it can restart members or stop or move backups."
                        type: string
                      secretRef:
                        description: >-
                          Secret with the credentials. By default, backups use the identity of the node
                          or the ServiceAccount. Changing it can restart members.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                    type: object
                  tls:
                    description: TLS for the backup process. The default is plain HTTP.
                    properties:
                      clientTLSSecretRef:
                        description: >-
                          Secret with a client's certificate and key (tls.crt, tls.key). Required in
                          clientUrlTls, because the members use it too.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                      serverTLSSecretRef:
                        description: Secret with the server's certificate and key (tls.crt, tls.key).
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                      tlsCASecretRef:
                        description: Secret with the certificate of the CA.
                        properties:
                          dataKey:
                            description: "Key of the certificate in the Secret. Default: ca.crt."
                            type: string
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                    type: object
                  verificationSchedule:
                    description: "When a job restores the backups and compares them with the cluster's hashes: a cron expression with five fields, in UTC, such as \"0 3 * * *\". Only etcd-warden knows this field. Changing it can lower the protection."
                    type: string
                  volumeMounts:
                    description: >-
                      Mounts of spec.volumes in the container of the backup process, as in a pod's
                      spec. Changing it can restart members.
                    items:
                      properties:
                        name:
                          description: Name of the volume or the variable.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
              etcd:
                default: {}
                description: Settings of etcd.
                properties:
                  additionalAdvertisePeerURLs:
                    description: >-
                      More peer URLs of this Etcd's members, for example of load balancers. At most
                      10 entries, one for each member. Changing it can have no effect on existing
                      members.
                    items:
                      properties:
                        memberName:
                          description: "Name of a member of this Etcd: <name>-<number>, or <memberNamePrefix>-<name>-<number>."
                          maxLength: 253
                          type: string
                        urls:
                          description: "More peer URLs of this member, such as \"https://10.0.0.7:2380\": 1 to 5. With https if peers use TLS, otherwise with http."
                          items:
                            maxLength: 2048
                            type: string
                          maxItems: 5
                          type: array
                          x-kubernetes-list-type: set
                      type: object
                    maxItems: 10
                    type: array
                  additionalAdvertisedURLs:
                    description: >-
                      More client and peer URLs of this Etcd's members, also under etcd-druid since
                      0.39. A member's entry in additionalAdvertisePeerURLs takes precedence. Changing
                      it can have no effect on existing members.
                    properties:
                      clientURLs:
                        description: More URLs for clients. With https if clients use TLS, otherwise with http.
                        properties:
                          members:
                            description: "The members with more URLs: 1 to 10."
                            items:
                              properties:
                                name:
                                  description: "Name of a member of this Etcd: <name>-<number>, or <memberNamePrefix>-<name>-<number>."
                                  type: string
                                urls:
                                  description: "Its URLs, such as \"https://10.0.0.7:2380\": 1 to 5."
                                  items:
                                    type: string
                                  type: array
                              type: object
                            type: array
                          overrideDefaultURL:
                            default: false
                            description: "Whether the listed members advertise only these URLs, and not their name in the cluster's DNS. The pods must then reach these URLs. Default: false."
                            type: boolean
                        type: object
                      peerURLs:
                        description: More URLs for peers. With https if peers use TLS, otherwise with http.
                        properties:
                          members:
                            description: "The members with more URLs: 1 to 10."
                            items:
                              properties:
                                name:
                                  description: "Name of a member of this Etcd: <name>-<number>, or <memberNamePrefix>-<name>-<number>."
                                  maxLength: 253
                                  type: string
                                urls:
                                  description: "Its URLs, such as \"https://10.0.0.7:2380\": 1 to 5."
                                  items:
                                    maxLength: 2048
                                    type: string
                                  maxItems: 5
                                  type: array
                              type: object
                            maxItems: 10
                            type: array
                          overrideDefaultURL:
                            default: false
                            description: "Whether the listed members advertise only these URLs, and not their name in the cluster's DNS. The pods must then reach these URLs. Default: false."
                            type: boolean
                        type: object
                    type: object
                  allowDowngrade:
                    description: >-
                      Lets the image go back by one minor version, from 3.6 on. The Etcd needs a
                      backup store.
                    type: boolean
                  authSecretRef:
                    description: >-
                      Secret with the password of root. It enables authentication, and the controller
                      never writes it. Changing it can restart members or lock clients out.
                    properties:
                      name:
                        description: Name of the Secret.
                        type: string
                      namespace:
                        description: >-
                          Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                          Secrets of other namespaces.
                        type: string
                    type: object
                    x-kubernetes-map-type: atomic
                  backendBboltFreelistType:
                    default: array
                    description: "How the database stores its list of free pages: \"array\", or \"map\", which is faster for large databases. Changing it can restart members. Default: \"array\"."
                    type: string
                  bootstrapWithExistingCluster:
                    description: >-
                      An existing cluster that this Etcd joins, instead of creating a new one. You
                      can only set it when you create the Etcd, and can't change it until the join is
                      complete (condition BootstrappedWithExistingCluster). Changing it can remove members
                      or lock clients out.
                    properties:
                      clientEndpoints:
                        description: "URLs at which the existing cluster answers clients, such as \"https://main-client.source.svc:2379\": 1 to 10. With https if clients use TLS, otherwise with http."
                        items:
                          maxLength: 2048
                          type: string
                        maxItems: 10
                        type: array
                        x-kubernetes-list-type: set
                      members:
                        description: >-
                          All members of the existing cluster, 1 to 10, each with all of its peer URLs.
                          etcd doesn't start if one is missing.
                        items:
                          properties:
                            name:
                              description: Name of the member, as "etcdctl member list" shows it. An RFC 1123 label.
                              maxLength: 253
                              type: string
                            peerUrls:
                              description: "All peer URLs of the member, as \"etcdctl member list\" shows them, such as \"https://10.0.0.1:2380\": 1 to 5. With https if peers use TLS, otherwise with http."
                              items:
                                maxLength: 2048
                                type: string
                              maxItems: 5
                              type: array
                              x-kubernetes-list-type: set
                          type: object
                        maxItems: 10
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  clientPort:
                    description: >-
                      Port for clients. The default is 2379. Changing it can restart members or lock
                      clients out.
                    format: int32
                    type: integer
                  clientService:
                    description: The Service for clients.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the Service.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels of the Service. The controller adds its own.
                        type: object
                      trafficDistribution:
                        description: "Which members clients reach first: \"PreferSameZone\", \"PreferSameNode\" or \"PreferClose\". Without it, all alike."
                        type: string
                    type: object
                  clientUrlTls:
                    description: >-
                      TLS for clients, with your own certificates. spec.security.tls issues them
                      instead. Changing it can restart members, lock clients out or lower the protection.
                    properties:
                      clientTLSSecretRef:
                        description: >-
                          Secret with a client's certificate and key (tls.crt, tls.key). Required in
                          clientUrlTls, because the members use it too.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                      serverTLSSecretRef:
                        description: Secret with the server's certificate and key (tls.crt, tls.key).
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                      tlsCASecretRef:
                        description: Secret with the certificate of the CA.
                        properties:
                          dataKey:
                            description: "Key of the certificate in the Secret. Default: ca.crt."
                            type: string
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                    type: object
                  defragmentationSchedule:
                    description: "When to defragment the database: a cron expression in UTC. Default: never, or \"0 0 */3 * *\" under etcd-druid."
                    type: string
                  enableGRPCGateway:
                    default: false
                    description: "Lets etcd also offer its API as JSON. Changing it can restart members or lock clients out. Default: false."
                    type: boolean
                  env:
                    description: >-
                      More environment variables of the container with etcd, as in a pod's spec.
                      Changing it can restart members.
                    items:
                      properties:
                        name:
                          description: Name of the volume or the variable.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  etcdDefragTimeout:
                    default: 15m
                    description: "Longest time for one defragmentation, such as \"10m\". Default: \"15m\"."
                    type: string
                  externallyManagedMembers:
                    description: Members that run outside of the Etcd's pods, for etcd-druid 0.40 and later.
                    properties:
                      addresses:
                        description: Host names or IP addresses, one for each replica.
                        items:
                          type: string
                        type: array
                      endpointsDiscovery:
                        description: Lets the backup container read the members' addresses from a file.
                        properties:
                          endpointsFilePath:
                            description: Path of the file on each node.
                            type: string
                          refreshEnabled:
                            description: Keeps the file up to date.
                            type: boolean
                          refreshInterval:
                            description: Time between two updates, such as "30s".
                            type: string
                        type: object
                    type: object
                  heartbeatDuration:
                    default: 10s
                    description: "How often a member reports that it is alive, such as \"30s\". Default: \"10s\"."
                    type: string
                  image:
                    description: >-
                      Image with etcd. The default is set at the controller. The minor version of
                      etcd can rise by one at a time, and go back while a voter runs the earlier one, or
                      with allowDowngrade. Changing it can restart members or downgrade etcd.
                    maxLength: 1024
                    type: string
                  metrics:
                    default: basic
                    description: "Which metrics etcd has: \"basic\", or \"extensive\", which adds histograms. Changing it can restart members. Default: \"basic\"."
                    type: string
                  peerUrlTls:
                    description: >-
                      TLS between members, with your own certificates. spec.security.tls issues them
                      instead. Changing it can restart members, change the peers' CA or lower the
                      protection.
                    properties:
                      clientTLSSecretRef:
                        description: >-
                          Secret with a client's certificate and key (tls.crt, tls.key). Required in
                          clientUrlTls, because the members use it too.
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                      serverTLSSecretRef:
                        description: Secret with the server's certificate and key (tls.crt, tls.key).
                        properties:
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                      skipClientSANVerification:
                        description: >-
                          Accepts a peer certificate although its names don't match the address that the
                          peer connects from. For peers behind address translation.
                        type: boolean
                      tlsCASecretRef:
                        description: Secret with the certificate of the CA.
                        properties:
                          dataKey:
                            description: "Key of the certificate in the Secret. Default: ca.crt."
                            type: string
                          name:
                            description: Name of the Secret.
                            type: string
                          namespace:
                            description: >-
                              Namespace of the Secret. Only the Etcd's own is valid, since pods can't mount
                              Secrets of other namespaces.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                    type: object
                  quota:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 8Gi
                    description: "Largest size of the database, such as 4Gi. When it is reached, etcd rejects writes (alarm NOSPACE). Changing it can restart members. Default: \"8Gi\"."
                    x-kubernetes-int-or-string: true
                  resources:
                    description: >-
                      CPU and memory of the container with etcd. By default it requests 50m and
                      128Mi. Changing it can restart members.
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: >-
                                Name must match the name of one entry in pod.spec.resourceClaims of the Pod
                                where this field is used. It makes that resource available inside a container.
                              type: string
                            request:
                              description: >-
                                Request is the name chosen for a request in the referenced claim. If empty,
                                everything from the claim is made available, otherwise only the result of this
                                request.
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: >-
                            ^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$
                          x-kubernetes-int-or-string: true
                        description: "Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: >-
                            ^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$
                          x-kubernetes-int-or-string: true
                        description: "Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                    type: object
                  serverPort:
                    description: >-
                      Port for the other members. The default is 2380. Changing it can have no effect
                      on existing members.
                    format: int32
                    type: integer
                  settings:
                    description: "More settings of etcd, by the names of its flags, such as election-timeout: 2500. Changing it can restart members, lock clients out or lower the protection."
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  snapshotCount:
                    default: 10000
                    description: "Number of transactions between two snapshots of etcd's log. Changing it can restart members. Default: 10000."
                    format: int64
                    type: integer
                  volumeMounts:
                    description: >-
                      Mounts of spec.volumes in the container with etcd, as in a pod's spec. Changing
                      it can restart members.
                    items:
                      properties:
                        name:
                          description: Name of the volume or the variable.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  wrapperPort:
                    description: Port for readiness probes. The default is 9095. Changing it can restart members.
                    format: int32
                    type: integer
                type: object
              externallyManagedMemberAddresses:
                description: >-
                  Host names or IP addresses of members that run outside of the Etcd's pods, one
                  for each replica.
                items:
                  type: string
                type: array
              healthCheck:
                description: How a member's readiness is checked.
                properties:
                  failureThreshold:
                    default: 2
                    description: "Number of failed checks in a row after which a member isn't ready: 1 to 10. Changing it can restart members. Default: 2."
                    format: int32
                    type: integer
                  periodSeconds:
                    default: 5
                    description: "Time between two checks: 1 to 60. Changing it can restart members. Default: 5."
                    format: int32
                    type: integer
                  timeoutSeconds:
                    default: 5
                    description: "Time limit of a check: 1 to 60. Changing it can restart members. Default: 5."
                    format: int32
                    type: integer
                  writeCheck:
                    description: >-
                      Also checks that a write is committed. That changes no key. Changing it can
                      restart members.
                    type: boolean
                type: object
              imagePullSecrets:
                description: Secrets with which the nodes pull the images. Changing it can restart members.
                items:
                  properties:
                    name:
                      description: Name of the Secret.
                      type: string
                  type: object
                type: array
              labels:
                additionalProperties:
                  type: string
                default: {}
                description: >-
                  Labels of the pods. The controller adds its own. Changing it can restart
                  members.
                type: object
              maintenanceWindow:
                description: "When disruptions may begin that nobody has requested and that can wait. Default: at any time."
                properties:
                  duration:
                    default: 4h
                    description: "How long it stays open: 30m to 31d. Default: \"4h\"."
                    type: string
                  schedule:
                    description: "When it opens: a cron expression, such as \"0 2 * * SUN\"."
                    type: string
                  timeZone:
                    description: Time zone of the schedule, such as "Europe/Berlin". The default is UTC.
                    type: string
                type: object
              memberNamePrefix:
                description: "Prefix of the members' names: with the prefix \"p\", the members of the Etcd \"main\" are p-main-0, p-main-1 and so on. An RFC 1123 label. Immutable."
                type: string
              priorityClassName:
                description: >-
                  Priority class of the pods, such as system-cluster-critical. Changing it can
                  restart members.
                type: string
              replaceVolumes:
                description: >-
                  Lets the controller move members to new volumes when storageClass changes or
                  storageCapacity is lowered. It deletes the former PVCs. Changing it can delete PVCs.
                type: boolean
              replicas:
                description: "Number of members: 0 to 99, usually 1, 3 or 5. 0 hibernates the cluster: it deletes the pods and keeps the data. Changing it can remove members."
                format: int32
                type: integer
              runAsRoot:
                default: false
                description: "Runs the containers as root. Otherwise they run as user and group 65532. Changing it can restart members or lower the protection. Default: false."
                type: boolean
              schedulingConstraints:
                description: "Where the pods can run. Default: a new cluster prefers different nodes and zones."
                properties:
                  affinity:
                    description: Nodes and pods that the pods prefer or avoid. Changing it can restart members.
                    properties:
                      nodeAffinity:
                        description: Describes node affinity scheduling rules for the pod.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: >-
                              The scheduler will prefer to schedule pods to nodes that satisfy the affinity
                              expressions specified by this field, but it may choose a node that violates one or
                              more of the expressions. The node that is most preferred is the one with the
                              greatest sum of weights, i.e. for each node that meets all of the scheduling
                              requirements (resource request, requiredDuringScheduling affinity expressions, etc.),
                              compute a sum by iterating through the elements of this field and adding "weight"
                              to the sum if the node matches the corresponding matchExpressions; the node(s)
                              with the highest sum are the most preferred.
                            items:
                              description: >-
                                An empty preferred scheduling term matches all objects with implicit weight 0
                                (i.e. it's a no-op). A null preferred scheduling term matches no objects (i.e. is
                                also a no-op).
                              properties:
                                preference:
                                  description: A node selector term, associated with the corresponding weight.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: >-
                                          A node selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              Represents a key's relationship to a set of values. Valid operators are In,
                                              NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: >-
                                              An array of string values. If the operator is In or NotIn, the values array
                                              must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                              be empty. If the operator is Gt or Lt, the values array must have a single
                                              element, which will be interpreted as an integer. This array is replaced during a
                                              strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: >-
                                          A node selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              Represents a key's relationship to a set of values. Valid operators are In,
                                              NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: >-
                                              An array of string values. If the operator is In or NotIn, the values array
                                              must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                              be empty. If the operator is Gt or Lt, the values array must have a single
                                              element, which will be interpreted as an integer. This array is replaced during a
                                              strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                  x-kubernetes-map-type: atomic
                                weight:
                                  description: >-
                                    Weight associated with matching the corresponding nodeSelectorTerm, in the
                                    range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: >-
                              If the affinity requirements specified by this field are not met at scheduling
                              time, the pod will not be scheduled onto the node. If the affinity requirements
                              specified by this field cease to be met at some point during pod execution (e.g.
                              due to an update), the system may or may not try to eventually evict the pod from
                              its node.
                            properties:
                              nodeSelectorTerms:
                                description: Required. A list of node selector terms. The terms are ORed.
                                items:
                                  description: >-
                                    A null or empty node selector term matches no objects. The requirements of them
                                    are ANDed. The TopologySelectorTerm type implements a subset of the
                                    NodeSelectorTerm.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: >-
                                          A node selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              Represents a key's relationship to a set of values. Valid operators are In,
                                              NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: >-
                                              An array of string values. If the operator is In or NotIn, the values array
                                              must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                              be empty. If the operator is Gt or Lt, the values array must have a single
                                              element, which will be interpreted as an integer. This array is replaced during a
                                              strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: >-
                                          A node selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              Represents a key's relationship to a set of values. Valid operators are In,
                                              NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            type: string
                                          values:
                                            description: >-
                                              An array of string values. If the operator is In or NotIn, the values array
                                              must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                              be empty. If the operator is Gt or Lt, the values array must have a single
                                              element, which will be interpreted as an integer. This array is replaced during a
                                              strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                  x-kubernetes-map-type: atomic
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                            x-kubernetes-map-type: atomic
                        type: object
                      podAffinity:
                        description: >-
                          Describes pod affinity scheduling rules (e.g. co-locate this pod in the same
                          node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: >-
                              The scheduler will prefer to schedule pods to nodes that satisfy the affinity
                              expressions specified by this field, but it may choose a node that violates one or
                              more of the expressions. The node that is most preferred is the one with the
                              greatest sum of weights, i.e. for each node that meets all of the scheduling
                              requirements (resource request, requiredDuringScheduling affinity expressions, etc.),
                              compute a sum by iterating through the elements of this field and adding "weight"
                              to the sum if the node has pods which matches the corresponding podAffinityTerm;
                              the node(s) with the highest sum are the most preferred.
                            items:
                              description: >-
                                The weights of all of the matched WeightedPodAffinityTerm fields are added
                                per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: >-
                                        A label query over a set of resources, in this case pods. If it's null, this
                                        PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: >-
                                            matchExpressions is a list of label selector requirements. The requirements are
                                            ANDed.
                                          items:
                                            description: >-
                                              A label selector requirement is a selector that contains values, a key, and an
                                              operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: >-
                                                  operator represents a key's relationship to a set of values. Valid operators
                                                  are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: >-
                                                  values is an array of string values. If the operator is In or NotIn, the values
                                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                                  array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: >-
                                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                            "key", the operator is "In", and the values array contains only "value". The
                                            requirements are ANDed.
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    matchLabelKeys:
                                      description: >-
                                        MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup values from the incoming pod
                                        labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                        select the group of existing pods which pods will be taken into consideration for
                                        the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                        labels will be ignored. The default value is empty. The same key is forbidden to
                                        exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                        set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      description: >-
                                        MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup values from the incoming pod
                                        labels, those key-value labels are merged with `labelSelector` as `key notin
                                        (value)` to select the group of existing pods which pods will be taken into
                                        consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                        incoming pod labels will be ignored. The default value is empty. The same key is
                                        forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                        cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      description: >-
                                        A label query over the set of namespaces that the term applies to. The term is
                                        applied to the union of the namespaces selected by this field and the ones listed
                                        in the namespaces field. null selector and null or empty namespaces list means
                                        "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: >-
                                            matchExpressions is a list of label selector requirements. The requirements are
                                            ANDed.
                                          items:
                                            description: >-
                                              A label selector requirement is a selector that contains values, a key, and an
                                              operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: >-
                                                  operator represents a key's relationship to a set of values. Valid operators
                                                  are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: >-
                                                  values is an array of string values. If the operator is In or NotIn, the values
                                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                                  array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: >-
                                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                            "key", the operator is "In", and the values array contains only "value". The
                                            requirements are ANDed.
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    namespaces:
                                      description: >-
                                        namespaces specifies a static list of namespace names that the term applies to.
                                        The term is applied to the union of the namespaces listed in this field and the
                                        ones selected by namespaceSelector. null or empty namespaces list and null
                                        namespaceSelector means "this pod's namespace".
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      description: >-
                                        This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                        the pods matching the labelSelector in the specified namespaces, where
                                        co-located is defined as running on a node whose value of the label with key topologyKey
                                        matches that of any node on which any of the selected pods is running. Empty
                                        topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: >-
                                    weight associated with matching the corresponding podAffinityTerm, in the range
                                    1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: >-
                              If the affinity requirements specified by this field are not met at scheduling
                              time, the pod will not be scheduled onto the node. If the affinity requirements
                              specified by this field cease to be met at some point during pod execution (e.g.
                              due to a pod label update), the system may or may not try to eventually evict the
                              pod from its node. When there are multiple elements, the lists of nodes
                              corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                            items:
                              description: >-
                                Defines a set of pods (namely those matching the labelSelector relative to the
                                given namespace(s)) that this pod should be co-located (affinity) or not
                                co-located (anti-affinity) with, where co-located is defined as running on a node whose
                                value of the label with key <topologyKey> matches that of any node on which a pod
                                of the set of pods is running
                              properties:
                                labelSelector:
                                  description: >-
                                    A label query over a set of resources, in this case pods. If it's null, this
                                    PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      type: object
                                  type: object
                                  x-kubernetes-map-type: atomic
                                matchLabelKeys:
                                  description: >-
                                    MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                    select the group of existing pods which pods will be taken into consideration for
                                    the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                    labels will be ignored. The default value is empty. The same key is forbidden to
                                    exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                    set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: >-
                                    MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key notin
                                    (value)` to select the group of existing pods which pods will be taken into
                                    consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                    incoming pod labels will be ignored. The default value is empty. The same key is
                                    forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                    cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: >-
                                    A label query over the set of namespaces that the term applies to. The term is
                                    applied to the union of the namespaces selected by this field and the ones listed
                                    in the namespaces field. null selector and null or empty namespaces list means
                                    "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      type: object
                                  type: object
                                  x-kubernetes-map-type: atomic
                                namespaces:
                                  description: >-
                                    namespaces specifies a static list of namespace names that the term applies to.
                                    The term is applied to the union of the namespaces listed in this field and the
                                    ones selected by namespaceSelector. null or empty namespaces list and null
                                    namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: >-
                                    This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                    the pods matching the labelSelector in the specified namespaces, where
                                    co-located is defined as running on a node whose value of the label with key topologyKey
                                    matches that of any node on which any of the selected pods is running. Empty
                                    topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                      podAntiAffinity:
                        description: >-
                          Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in
                          the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: >-
                              The scheduler will prefer to schedule pods to nodes that satisfy the
                              anti-affinity expressions specified by this field, but it may choose a node that violates
                              one or more of the expressions. The node that is most preferred is the one with
                              the greatest sum of weights, i.e. for each node that meets all of the scheduling
                              requirements (resource request, requiredDuringScheduling anti-affinity expressions,
                              etc.), compute a sum by iterating through the elements of this field and adding
                              "weight" to the sum if the node has pods which matches the corresponding
                              podAffinityTerm; the node(s) with the highest sum are the most preferred.
                            items:
                              description: >-
                                The weights of all of the matched WeightedPodAffinityTerm fields are added
                                per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: >-
                                        A label query over a set of resources, in this case pods. If it's null, this
                                        PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: >-
                                            matchExpressions is a list of label selector requirements. The requirements are
                                            ANDed.
                                          items:
                                            description: >-
                                              A label selector requirement is a selector that contains values, a key, and an
                                              operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: >-
                                                  operator represents a key's relationship to a set of values. Valid operators
                                                  are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: >-
                                                  values is an array of string values. If the operator is In or NotIn, the values
                                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                                  array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: >-
                                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                            "key", the operator is "In", and the values array contains only "value". The
                                            requirements are ANDed.
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    matchLabelKeys:
                                      description: >-
                                        MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup values from the incoming pod
                                        labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                        select the group of existing pods which pods will be taken into consideration for
                                        the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                        labels will be ignored. The default value is empty. The same key is forbidden to
                                        exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                        set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      description: >-
                                        MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup values from the incoming pod
                                        labels, those key-value labels are merged with `labelSelector` as `key notin
                                        (value)` to select the group of existing pods which pods will be taken into
                                        consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                        incoming pod labels will be ignored. The default value is empty. The same key is
                                        forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                        cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      description: >-
                                        A label query over the set of namespaces that the term applies to. The term is
                                        applied to the union of the namespaces selected by this field and the ones listed
                                        in the namespaces field. null selector and null or empty namespaces list means
                                        "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: >-
                                            matchExpressions is a list of label selector requirements. The requirements are
                                            ANDed.
                                          items:
                                            description: >-
                                              A label selector requirement is a selector that contains values, a key, and an
                                              operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                type: string
                                              operator:
                                                description: >-
                                                  operator represents a key's relationship to a set of values. Valid operators
                                                  are In, NotIn, Exists and DoesNotExist.
                                                type: string
                                              values:
                                                description: >-
                                                  values is an array of string values. If the operator is In or NotIn, the values
                                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                                  array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: >-
                                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                            "key", the operator is "In", and the values array contains only "value". The
                                            requirements are ANDed.
                                          type: object
                                      type: object
                                      x-kubernetes-map-type: atomic
                                    namespaces:
                                      description: >-
                                        namespaces specifies a static list of namespace names that the term applies to.
                                        The term is applied to the union of the namespaces listed in this field and the
                                        ones selected by namespaceSelector. null or empty namespaces list and null
                                        namespaceSelector means "this pod's namespace".
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      description: >-
                                        This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                        the pods matching the labelSelector in the specified namespaces, where
                                        co-located is defined as running on a node whose value of the label with key topologyKey
                                        matches that of any node on which any of the selected pods is running. Empty
                                        topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: >-
                                    weight associated with matching the corresponding podAffinityTerm, in the range
                                    1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: >-
                              If the anti-affinity requirements specified by this field are not met at
                              scheduling time, the pod will not be scheduled onto the node. If the anti-affinity
                              requirements specified by this field cease to be met at some point during pod
                              execution (e.g. due to a pod label update), the system may or may not try to eventually
                              evict the pod from its node. When there are multiple elements, the lists of nodes
                              corresponding to each podAffinityTerm are intersected, i.e. all terms must be
                              satisfied.
                            items:
                              description: >-
                                Defines a set of pods (namely those matching the labelSelector relative to the
                                given namespace(s)) that this pod should be co-located (affinity) or not
                                co-located (anti-affinity) with, where co-located is defined as running on a node whose
                                value of the label with key <topologyKey> matches that of any node on which a pod
                                of the set of pods is running
                              properties:
                                labelSelector:
                                  description: >-
                                    A label query over a set of resources, in this case pods. If it's null, this
                                    PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      type: object
                                  type: object
                                  x-kubernetes-map-type: atomic
                                matchLabelKeys:
                                  description: >-
                                    MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                    select the group of existing pods which pods will be taken into consideration for
                                    the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                    labels will be ignored. The default value is empty. The same key is forbidden to
                                    exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                    set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: >-
                                    MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key notin
                                    (value)` to select the group of existing pods which pods will be taken into
                                    consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                    incoming pod labels will be ignored. The default value is empty. The same key is
                                    forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                    cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: >-
                                    A label query over the set of namespaces that the term applies to. The term is
                                    applied to the union of the namespaces selected by this field and the ones listed
                                    in the namespaces field. null selector and null or empty namespaces list means
                                    "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      type: object
                                  type: object
                                  x-kubernetes-map-type: atomic
                                namespaces:
                                  description: >-
                                    namespaces specifies a static list of namespace names that the term applies to.
                                    The term is applied to the union of the namespaces listed in this field and the
                                    ones selected by namespaceSelector. null or empty namespaces list and null
                                    namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: >-
                                    This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                    the pods matching the labelSelector in the specified namespaces, where
                                    co-located is defined as running on a node whose value of the label with key topologyKey
                                    matches that of any node on which any of the selected pods is running. Empty
                                    topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Labels that a node must have. Changing it can restart members.
                    type: object
                  tolerations:
                    description: Taints of nodes that the pods tolerate. Changing it can restart members.
                    items:
                      description: >-
                        The pod this Toleration is attached to tolerates any taint that matches the
                        triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: >-
                            Effect indicates the taint effect to match. Empty means match all taint
                            effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          type: string
                        key:
                          description: >-
                            Key is the taint key that the toleration applies to. Empty means match all
                            taint keys. If the key is empty, operator must be Exists; this combination means to
                            match all values and all keys.
                          type: string
                        operator:
                          description: >-
                            Operator represents a key's relationship to the value. Valid operators are
                            Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                            that a pod can tolerate all taints of a particular category.
                          type: string
                        tolerationSeconds:
                          description: >-
                            TolerationSeconds represents the period of time the toleration (which must be
                            of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                            default, it is not set, which means tolerate the taint forever (do not evict). Zero
                            and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: >-
                            Value is the taint value the toleration matches to. If the operator is Exists,
                            the value should be empty, otherwise just a regular string.
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: >-
                      How the pods spread over zones and nodes. With a constraint on
                      kubernetes.io/hostname, you don't lose two members with one node. Changing it can restart members.
                    items:
                      description: >-
                        TopologySpreadConstraint specifies how to spread matching pods among the given
                        topology.
                      properties:
                        labelSelector:
                          description: >-
                            LabelSelector is used to find matching pods. Pods that match this label
                            selector are counted to determine the number of pods in their corresponding topology
                            domain.
                          properties:
                            matchExpressions:
                              description: >-
                                matchExpressions is a list of label selector requirements. The requirements are
                                ANDed.
                              items:
                                description: >-
                                  A label selector requirement is a selector that contains values, a key, and an
                                  operator that relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector applies to.
                                    type: string
                                  operator:
                                    description: >-
                                      operator represents a key's relationship to a set of values. Valid operators
                                      are In, NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: >-
                                      values is an array of string values. If the operator is In or NotIn, the values
                                      array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                      array must be empty. This array is replaced during a strategic merge patch.
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: >-
                                matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                "key", the operator is "In", and the values array contains only "value". The
                                requirements are ANDed.
                              type: object
                          type: object
                          x-kubernetes-map-type: atomic
                        matchLabelKeys:
                          description: |-
                            MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                            This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                          items:
                            type: string
                          type: array
                        maxSkew:
                          description: "MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It's a required field. Default value is 1 and 0 is not allowed."
                          format: int32
                          type: integer
                        minDomains:
                          description: |-
                            MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                            For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                            If this value is nil, the behavior is equivalent to the Honor policy.
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                            If this value is nil, the behavior is equivalent to the Ignore policy.
                          type: string
                        topologyKey:
                          description: >-
                            TopologyKey is the key of node labels. Nodes that have a label with this key
                            and identical values are considered to be in the same topology. We consider each
                            <key, value> as a "bucket", and try to put balanced number of pods into each
                            bucket. We define a domain as a particular instance of a topology. Also, we define an
                            eligible domain as a domain whose nodes meet the requirements of
                            nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each
                            Node is a domain of that topology. And, if TopologyKey is
                            "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                          type: string
                        whenUnsatisfiable:
                          description: |-
                            WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                              but giving higher precedence to topologies that would help reduce the
                              skew.
                            A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    type: array
                type: object
              security:
                description: "TLS and authentication. Default: neither, so every client that reaches the port can read and write all data."
                nullable: true
                properties:
                  authentication:
                    description: >-
                      Enables etcd's authentication. {} generates the password of root, unless
                      spec.etcd.authSecretRef names one. Changing it can restart members or lock clients out.
                    nullable: true
                    properties:
                      passwordKey:
                        default: password
                        description: "Key of root's password in its Secret. Changing it can restart members or lock clients out. Default: \"password\"."
                        type: string
                      tokenLifetime:
                        description: "How long a login with a password lasts, from 1m to 365d. Default: 10m. Changing it can restart members."
                        type: string
                      users:
                        description: >-
                          Users for applications, up to 32. Each gets the Secret <name>-binding-<user>.
                          Removing an entry deletes its user. Changing it can lock clients out.
                        items:
                          properties:
                            name:
                              description: "Name of the user in etcd: an RFC 1123 label."
                              type: string
                            read:
                              description: Prefixes of the keys that it may read and watch.
                              items:
                                type: string
                              type: array
                            readWrite:
                              description: Prefixes of the keys that it may also write and delete.
                              items:
                                type: string
                              type: array
                          type: object
                        type: array
                    type: object
                  clientAutoTLS:
                    description: >-
                      Lets etcd create its own certificates for clients. They encrypt, and
                      authenticate no one. Changing it can restart members, lock clients out or lower the
                      protection.
                    type: boolean
                  peerAutoTLS:
                    description: >-
                      Lets etcd create its own certificates for peers. They encrypt, and authenticate
                      no one. Changing it can restart members, change the peers' CA or lower the
                      protection.
                    type: boolean
                  plainClients:
                    description: >-
                      Lets clients also connect without TLS, while they move from one scheme to the
                      other. Changing it can restart members, lock clients out or lower the protection.
                    type: boolean
                  tls:
                    description: >-
                      TLS for peers and clients, with certificates that the controller issues and
                      renews. {} means the defaults. peerUrlTls and clientUrlTls take precedence. Changing
                      it can restart members, lock clients out or lower the protection.
                    nullable: true
                    properties:
                      caLifetime:
                        default: 87600h
                        description: "How long a CA is valid: 30m or more. It is rotated after two thirds of that. Default: \"87600h\"."
                        type: string
                      caSecretName:
                        description: "Secret in which the controller keeps the CAs. An Etcd that joins another one names that one's. Default: <name>-ca. Changing it can restart members, lock clients out or change the peers' CA."
                        type: string
                      certificateLifetime:
                        default: 2160h
                        description: "How long a certificate is valid, such as 90d: 10m or more, and 1h or more with cert-manager. Default: \"2160h\"."
                        type: string
                      extraNames:
                        description: >-
                          More host names and IP addresses by which clients reach the members, such as
                          that of a load balancer. Changing it can lock clients out.
                        items:
                          type: string
                        type: array
                      issuerRef:
                        description: "Issuer of cert-manager for the certificates of the client port. Default: the controller's own CA. Changing it can restart members or lock clients out."
                        properties:
                          group:
                            default: cert-manager.io
                            description: "Its API group. Default: \"cert-manager.io\"."
                            type: string
                          kind:
                            default: Issuer
                            description: "Its kind, such as ClusterIssuer. Default: \"Issuer\"."
                            type: string
                          name:
                            description: Name of the issuer.
                            type: string
                        type: object
                      peerIssuerRef:
                        description: "Issuer of cert-manager for the certificates of peers. Each certificate of its CA can act as a member. Default: the controller's own CA. Changing it can restart members or change the peers' CA."
                        properties:
                          group:
                            default: cert-manager.io
                            description: "Its API group. Default: \"cert-manager.io\"."
                            type: string
                          kind:
                            default: Issuer
                            description: "Its kind, such as ClusterIssuer. Default: \"Issuer\"."
                            type: string
                          name:
                            description: Name of the issuer.
                            type: string
                        type: object
                    type: object
                type: object
              selector:
                description: Deprecated, has no effect.
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
                      description: >-
                        A label selector requirement is a selector that contains values, a key, and an
                        operator that relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies to.
                          type: string
                        operator:
                          description: >-
                            operator represents a key's relationship to a set of values. Valid operators
                            are In, NotIn, Exists and DoesNotExist.
                          type: string
                        values:
                          description: >-
                            values is an array of string values. If the operator is In or NotIn, the values
                            array must be non-empty. If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: >-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the
                      matchLabels map is equivalent to an element of matchExpressions, whose key field is
                      "key", the operator is "In", and the values array contains only "value". The
                      requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              serviceAccountName:
                description: "ServiceAccount of the pods, if the administrator allows it (--service-accounts). Default: one with the Etcd's name. Changing it can restart members."
                type: string
              sharedConfig:
                description: Settings that etcd and the backup process share.
                properties:
                  autoCompactionMode:
                    description: "\"periodic\" (the default) keeps old revisions for some time, \"revision\" keeps a number of them. Changing it can restart members."
                    type: string
                  autoCompactionRetention:
                    description: "How much to keep. In mode periodic, a duration or a number of hours such as \"1\". In mode revision, a number of revisions such as \"1000\". \"0\" switches compaction off. Default: \"30m\", or \"15m\" under etcd-druid since 0.39. Changing it can restart members."
                    type: string
                type: object
              storageCapacity:
                anyOf:
                - type: integer
                - type: string
                description: >-
                  Size of each member's volume, such as 32Gi. Choose three times the quota, so
                  that there is room for a restore. Without it, a new Etcd gets 24Gi (16Gi under
                  etcd-druid), and existing volumes keep their size. Changing it can delete PVCs or
                  have no effect on existing members.
                x-kubernetes-int-or-string: true
              storageClass:
                description: >-
                  Storage class of the members' volumes. The default is that of the Kubernetes
                  cluster. It can only change with replaceVolumes. Changing it can delete PVCs or
                  have no effect on existing members.
                type: string
              volumeClaimTemplate:
                description: >-
                  Name of the volume claim template. The default is the name of the Etcd. A PVC
                  is named <template>-<pod>. Immutable.
                type: string
              volumes:
                description: >-
                  More volumes of the pods, as in a pod's spec. The administrator allows their
                  types (--volume-types). Changing it can restart members.
                items:
                  properties:
                    name:
                      description: Name of the volume or the variable.
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-validations:
            - fieldPath: .memberNamePrefix
              message: breaks the rule [member-name-prefix-immutable]
              messageExpression: "'can\\'t change after the Etcd was created. Restore the stored value, or remove the field if it had none' + ' [member-name-prefix-immutable]'"
              reason: FieldValueForbidden
              rule: >-
                has(self.memberNamePrefix) == has(oldSelf.memberNamePrefix) &&
                (!has(self.memberNamePrefix) || self.memberNamePrefix == oldSelf.memberNamePrefix)
            - fieldPath: .storageClass
              message: breaks the rule [storage-class-immutable]
              messageExpression: "'can\\'t change after the Etcd was created. Restore the stored value, or remove the field if it had none. To move the members to new volumes, set replaceVolumes' + ' [storage-class-immutable]'"
              reason: FieldValueForbidden
              rule: >-
                has(self.replaceVolumes) && self.replaceVolumes || has(self.storageClass) ==
                has(oldSelf.storageClass) && (!has(self.storageClass) || self.storageClass ==
                oldSelf.storageClass)
            - fieldPath: .volumeClaimTemplate
              message: breaks the rule [volume-claim-template-immutable]
              messageExpression: "'can\\'t change after the Etcd was created. Restore the stored value, or remove the field if it had none' + ' [volume-claim-template-immutable]'"
              reason: FieldValueForbidden
              rule: >-
                has(self.volumeClaimTemplate) == has(oldSelf.volumeClaimTemplate) &&
                (!has(self.volumeClaimTemplate) || self.volumeClaimTemplate == oldSelf.volumeClaimTemplate)
          status:
            default:
              observedGeneration: -1
            description: The state of the cluster. Only the controller writes it.
            properties:
              authenticationRevision:
                description: >-
                  Identifies the cluster and the passwords for which authentication was last
                  enabled. It reveals no password.
                type: string
              autoscaling:
                description: The values that autoscaling has put in force, and why.
                properties:
                  computeChanges:
                    description: When CPU or memory was changed, the last four times.
                    items:
                      format: date-time
                      type: string
                    type: array
                  computeReason:
                    description: Why these were last changed.
                    type: string
                  cpu:
                    description: The request for CPU in force.
                    type: string
                  cpuBusyAt:
                    description: >-
                      When a member last used so much CPU that half the request would be too little,
                      to the hour.
                    format: date-time
                    type: string
                  loweredAt:
                    description: When one of them was last lowered.
                    format: date-time
                    type: string
                  memory:
                    description: The request for memory in force.
                    type: string
                  memoryBusyAt:
                    description: The same for memory.
                    format: date-time
                    type: string
                  quota:
                    description: The quota in force, if it is higher than the spec's.
                    type: string
                  storageCapacity:
                    description: The size of the volumes in force, if it is larger than the spec's.
                    type: string
                  storageReason:
                    description: Why the quota or the size of the volumes was last raised.
                    type: string
                type: object
              binding:
                description: >-
                  The Secret that applications connect with, as the Service Binding specification
                  expects it.
                properties:
                  name:
                    description: Name of the Secret.
                    type: string
                type: object
              bootstrapAttempt:
                description: Number of attempts to create the cluster.
                format: int32
                type: integer
              bootstrapVolumes:
                description: >-
                  UIDs of the PVCs for the last attempt to create the cluster. A permit is only
                  valid for these volumes.
                items:
                  type: string
                type: array
              bootstrapWithExistingCluster:
                description: Record of the completed join. Written once, and never changed.
                properties:
                  joinedAt:
                    description: When the join was complete.
                    format: date-time
                    type: string
                  members:
                    description: Members of the source at that time.
                    items:
                      properties:
                        name:
                          description: Name of the member, as "etcdctl member list" shows it. An RFC 1123 label.
                          type: string
                        peerUrls:
                          description: "All peer URLs of the member, as \"etcdctl member list\" shows them, such as \"https://10.0.0.1:2380\": 1 to 5. With https if peers use TLS, otherwise with http."
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - name
                      - peerUrls
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                required:
                - joinedAt
                - members
                type: object
              clusterVersion:
                description: >-
                  The oldest minor version of etcd that a voter runs, such as 3.6. Each member
                  must run this minor or the next.
                maxLength: 16
                type: string
              conditions:
                description: "What is true for the cluster, with one entry for each type: Ready, Writable, AllMembersReady, AllMembersUpdated, BootstrappedWithExistingCluster and others."
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    lastUpdateTime:
                      description: When the controller last wrote the condition.
                      format: date-time
                      type: string
                    message:
                      description: Reason as a sentence, for people.
                      type: string
                    reason:
                      description: Reason as one word, for programs.
                      type: string
                    status:
                      description: True, False or Unknown.
                      type: string
                    type:
                      description: What the condition is about.
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  - lastUpdateTime
                  type: object
                type: array
              currentReplicas:
                description: Number of members with the present settings.
                format: int32
                type: integer
              dataOrigin:
                description: >-
                  Which data the cluster has begun with. Absent if that is unknown, as for a
                  cluster that was already in the volumes.
                properties:
                  clusterID:
                    description: Id of the cluster that has begun with this data.
                    type: string
                  fromClusterID:
                    description: Id of the cluster that the data comes from. Backups of etcd-druid name none.
                    type: string
                  message:
                    description: The origin as a sentence, for people.
                    type: string
                  revision:
                    description: The revision that the data had in that cluster.
                    format: int64
                    type: integer
                  since:
                    description: When the cluster was started, joined or restored.
                    format: date-time
                    type: string
                  time:
                    description: >-
                      The time of the backup's state. For an imported snapshot, the file's date.
                      After a recovery or a revert, when that cluster was replaced. In both cases, the last
                      write may be older.
                    format: date-time
                    type: string
                  timeline:
                    description: The timeline of the backup.
                    format: int64
                    type: integer
                  type:
                    description: >-
                      Empty, Joined, Restored (from a backup), Recovered (from a member's volume) or
                      Reverted.
                    type: string
                type: object
              etcd:
                description: The StatefulSet with the members.
                properties:
                  apiVersion:
                    description: API version.
                    type: string
                  kind:
                    description: Kind of the object.
                    type: string
                  name:
                    description: Name of the object.
                    type: string
                required:
                - kind
                - name
                type: object
              formerClusters:
                description: >-
                  The clusters that the present one has succeeded, by a restore or a recovery.
                  The last one is the newest.
                items:
                  properties:
                    discarded:
                      description: Whether its data was discarded. Otherwise it is still in the members' volumes.
                      type: boolean
                    endedAt:
                      description: When another cluster succeeded it.
                      format: date-time
                      type: string
                    id:
                      description: Id of the cluster.
                      type: string
                    members:
                      description: How many members it had.
                      format: int32
                      type: integer
                  type: object
                type: array
              health:
                description: "How the cluster is: Ready, Critical (it has a quorum, but lacks a member, or has authentication that the spec lacks), NotReady (it has no quorum, or rejects writes), Provisioning, Halted (hibernated) or Unknown."
                type: string
              join:
                description: Progress of the join, such as 2/3 joined.
                type: string
              labelSelector:
                description: "Deprecated: use selector."
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
                      description: >-
                        A label selector requirement is a selector that contains values, a key, and an
                        operator that relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies to.
                          type: string
                        operator:
                          description: >-
                            operator represents a key's relationship to a set of values. Valid operators
                            are In, NotIn, Exists and DoesNotExist.
                          type: string
                        values:
                          description: >-
                            values is an array of string values. If the operator is In or NotIn, the values
                            array must be non-empty. If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: >-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the
                      matchLabels map is equivalent to an element of matchExpressions, whose key field is
                      "key", the operator is "In", and the values array contains only "value". The
                      requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              lastErrors:
                description: The last errors of the controller. Empty once they are fixed.
                items:
                  properties:
                    code:
                      description: Error code, for programs.
                      type: string
                    description:
                      description: The error, for people.
                      type: string
                    observedAt:
                      description: When it happened.
                      format: date-time
                      type: string
                  required:
                  - code
                  - description
                  - observedAt
                  type: object
                type: array
              lastOperation:
                description: The last operation of the controller.
                properties:
                  description:
                    description: What the controller does, for people.
                    type: string
                  lastUpdateTime:
                    description: When the controller wrote this.
                    format: date-time
                    type: string
                  runID:
                    description: Id of this run. The controller's log contains it too.
                    type: string
                  state:
                    description: Processing, Succeeded, Error or Requeue.
                    type: string
                  type:
                    description: Create, Reconcile or Delete.
                    type: string
                required:
                - type
                - state
                - description
                - runID
                - lastUpdateTime
                type: object
              members:
                description: Known members of this Etcd.
                items:
                  properties:
                    id:
                      description: Id of the member in the cluster, in hexadecimal.
                      type: string
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    name:
                      description: Name of the member.
                      type: string
                    reason:
                      description: Reason for the status as one word.
                      type: string
                    role:
                      description: Leader, Member (a voter) or Learner.
                      type: string
                    status:
                      description: Ready, NotReady or Unknown.
                      type: string
                  required:
                  - name
                  - status
                  - reason
                  - lastTransitionTime
                  type: object
                type: array
              observedGeneration:
                description: Generation of the spec that the controller has applied.
                format: int64
                type: integer
              operations:
                description: The operations that are queued or running, and the last ones that have ended.
                items:
                  properties:
                    claimUID:
                      description: UID of the PVC that the operation deletes once its member is out of the cluster.
                      type: string
                    clusterID:
                      description: Id of the cluster that it prepares, which succeeds the present one.
                      type: string
                    code:
                      description: Why it hasn't succeeded, for programs.
                      type: string
                    deadline:
                      description: When it fails, unless it makes progress.
                      format: date-time
                      type: string
                    endedAt:
                      description: When it ended.
                      format: date-time
                      type: string
                    id:
                      description: "Identifies the operation: the UID of its EtcdOpsTask, or its occasion."
                      type: string
                    member:
                      description: The member that this stage is about.
                      type: string
                    memberID:
                      description: Id of the member that it removes from the cluster.
                      type: string
                    message:
                      description: What it does or waits for, or its result.
                      type: string
                    parameters:
                      description: Its parameters, as JSON.
                      type: string
                    replicas:
                      description: How many members run for that.
                      format: int32
                      type: integer
                    requestedAt:
                      description: When it was requested.
                      format: date-time
                      type: string
                    results:
                      description: What the members have done.
                      items:
                        properties:
                          failed:
                            description: Whether it failed.
                            type: boolean
                          lastIndex:
                            description: "In the stage Inspect: the index of the last entry in the member's WAL."
                            format: int64
                            type: integer
                          lastTerm:
                            description: "In the stage Inspect: the raft term of the last entry in the member's WAL."
                            format: int64
                            type: integer
                          member:
                            description: The member.
                            type: string
                          message:
                            description: What it has done, or why it failed.
                            type: string
                          stage:
                            description: The stage.
                            type: string
                        type: object
                      type: array
                    source:
                      description: "What has requested it: Task, Annotation, Schedule, Alarm or Spec."
                      type: string
                    stage:
                      description: The stage that it has reached.
                      type: string
                    startedAt:
                      description: When it began.
                      format: date-time
                      type: string
                    state:
                      description: Pending, InProgress, Succeeded, Failed, Rejected or Cancelled.
                      type: string
                    task:
                      description: Name of its EtcdOpsTask.
                      type: string
                    timeoutSeconds:
                      description: How long it may wait without progress.
                      format: int32
                      type: integer
                    type:
                      description: What is done, as in spec.config of an EtcdOpsTask.
                      type: string
                  type: object
                type: array
              otherVoters:
                description: "Names of the voters in the cluster that don't belong to this Etcd: members of the source, and of other Etcds that have joined."
                items:
                  type: string
                type: array
              passwordsChangedAt:
                description: When the passwords last changed.
                format: date-time
                type: string
              peerUrlTLSEnabled:
                description: Whether the members use TLS for each other.
                type: boolean
              phase:
                description: "What the controller is doing with the Etcd: Bootstrapping, Joining, Running, Scaling, Updating, Maintaining, Restoring, Hibernating, Hibernated or Deleting. For a cluster of etcd-druid: Unmanaged, TakingOver or HandingBack."
                type: string
              ready:
                description: Whether the cluster has a quorum, and all members are as the spec wants them.
                type: boolean
              readyReplicas:
                description: Number of members that are ready.
                format: int32
                type: integer
              recommendations:
                description: What should be done before it does harm.
                items:
                  properties:
                    action:
                      description: What to do.
                      type: string
                    command:
                      description: The command that does it.
                      type: string
                    evidence:
                      description: What shows the need.
                      type: string
                    type:
                      description: What it is about, in one word.
                      type: string
                  type: object
                type: array
              replicas:
                description: Number of members that the StatefulSet should have.
                format: int32
                type: integer
              restoreRequested:
                description: >-
                  Whether the annotation etcd-warden.dev/restore has been set while the Etcd
                  waits for its cluster. It stays true if the annotation is removed before the restore
                  ends.
                type: boolean
              selector:
                description: Labels of the pods, for /scale.
                type: string
              upgrade:
                description: >-
                  How far the members are with the restart after an upgrade of etcd-warden.
                  Absent if none is due.
                properties:
                  generation:
                    description: Generation of the spec when it began to wait. A change of the spec doesn't wait.
                    format: int64
                    type: integer
                  message:
                    description: What it waits for.
                    type: string
                  revision:
                    description: Identifies the pod template that it waits with.
                    type: string
                  state:
                    description: Waiting, Running, or Stalled if a member hasn't returned.
                    type: string
                type: object
            type: object
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.etcd.bootstrapWithExistingCluster
          message: breaks the rule [bootstrap-create-only]
          messageExpression: "'an existing cluster can be named only when the Etcd is created. Remove the field, or create another Etcd with it' + ' [bootstrap-create-only]'"
          reason: FieldValueForbidden
          rule: >-
            (has(oldSelf.spec) && has(oldSelf.spec.etcd) &&
            has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || !(has(self.spec) && has(self.spec.etcd) &&
            has(self.spec.etcd.bootstrapWithExistingCluster))
        - fieldPath: .spec.etcd.bootstrapWithExistingCluster
          message: breaks the rule [bootstrap-no-removal]
          messageExpression: "'can\\'t be removed or emptied during the join (until the condition BootstrappedWithExistingCluster is True): members may already be learners of the existing cluster. Put the field back, or delete the Etcd' + ' [bootstrap-no-removal]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || (has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster)) && (((has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.members)) && size(self.spec.etcd.bootstrapWithExistingCluster.members) > 0 || (has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints)) && size(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints) > 0) || !((has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster.members)) && size(oldSelf.spec.etcd.bootstrapWithExistingCluster.members) > 0 || (has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster.clientEndpoints)) && size(oldSelf.spec.etcd.bootstrapWithExistingCluster.clientEndpoints) > 0))"
        - fieldPath: .spec.etcd.bootstrapWithExistingCluster.members
          message: breaks the rule [bootstrap-frozen]
          messageExpression: "'members can\\'t be changed during the join (until the condition BootstrappedWithExistingCluster is True). Restore the stored value, and edit it after the join, or delete the Etcd and create it again' + ' [bootstrap-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !((has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.members)) && size(self.spec.etcd.bootstrapWithExistingCluster.members) > 0 || (has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints)) && size(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints) > 0) || (has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.members)) == (has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster.members)) && (!(has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.members)) || oldSelf.spec.etcd.bootstrapWithExistingCluster.members.map(m, (has(m.name) ? m.name : '')) == self.spec.etcd.bootstrapWithExistingCluster.members.map(m, (has(m.name) ? m.name : '')) && (self.spec.etcd.bootstrapWithExistingCluster.members == oldSelf.spec.etcd.bootstrapWithExistingCluster.members || self.spec.etcd.bootstrapWithExistingCluster.members.all(m, oldSelf.spec.etcd.bootstrapWithExistingCluster.members.exists(o, (has(o.name) ? o.name : '') == (has(m.name) ? m.name : '') && has(o.peerUrls) == has(m.peerUrls) && (!has(m.peerUrls) || (size(o.peerUrls) == size(m.peerUrls) && o.peerUrls.all(u, u in m.peerUrls || [u.lowerAscii().replace('.:', ':')].all(p, m.peerUrls.exists(v, v.lowerAscii().replace('.:', ':') == p)))))))))"
        - fieldPath: .spec.etcd.bootstrapWithExistingCluster.clientEndpoints
          message: breaks the rule [bootstrap-frozen]
          messageExpression: "'clientEndpoints can\\'t be changed during the join (until the condition BootstrappedWithExistingCluster is True). Restore the stored value, and edit it after the join, or delete the Etcd and create it again' + ' [bootstrap-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !((has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.members)) && size(self.spec.etcd.bootstrapWithExistingCluster.members) > 0 || (has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints)) && size(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints) > 0) || (has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints)) == (has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster.clientEndpoints)) && (!(has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.bootstrapWithExistingCluster) && has(self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints)) || (oldSelf.spec.etcd.bootstrapWithExistingCluster.clientEndpoints.all(u, u in self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints || [u.lowerAscii().replace('.:', ':')].all(p, self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints.exists(v, v.lowerAscii().replace('.:', ':') == p))) && self.spec.etcd.bootstrapWithExistingCluster.clientEndpoints.all(u, u in oldSelf.spec.etcd.bootstrapWithExistingCluster.clientEndpoints || [u.lowerAscii().replace('.:', ':')].all(p, oldSelf.spec.etcd.bootstrapWithExistingCluster.clientEndpoints.exists(v, v.lowerAscii().replace('.:', ':') == p)))))"
        - fieldPath: .spec.replicas
          message: breaks the rule [bootstrap-replicas-frozen]
          messageExpression: "'can\\'t change during the join (until the condition BootstrappedWithExistingCluster is True): each new member changes the quorum of the existing cluster. Write the stored number, and scale after the join. If the join needs the new value, delete the Etcd and create it again' + ' [bootstrap-replicas-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !(has(oldSelf.spec) && has(oldSelf.spec.replicas)) || oldSelf.spec.replicas == 0 || (has(self.spec) && has(self.spec.replicas)) && self.spec.replicas == oldSelf.spec.replicas"
        - fieldPath: .spec.etcd.serverPort
          message: breaks the rule [bootstrap-settings-frozen]
          messageExpression: "'the port can\\'t change during the join (until the condition BootstrappedWithExistingCluster is True): the existing cluster may already know members by these addresses. Restore the stored value, and change it after the join. If the join needs the new value, delete the Etcd and create it again' + ' [bootstrap-settings-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !(has(self.spec) && has(self.spec.etcd)) || ((has(self.spec.etcd.serverPort) ? self.spec.etcd.serverPort : 2380) == (has(oldSelf.spec.etcd.serverPort) ? oldSelf.spec.etcd.serverPort : 2380))"
        - fieldPath: .spec.etcd.clientPort
          message: breaks the rule [bootstrap-settings-frozen]
          messageExpression: "'the port can\\'t change during the join (until the condition BootstrappedWithExistingCluster is True): the existing cluster may already know members by these addresses. Restore the stored value, and change it after the join. If the join needs the new value, delete the Etcd and create it again' + ' [bootstrap-settings-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !(has(self.spec) && has(self.spec.etcd)) || ((has(self.spec.etcd.clientPort) ? self.spec.etcd.clientPort : 2379) == (has(oldSelf.spec.etcd.clientPort) ? oldSelf.spec.etcd.clientPort : 2379))"
        - fieldPath: .spec.etcd.peerUrlTls
          message: breaks the rule [bootstrap-settings-frozen]
          messageExpression: "'TLS can\\'t be switched on or off during the join (until the condition BootstrappedWithExistingCluster is True): the existing cluster may already know members by these addresses. Restore the stored value, and change it after the join. If the join needs the new value, delete the Etcd and create it again' + ' [bootstrap-settings-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !(has(self.spec) && has(self.spec.etcd)) || ((self.spec.?etcd.?peerUrlTls.hasValue() || self.spec.?security.?tls.hasValue() || self.spec.?security.?peerAutoTLS.orValue(false)) == (oldSelf.spec.?etcd.?peerUrlTls.hasValue() || oldSelf.spec.?security.?tls.hasValue() || oldSelf.spec.?security.?peerAutoTLS.orValue(false)))"
        - fieldPath: .spec.etcd.clientUrlTls
          message: breaks the rule [bootstrap-settings-frozen]
          messageExpression: "'TLS can\\'t be switched on or off during the join (until the condition BootstrappedWithExistingCluster is True): the existing cluster may already know members by these addresses. Restore the stored value, and change it after the join. If the join needs the new value, delete the Etcd and create it again' + ' [bootstrap-settings-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !(has(self.spec) && has(self.spec.etcd)) || ((self.spec.?etcd.?clientUrlTls.hasValue() || self.spec.?security.?tls.hasValue() || self.spec.?security.?clientAutoTLS.orValue(false)) == (oldSelf.spec.?etcd.?clientUrlTls.hasValue() || oldSelf.spec.?security.?tls.hasValue() || oldSelf.spec.?security.?clientAutoTLS.orValue(false)))"
        - fieldPath: .spec.etcd.additionalAdvertisePeerURLs
          message: breaks the rule [bootstrap-settings-frozen]
          messageExpression: "'the URLs can\\'t change during the join (until the condition BootstrappedWithExistingCluster is True): the existing cluster may already know members by these addresses. Restore the stored value, and change it after the join. If the join needs the new value, delete the Etcd and create it again' + ' [bootstrap-settings-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !(has(self.spec) && has(self.spec.etcd)) || (((has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.additionalAdvertisePeerURLs)) ? self.spec.etcd.additionalAdvertisePeerURLs.filter(m, has(m.memberName)).size() : 0) == ((has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.additionalAdvertisePeerURLs)) ? oldSelf.spec.etcd.additionalAdvertisePeerURLs.filter(m, has(m.memberName)).size() : 0) && (!(has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.additionalAdvertisePeerURLs)) || !(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.additionalAdvertisePeerURLs)) || self.spec.etcd.additionalAdvertisePeerURLs.all(m, !has(m.memberName) || oldSelf.spec.etcd.additionalAdvertisePeerURLs.exists(o, has(o.memberName) && o.memberName == m.memberName && has(o.urls) == has(m.urls) && (!has(m.urls) || (size(o.urls) == size(m.urls) && o.urls.all(u, u in m.urls || [u.lowerAscii().replace('.:', ':')].all(p, m.urls.exists(v, v.lowerAscii().replace('.:', ':') == p)))))))))"
        - fieldPath: .spec.etcd.additionalAdvertisedURLs.peerURLs
          message: breaks the rule [bootstrap-settings-frozen]
          messageExpression: "'the URLs can\\'t change during the join (until the condition BootstrappedWithExistingCluster is True): the existing cluster may already know members by these addresses. Restore the stored value, and change it after the join. If the join needs the new value, delete the Etcd and create it again' + ' [bootstrap-settings-frozen]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')) || !(has(self.spec) && has(self.spec.etcd)) || ((has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.additionalAdvertisedURLs) && has(self.spec.etcd.additionalAdvertisedURLs.peerURLs)) == (has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.additionalAdvertisedURLs) && has(oldSelf.spec.etcd.additionalAdvertisedURLs.peerURLs)) && (!(has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.additionalAdvertisedURLs) && has(self.spec.etcd.additionalAdvertisedURLs.peerURLs)) || self.spec.etcd.additionalAdvertisedURLs.peerURLs == oldSelf.spec.etcd.additionalAdvertisedURLs.peerURLs))"
        - fieldPath: .spec.replicas
          message: breaks the rule [replicas-no-shrink]
          messageExpression: "'can\\'t shrink: no controller here removes members from a cluster, so the stopped ones would still count as voters, and the cluster could lose its quorum. Write the stored number or more, or 0 to hibernate the cluster' + ' [replicas-no-shrink]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.replicas)) || (has(self.spec) && has(self.spec.replicas)) && (self.spec.replicas <= 0 || self.spec.replicas >= oldSelf.spec.replicas || (has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, has(c.type) && c.type == 'ScaleOperationComplete')) || oldSelf.spec.replicas != 0 && !(!(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.bootstrapWithExistingCluster)) || ((has(oldSelf.status) && has(oldSelf.status.conditions)) && oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && oldSelf.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True')))"
        - fieldPath: .spec.replicas
          message: breaks the rule [replicas-no-shrink]
          messageExpression: "'can\\'t wake with fewer members than are known (status.members): they may have no quorum. Write their number' + ' [replicas-no-shrink]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.spec) && has(oldSelf.spec.replicas)) || oldSelf.spec.replicas != 0 || !(has(self.spec) && has(self.spec.replicas)) || self.spec.replicas <= 0 || !(has(oldSelf.status) && has(oldSelf.status.members)) || self.spec.replicas >= size(oldSelf.status.members)"
        - fieldPath: .spec.etcd.image
          message: breaks the rule [image-minor-jump]
          messageExpression: "'etcd\\'s minor version can stay or rise by one: an older one can\\'t read the data, and skipping one destroys the cluster. Write an image with the stored minor version or the next. To go back by one from 3.6 or newer, set allowDowngrade' + ' [image-minor-jump]'"
          reason: FieldValueForbidden
          rule: "!(has(self.spec) && has(self.spec.etcd) && has(self.spec.etcd.image)) || !(has(oldSelf.spec) && has(oldSelf.spec.etcd) && has(oldSelf.spec.etcd.image)) || self.spec.etcd.image == oldSelf.spec.etcd.image || !self.spec.etcd.image.matches(':v?3\\\\.(0|[1-9][0-9]{0,3})(\\\\.(0|[1-9][0-9]*))*([-+_][^:/@]*)?(@[^@]*)?$') || !oldSelf.spec.etcd.image.matches(':v?3\\\\.(0|[1-9][0-9]{0,3})(\\\\.(0|[1-9][0-9]*))*([-+_][^:/@]*)?(@[^@]*)?$') || (int(self.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) - int(oldSelf.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2))) in (has(self.spec.etcd.allowDowngrade) && self.spec.etcd.allowDowngrade && int(oldSelf.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) >= 6 ? [-1, 0, 1] : [0, 1]) || (has(oldSelf.status) && has(oldSelf.status.clusterVersion)) && oldSelf.status.clusterVersion.matches('^3\\\\.[0-9]{1,4}$') && (int(self.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) - int(oldSelf.status.clusterVersion.substring(2))) in [0, 1] && int(self.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) < int(oldSelf.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) && (!(has(oldSelf.status) && has(oldSelf.status.members)) || size(oldSelf.status.members) == 0 || int(oldSelf.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) >= 6 && int(self.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) == int(oldSelf.spec.etcd.image.find(':v?3\\\\.[0-9]{1,4}[^/:@]*(@[^@]*)?$').find('3\\\\.[0-9]{1,4}').substring(2)) - 1)"
        - fieldPath: .status.bootstrapWithExistingCluster
          message: breaks the rule [status-snapshot-write-once]
          messageExpression: "'can\\'t be changed or removed: it records which cluster was joined, and deletion and hibernation depend on it. Restore the stored value' + ' [status-snapshot-write-once]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.status) && has(oldSelf.status.bootstrapWithExistingCluster)) || (has(self.status) && has(self.status.bootstrapWithExistingCluster)) && self.status.bootstrapWithExistingCluster == oldSelf.status.bootstrapWithExistingCluster"
        - fieldPath: .status.conditions
          message: breaks the rule [status-bootstrap-sticky]
          messageExpression: "'BootstrappedWithExistingCluster can\\'t be removed and must stay True while status.bootstrapWithExistingCluster is set: the members have joined. Keep the condition, and say what is wrong in another one' + ' [status-bootstrap-sticky]'"
          reason: FieldValueForbidden
          rule: "!(has(oldSelf.status) && has(oldSelf.status.bootstrapWithExistingCluster)) || !(has(oldSelf.status) && has(oldSelf.status.conditions)) || !oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') || (has(self.status) && has(self.status.conditions)) && self.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster') && (oldSelf.status.conditions.exists(c, c.type == 'BootstrappedWithExistingCluster' && c.status != 'True') || self.status.conditions.all(c, c.type != 'BootstrappedWithExistingCluster' || c.status == 'True'))"
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
