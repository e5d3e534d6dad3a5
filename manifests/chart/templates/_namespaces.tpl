{{/* Limits the controller to namespaces. Each template takes the context that "etcd-warden.objects" creates. */}}

{{/* Validates the value, adds it as the list `namespaces`, and gives both processes the flag. */}}
{{- define "etcd-warden.readNamespaces" -}}
{{- $given := .root.Values.namespaces | default list -}}
{{- $items := kindIs "string" $given | ternary (list $given) $given -}}
{{- $names := list -}}
{{- range $items }}{{ $names = concat $names (regexFindAll `[^,\s]+` (include "etcd-warden.text" .) -1) }}{{ end -}}
{{- $names = $names | uniq | sortAlpha -}}
{{- if and $given (not $names) }}{{ fail "namespaces has only blank items: name a namespace, or write null for all" }}{{ end -}}
{{- range $names -}}
  {{- if not (regexMatch `^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$` .) -}}
    {{- fail (printf "namespaces has %q, which is no name of a namespace: list each name, or write null for all" .) -}}
  {{- end -}}
{{- end -}}
{{- range $process := list .server .controller -}}
  {{- with get $process.settings "namespaces" -}}
    {{- fail (printf "%s wouldn't limit the controller's permissions: use the value namespaces instead" .source) -}}
  {{- end -}}
  {{- with $names }}{{ $_ := set $process.settings "namespaces" (dict "source" "namespaces" "value" (join "," .)) }}{{ end -}}
{{- end -}}
{{- $_ := set . "namespaces" $names -}}
{{- end -}}

{{/* Moves the controller's binding into each namespace. Adds `missingNamespaces`, in which Helm would fail to create one. */}}
{{- define "etcd-warden.bindNamespaces" -}}
{{- $everywhere := dict -}}
{{- range .objects -}}
  {{- if and (eq .kind "ClusterRoleBinding") (eq .metadata.name "etcd-warden-loop") }}{{ $everywhere = . }}{{ end -}}
{{- end -}}
{{- $canLookUp := lookup "v1" "Namespace" "" "kube-system" -}}
{{- $missing := list -}}
{{- range $name := .namespaces -}}
  {{- $isActive := eq (dig "status" "phase" "" (lookup "v1" "Namespace" "" $name)) "Active" -}}
  {{- /* A terminating namespace needs its binding until its Etcds are gone. */ -}}
  {{- $isBound := lookup "rbac.authorization.k8s.io/v1" "RoleBinding" $name "etcd-warden-controller" -}}
  {{- if or (not $canLookUp) $isActive $isBound (eq $name $.root.Release.Namespace) -}}
    {{- $binding := set (deepCopy $everywhere) "kind" "RoleBinding" -}}
    {{- $_ := set $binding.metadata "name" "etcd-warden-controller" -}}
    {{- $_ := set $binding.metadata "namespace" $name -}}
    {{- $_ := set $ "objects" (append $.objects $binding) -}}
  {{- else -}}
    {{- $missing = append $missing $name -}}
  {{- end -}}
{{- end -}}
{{- /* Argo CD without pruning would leave a binding in place that the chart no longer has. */ -}}
{{- $_ := set $everywhere "subjects" list -}}
{{- $_ := set . "missingNamespaces" $missing -}}
{{- end -}}

{{/* Prints the Etcds outside the list, one to a line. */}}
{{- define "etcd-warden.unmanagedEtcds" -}}
{{- if .root.Capabilities.APIVersions.Has "druid.gardener.cloud/v1alpha1/Etcd" -}}
  {{- range (lookup "druid.gardener.cloud/v1alpha1" "Etcd" "" "").items -}}
    {{- if not (has .metadata.namespace $.namespaces) }}{{ printf "\n  %s/%s" .metadata.namespace .metadata.name }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
