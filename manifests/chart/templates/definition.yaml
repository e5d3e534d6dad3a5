{{- $name := "etcds.druid.gardener.cloud" }}
{{- $present := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $name }}
{{- if not (or .Values.nextToDruid .Values.webhookOnly) }}
{{- if and $present (not (has "etcd-warden" ($present.spec.names.categories | default list))) }}
{{- fail (printf "this cluster has the resource definition %s of etcd-druid, and two operators would undo each other's work: add --set nextToDruid=true. To replace etcd-druid, stop it and run kubectl apply -k manifests/crd first: see docs/takeover.md" $name) }}
{{- end }}
{{- /* Argo CD has no lookup, but passes the cluster's kinds. Only etcd-druid installs this one. */}}
{{- if and (not $present) (.Capabilities.APIVersions.Has "druid.gardener.cloud/v1alpha1/EtcdCopyBackupsTask") }}
{{- fail "this cluster has etcd-druid's CRD etcdcopybackupstasks.druid.gardener.cloud, and two operators would undo each other's work: add --set nextToDruid=true. If etcd-druid is gone, delete that CRD" }}
{{- end }}
{{- $definitions := .Files.Get "combined/crd.yaml" | required "the chart has no combined/crd.yaml: package it with manifests/release" }}
{{- range splitList "\n---\n" $definitions }}
{{- $definition := fromYaml . }}
{{- /* Deleting it deletes every Etcd, so `helm uninstall` leaves it. */}}
{{- $_ := set $definition.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
