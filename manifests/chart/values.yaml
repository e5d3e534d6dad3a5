# Does etcd-druid run your etcd clusters? Then set this to true: etcd-warden only checks manifests.
# Otherwise etcd-warden also runs the clusters, and the chart installs the CRD.
nextToDruid: false

# Installs the admission server alone, without the policies that protect PVCs, Secrets and the CRD. Implies nextToDruid.
webhookOnly: false

# etcd-warden's own image.
image: etcd-warden:0.8.0
# Pull Secrets. The members' pods use them too, so create Secrets with these names in each namespace that has Etcds.
imagePullSecrets: []

# Sets no user id and no group id in any pod, so that OpenShift can assign them.
openshift: false

# amd64 or arm64, if the image has only one architecture. Servers, controllers and members then run only on such nodes.
architecture: ""

# The image of Etcds without spec.etcd.image, with etcd 3.5.20 or a later 3.5, 3.6 or 3.7. If you change it, the Etcds that run
# the new image's minor version restart their members, one at a time. The others keep their image. Not with nextToDruid.
etcdImage: gcr.io/etcd-development/etcd:v3.6.18

# Limits the controller and its permissions to these namespaces. Default: all. The Etcds of a namespace that you take off the
# list keep running, but get no changes, repairs or renewed certificates. Not with nextToDruid.
namespaces: []

# Turns rejections into warnings, and allows changes while no server answers. For the first days next to etcd-druid. With the
# controller, it also admits Etcds without TLS, and the deletion of a hibernated Etcd's PVCs.
warnOnly: false

# Levels of rules: entries [NAMESPACE/[NAME/]]ID=LEVEL[@YYYY-MM-DD], with reject, warn or off. A list, or a string that
# separates them by commas, spaces or line breaks, as from `--set-file ruleLevels=rule-levels.txt`. `#` begins a comment.
ruleLevels: ""

# Keeps the recent audit records in ConfigMaps of this namespace, up to 4 MiB, for `etcd-warden audit list --from-cluster`.
auditInCluster: true

# Leaves an Event in the namespace of each rejected request. The server may then create Events in all namespaces.
rejectionEvents: false

# Lets cert-manager issue the server's certificate. Otherwise the server does it itself. On a running installation, set it to
# `prepare` first: cert-manager then issues the certificate, and the servers don't use it yet.
certManager: false

# Runs the servers in their nodes' network, for an API server that can't reach pods. Each server needs a node of its own.
hostNetwork: false

# Monitors, alerts and Grafana dashboards for the Prometheus operator.
monitoring: false

# Address of your copy of the documentation, such as https://docs.example/etcd-warden. Rejections and alerts then link to it.
docsUrl: ""

# Restricts who can reach the pods, and what they can reach.
networkPolicy: false

# Both webhook configurations.
webhooks:
  # Label selectors. The server doesn't see the Etcds that they exclude, so a user who may set the label can bypass it.
  namespaceSelector: {}
  # Prefer namespaceSelector. If this selector requires a label, `kubectl scale` isn't checked, since its request has no labels.
  objectSelector: {}
  # The CA of your own certificate, in PEM. Only with `certificates: files` in server.flags, and without certManager.
  caBundle: ""

# The admission server.
server:
  replicas: 2
  # Flags of `etcd-warden serve` without their dashes, for example `allowed-images: [registry.example/etcd/]`.
  flags: {}
  # More environment variables, each with `name`, and `value` or `valueFrom`. Flags can refer to them as $(NAME).
  env: []
  # Your values are merged with these, and null removes an entry. There is no CPU limit, since a throttled server would miss
  # the API server's deadline.
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}
  # More volumes and their mounts, for the files that flags name. The root file system is read-only.
  volumes: []
  volumeMounts: []
  podAnnotations: {}
  podLabels: {}
  serviceAccount:
    annotations: {}
  # Other fields of the pod's spec, for example nodeSelector or tolerations. null removes a field.
  pod: {}

# The controller, which runs the clusters. Its values work like the server's. Not with nextToDruid.
controller:
  replicas: 2
  # Flags of `etcd-warden controller`. The server also gets volume-types, service-accounts and local-stores.
  flags: {}
  env: []
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}
  volumes: []
  volumeMounts: []
  podAnnotations: {}
  podLabels: {}
  serviceAccount:
    annotations: {}
  pod: {}

# Don't set or copy this. The chart uses it to detect `--reuse-values`, which would keep the defaults of an earlier chart.
defaultsChecksum: ""
