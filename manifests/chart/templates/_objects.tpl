{{/*
The objects come from the manifests as `kubectl kustomize` combines them. These templates change what values say, and nothing else.
*/}}

{{/* One of the combined manifests, in the release's namespace. */}}
{{- define "etcd-warden.manifests" -}}
{{- $text := .root.Files.Get (printf "combined/%s.yaml" .name) | required (printf "the chart has no combined/%s.yaml: package it with manifests/release" .name) -}}
{{- $namespace := .root.Release.Namespace -}}
{{- $text = regexReplaceAll "(?m)(namespace: |system:serviceaccount:)etcd-warden($|:)" $text (printf "${1}%s${2}" $namespace) -}}
{{- $text = $text | replace "etcd-warden.etcd-warden.svc" (printf "etcd-warden.%s.svc" $namespace) -}}
{{- $text | replace "inject-ca-from: etcd-warden/" (printf "inject-ca-from: %s/" $namespace) -}}
{{- end -}}

{{/* Writes what `settings` says into a Deployment: replicas, flags as variables, fields of the pod. */}}
{{- define "etcd-warden.deployment" -}}
{{- $deployment := .object -}}
{{- $pod := $deployment.spec.template.spec -}}
{{- $container := first $pod.containers -}}
{{- $variables := .variables -}}
{{- range $flag, $value := .settings.flags -}}
{{- $_ := set $variables (printf "ETCD_WARDEN_%s" ($flag | upper | replace "-" "_")) (toString $value) -}}
{{- end -}}
{{- $env := list -}}
{{- range $container.env -}}
{{- if not (hasKey $variables .name) }}{{ $env = append $env . }}{{ end -}}
{{- end -}}
{{- range $name, $value := $variables -}}
{{- $env = append $env (dict "name" $name "value" $value) -}}
{{- end -}}
{{- $_ := set $container "env" $env -}}
{{- $_ := set $container "image" .root.Values.image -}}
{{- $_ := set $deployment.spec "replicas" .settings.replicas -}}
{{- with .root.Values.architecture }}{{ $_ := set $pod "nodeSelector" (dict "kubernetes.io/arch" .) }}{{ end -}}
{{- with .root.Values.imagePullSecrets }}{{ $_ := set $pod "imagePullSecrets" . }}{{ end -}}
{{- if .root.Values.openshift }}{{ $_ := set $pod "securityContext" (omit $pod.securityContext "runAsUser" "runAsGroup" "fsGroup") }}{{ end -}}
{{- $_ := set $deployment.spec.template "spec" (mergeOverwrite $pod .settings.pod) -}}
{{- end -}}
