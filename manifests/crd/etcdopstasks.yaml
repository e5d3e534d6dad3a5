# The request for an operation, and its history. The format extends etcd-druid's, so that its manifests work.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdopstasks.druid.gardener.cloud
spec:
  group: druid.gardener.cloud
  names:
    categories:
    - etcd-warden
    kind: EtcdOpsTask
    listKind: EtcdOpsTaskList
    plural: etcdopstasks
    shortNames:
    - eot
    singular: etcdopstask
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - jsonPath: .status.state
      name: State
      type: string
    - jsonPath: .spec.etcdName
      name: Etcd
      type: string
    - jsonPath: .status.type
      name: Type
      type: string
    - jsonPath: .status.stage
      name: Stage
      type: string
      priority: 1
    - jsonPath: .status.deadline
      name: Deadline
      type: string
      priority: 1
    - jsonPath: .status.lastOperation.description
      name: Message
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    schema:
      openAPIV3Schema:
        description: An operation on an Etcd, carried out once. To cancel it, delete the task.
        type: object
        required: [spec]
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: What to do, and about which Etcd. It can't change.
            type: object
            required: [config]
            x-kubernetes-validations:
            - message: "a task can't change: create another one"
              rule: self == oldSelf
            - message: "name the Etcd in spec.etcdName"
              rule: has(self.config.onDemandSnapshot) || self.?etcdName.orValue('') != ''
            properties:
              etcdName:
                description: Name of the Etcd, in the same namespace.
                type: string
              ttlSecondsAfterFinished:
                description: How long the finished task is kept. A restore or a revert is kept until it is deleted.
                type: integer
                format: int32
                minimum: 1
                default: 3600
              timeoutSeconds:
                description: "How long the operation may wait without progress before it fails. Default: 3600."
                type: integer
                format: int32
                minimum: 10
              config:
                description: What to do.
                type: object
                minProperties: 1
                maxProperties: 1
                properties:
                  restart:
                    description: Restarts the members one at a time, the leader last.
                    type: object
                  compact:
                    description: Drops the history of the keys.
                    type: object
                    properties:
                      revision:
                        description: "The oldest revision that stays. Default: the current one."
                        type: integer
                        format: int64
                        minimum: 1
                  defragment:
                    description: Defragments the database of one member at a time, the leader's last.
                    type: object
                  lead:
                    description: Transfers leadership.
                    type: object
                    required: [member]
                    properties:
                      member:
                        description: The member that is to lead, such as main-1.
                        type: string
                        minLength: 1
                        maxLength: 253
                  replaceMember:
                    description: Lets a member leave, and join again with a copy of the others' data.
                    type: object
                    required: [member]
                    properties:
                      member:
                        description: The member, such as main-1.
                        type: string
                        minLength: 1
                        maxLength: 253
                      newVolume:
                        description: Whether it joins only after you have deleted its PVC and its pod.
                        type: boolean
                      deleteVolume:
                        description: Whether the controller deletes its PVC and its pod, once it is out of the cluster.
                        type: boolean
                  restore:
                    description: Replaces the cluster by one that begins with its backup. The present data is set aside.
                    type: object
                    required: [moment]
                    properties:
                      moment:
                        description: '"latest", a date and time, "revision NUMBER of CLUSTER", or "before INDEX of CLUSTER".'
                        type: string
                        minLength: 1
                        maxLength: 100
                      member:
                        description: "The member that recovers the backup. Default: the one that the cluster needs least."
                        type: string
                        minLength: 1
                        maxLength: 253
                  recover:
                    description: Replaces a cluster without a quorum by one that begins with the data of a surviving member.
                    type: object
                    properties:
                      member:
                        description: "That member. Default: the one with the newest log."
                        type: string
                        minLength: 1
                        maxLength: 253
                      lost:
                        description: All names in the Etcd's status.otherVoters, if those voters are lost for good. The task fails if one of them answers.
                        type: array
                        maxItems: 64
                        items:
                          type: string
                          minLength: 1
                          maxLength: 253
                  revert:
                    description: Replaces the cluster by one that begins with the data of a former cluster.
                    type: object
                    required: [cluster]
                    properties:
                      cluster:
                        description: Its id, as in status.formerClusters of the Etcd.
                        type: string
                        pattern: ^[1-9a-f][0-9a-f]{0,15}$
                      member:
                        description: "The member whose copy is used. Default: the one with the newest log."
                        type: string
                        minLength: 1
                        maxLength: 253
                  discard:
                    description: Deletes the data of a former cluster, and the data that replaced members have set aside.
                    type: object
                    properties:
                      cluster:
                        description: "Its id, as in status.formerClusters of the Etcd. Default: no former cluster."
                        type: string
                        pattern: ^[1-9a-f][0-9a-f]{0,15}$
                  rotateCA:
                    description: Replaces the CAs that the controller has created, and all their certificates.
                    type: object
                    properties:
                      overlapSeconds:
                        description: "How long clients have to take their new certificate. Default: 600."
                        type: integer
                        format: int32
                        minimum: 0
                  syncAuthentication:
                    description: Gives the users the passwords in their Secrets again, after they were changed by hand.
                    type: object
                  replaceVolumes:
                    description: Tries again to move the members to the volumes that the Etcd's spec asks for.
                    type: object
                  rescueVolumes:
                    description: Moves the members whose PVCs are deleted to new volumes.
                    type: object
                  downgrade:
                    description: Tries again to go back to the minor of etcd that the Etcd's spec asks for.
                    type: object
                  onDemandSnapshot:
                    description: Takes a snapshot.
                    type: object
                    required: [type]
                    x-kubernetes-validations:
                    - message: "isFinal is about full snapshots: leave it out, or write type: full"
                      rule: self.type == 'full' || !self.?isFinal.orValue(false)
                    properties:
                      type:
                        description: '"full" saves the whole database, "delta" the changes that the store doesn''t contain yet.'
                        type: string
                        enum: [full, delta]
                      isFinal:
                        description: Whether the cluster is given up afterwards. etcd-warden takes the same snapshot.
                        type: boolean
                      timeoutSecondsFull:
                        description: How long a full snapshot may take.
                        type: integer
                        format: int32
                        minimum: 120
                        default: 900
                      timeoutSecondsDelta:
                        description: How long the upload of changes may take.
                        type: integer
                        format: int32
                        minimum: 10
                        default: 60
          status:
            description: How far it is.
            type: object
            properties:
              state:
                description: '"Rejected" is a task that can''t be carried out, and "Failed" one that was begun or has reached its deadline.'
                type: string
                enum: [Pending, InProgress, Succeeded, Failed, Rejected]
              type:
                description: What is done, as in spec.config.
                type: string
              stage:
                description: The stage that it has reached.
                type: string
              deadline:
                description: When it fails, unless it makes progress.
                type: string
                format: date-time
              startedAt:
                description: When it was begun.
                type: string
                format: date-time
              lastTransitionTime:
                description: When the state last changed.
                type: string
                format: date-time
              lastOperation:
                description: What was done last.
                type: object
                required: [description, lastUpdateTime, runID, state, type]
                properties:
                  description:
                    description: The result, or what it waits for.
                    type: string
                  lastUpdateTime:
                    type: string
                    format: date-time
                  runID:
                    description: UID of the task.
                    type: string
                  state:
                    type: string
                  type:
                    type: string
              lastErrors:
                description: Why it failed.
                type: array
                maxItems: 10
                items:
                  type: object
                  required: [code, description, observedAt]
                  properties:
                    code:
                      type: string
                    description:
                      type: string
                    observedAt:
                      type: string
                      format: date-time
