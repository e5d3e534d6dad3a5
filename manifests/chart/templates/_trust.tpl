{{/*
Changes the source of the server's certificate without a moment in which the API server distrusts a running server.

The upgrade that changes the source begins an overlap: caBundle has the former and the new CAs, and neither the former servers nor
cainjector may write it. The first upgrade after the rollout ends the overlap. Self-managed servers need no overlap from the chart,
since they keep the CAs that they find. All this needs `lookup`.
*/}}

{{/*
Adds `trust` to the context of "etcd-warden.objects":

  source       self-managed, cert-manager or files
  isChanged    whether this upgrade changes the source
  isOverlap    whether servers with the former certificate may still run
  isTracked    whether the source has ever changed. The chart then always renders caBundle: Helm would remove an omitted field
  newBundle    the CAs of the source, if the chart knows them
  live         the webhook configurations in the cluster, by kind
*/}}
{{- define "etcd-warden.trust" -}}
{{- $values := .root.Values -}}
{{- $namespace := .root.Release.Namespace -}}
{{- $source := eq (toString $values.certManager) "true" | ternary "cert-manager" .server.flags.certificates -}}
{{- $trust := dict "source" $source "newBundle" (($values.webhooks).caBundle | default "") "live" dict -}}
{{- $_ := set . "trust" $trust -}}
{{- range list "ValidatingWebhookConfiguration" "MutatingWebhookConfiguration" -}}
  {{- $_ := set $trust.live . (lookup "admissionregistration.k8s.io/v1" . "" "etcd-warden") -}}
{{- end -}}
{{- $configuration := $trust.live.ValidatingWebhookConfiguration -}}
{{- $deployment := lookup "apps/v1" "Deployment" $namespace "etcd-warden" -}}

{{- if and $configuration $deployment -}}
  {{- $annotations := $configuration.metadata.annotations | default dict -}}
  {{- $pod := $deployment.spec.template.spec -}}
  {{- $usesItsSecret := contains `"secretName":"etcd-warden-tls"` (toJson $pod.volumes) -}}
  {{- $issuedFor := dig "metadata" "annotations" "cert-manager.io/certificate-name" "" (lookup "v1" "Secret" $namespace "etcd-warden-tls") -}}
  {{- $former := get $annotations "etcd-warden.dev/certificates" -}}
  {{- $wasTracked := ne $former "" -}}
  {{- if not $former -}}
    {{- $former = "self-managed" -}}
    {{- range (first $pod.containers).env }}{{ if eq .name "ETCD_WARDEN_CERTIFICATES" }}{{ $former = .value }}{{ end }}{{ end -}}
    {{- if or (hasKey $annotations "cert-manager.io/inject-ca-from") (and $usesItsSecret (eq $issuedFor "etcd-warden")) }}{{ $former = "cert-manager" }}{{ end -}}
  {{- end -}}
  {{- $isChanged := ne $former $source -}}
  {{- /* An upgrade that was interrupted may have changed only the Deployment. */ -}}
  {{- $isUntrusted := not (contains $trust.newBundle ((first $configuration.webhooks).clientConfig.caBundle | default "" | b64dec)) -}}
  {{- $goesOn := and (or $isUntrusted (hasKey $annotations "etcd-warden.dev/ca-overlap")) (include "etcd-warden.isRollingOut" $deployment) -}}
  {{- $_ := set $trust "isChanged" $isChanged -}}
  {{- $_ := set $trust "isTracked" (or $isChanged $wasTracked $goesOn) -}}
  {{- $_ := set $trust "isOverlap" (and (ne $source "self-managed") (or $isChanged $goesOn)) -}}

  {{- if and (eq (toString $values.certManager) "prepare") (eq $former "cert-manager") -}}
    {{- fail "certManager is prepare, but the servers already use cert-manager: set it to true" -}}
  {{- end -}}
  {{- if and $values.certManager (eq $former "files") (ne $issuedFor "etcd-warden") $usesItsSecret -}}
    {{- fail "cert-manager would overwrite the Secret etcd-warden-tls, from which the servers take your certificate: copy it to another name, and upgrade with that name in server.volumes first" -}}
  {{- end -}}
  {{- if and (eq $source "cert-manager") (or $isChanged (hasKey $annotations "etcd-warden.dev/ca-overlap")) -}}
    {{- $_ := set $trust "newBundle" (include "etcd-warden.issuedBundle" .root) -}}
  {{- end -}}
  {{- if and $isChanged (eq $source "self-managed") (lookup "v1" "Secret" $namespace "etcd-warden-ca").data -}}
    {{- $command := printf `kubectl -n %s patch secret etcd-warden-ca --type=merge -p '{"data":null}'` $namespace -}}
    {{- fail (printf "the Secret etcd-warden-ca has an earlier CA, which would replace that of the running servers. Empty it, and repeat this upgrade:\n\n  %s\n" $command) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Prints a word if a Deployment may still have pods of an earlier template, even terminating ones. */}}
{{- define "etcd-warden.isRollingOut" -}}
{{- $pods := 0 -}}
{{- range (lookup "v1" "Pod" .metadata.namespace "").items -}}
  {{- $labels := pick (.metadata.labels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/component" -}}
  {{- if and (deepEqual $labels $.spec.selector.matchLabels) (has .status.phase (list "Pending" "Running")) }}{{ $pods = add1 $pods }}{{ end -}}
{{- end -}}
{{- if or (ne (int .status.observedGeneration) (int .metadata.generation)) (gt (int $pods) (int .status.updatedReplicas)) }}yes{{ end -}}
{{- end -}}

{{/* Prints the CA of the certificate that cert-manager has issued. */}}
{{- define "etcd-warden.issuedBundle" -}}
{{- $namespace := .Release.Namespace -}}
{{- if not (.Capabilities.APIVersions.Has "cert-manager.io/v1") }}{{ fail "certManager needs cert-manager, which this cluster lacks: install it first" }}{{ end -}}
{{- $bundle := "" -}}
{{- range dig "status" "conditions" list (lookup "cert-manager.io/v1" "Certificate" $namespace "etcd-warden") -}}
  {{- if and (eq .type "Ready") (eq .status "True") }}{{ $bundle = dig "data" "ca.crt" "" (lookup "v1" "Secret" $namespace "etcd-warden-tls") }}{{ end -}}
{{- end -}}
{{- if not $bundle -}}
  {{- $prepare := printf "helm upgrade %s %s-%s.tgz --namespace %s --reset-then-reuse-values --set certManager=prepare" .Release.Name .Chart.Name .Chart.Version $namespace -}}
  {{- $wait := printf "kubectl -n %s wait certificate/etcd-warden --for=condition=Ready --timeout=2m" $namespace -}}
  {{- fail (printf "the API server must trust cert-manager's CA before the servers use it. Have it issued, with the path of this chart, and repeat this upgrade:\n\n  %s\n  %s\n" $prepare $wait) -}}
{{- end -}}
{{- b64dec $bundle -}}
{{- end -}}

{{/* Writes the `trust` into the `objects`. */}}
{{- define "etcd-warden.applyTrust" -}}
{{- $trust := set .trust "commands" list -}}
{{- $objects := list -}}
{{- range .objects -}}
  {{- if hasSuffix "WebhookConfiguration" .kind }}{{ include "etcd-warden.bundle" (dict "trust" $trust "object" . "root" $.root) }}{{ end -}}
  {{- if or (eq $trust.source "self-managed") (not (dig "labels" "etcd-warden.dev/certificates" "" .metadata)) -}}
    {{- $objects = append $objects . -}}
  {{- end -}}
{{- end -}}
{{- if $trust.isOverlap -}}
  {{- /* Helm changes roles before the webhook configurations, but deletes them afterwards: too late to stop the former servers. */ -}}
  {{- $objects = append $objects (dict "apiVersion" "rbac.authorization.k8s.io/v1" "kind" "ClusterRole" "metadata" (dict "name" "etcd-warden-certificates") "rules" list) -}}
{{- end -}}
{{- $_ := set . "objects" $objects -}}
{{- with $trust.commands -}}
  {{- fail (printf "another field manager owns caBundle, so Helm would change the servers and then fail. Release the field, and repeat this upgrade:\n\n  %s\n" (join "\n  " .)) -}}
{{- end -}}
{{- end -}}

{{/* Writes caBundle into one webhook configuration. */}}
{{- define "etcd-warden.bundle" -}}
{{- $trust := .trust -}}
{{- $live := get $trust.live .object.kind -}}
{{- /* A configuration that was deleted gets the other one's bundle. */ -}}
{{- $webhook := ($live | default $trust.live.ValidatingWebhookConfiguration).webhooks | default (list dict) | first -}}
{{- $present := dig "clientConfig" "caBundle" "" $webhook | b64dec -}}
{{- $bundle := $trust.newBundle -}}
{{- if $trust.isTracked -}}
  {{- $annotations := dict "etcd-warden.dev/certificates" $trust.source -}}
  {{- $bundle = $bundle | default $present -}}
  {{- if $trust.isOverlap -}}
    {{- $bundle = contains $bundle $present | ternary $present (printf "%s\n%s" (trim $present) $bundle) -}}
    {{- $_ := set $annotations "etcd-warden.dev/ca-overlap" "true" -}}
    {{- $_ := set $annotations "cert-manager.io/inject-ca-from" nil -}}
  {{- end -}}
  {{- include "etcd-warden.mergeTexts" (dict "into" .object.metadata "field" "annotations" "from" $annotations) -}}
{{- end -}}
{{- if $bundle -}}
  {{- range .object.webhooks }}{{ $_ := set .clientConfig "caBundle" (b64enc $bundle) }}{{ end -}}
  {{- /* Helm 4 uses server-side apply, and a template can't see --force-conflicts. */ -}}
  {{- if and $live (ne $bundle $present) (not (hasPrefix "v3." .root.Capabilities.HelmVersion.Version)) -}}
    {{- with include "etcd-warden.releaseBundle" $live }}{{ $_ := set $trust "commands" (append $trust.commands .) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Prints the command that takes the other field managers of caBundle off a webhook configuration, if it has any. */}}
{{- define "etcd-warden.releaseBundle" -}}
{{- $patch := list -}}
{{- range $index, $entry := .metadata.managedFields -}}
  {{- if and (contains "f:caBundle" (toJson .fieldsV1)) (not (contains "helm" .manager)) -}}
    {{- $path := printf "/metadata/managedFields/%d" $index -}}
    {{- $patch = concat (list (dict "op" "test" "path" (print $path "/manager") "value" .manager) (dict "op" "remove" "path" $path)) $patch -}}
  {{- end -}}
{{- end -}}
{{- /* cainjector would take the field back at once. */ -}}
{{- if hasKey (.metadata.annotations | default dict) "cert-manager.io/inject-ca-from" -}}
  {{- $patch = append $patch (dict "op" "remove" "path" "/metadata/annotations/cert-manager.io~1inject-ca-from") -}}
{{- end -}}
{{- if $patch }}kubectl patch {{ lower .kind }} etcd-warden --type=json -p '{{ toJson $patch | replace "'" `\u0027` }}'{{ end -}}
{{- end -}}
