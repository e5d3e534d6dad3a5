{{/* Helpers that know nothing about etcd-warden. */}}

{{/* Prints a scalar as text, and a list with commas. toString would print the number 1000000 as 1e+06. */}}
{{- define "etcd-warden.text" -}}
{{- if kindIs "slice" . -}}
  {{- range $index, $item := . }}{{ if $index }},{{ end }}{{ include "etcd-warden.text" $item }}{{ end -}}
{{- else if kindIs "string" . -}}
  {{- . -}}
{{- else if not (kindIs "invalid" .) -}}
  {{- toJson . -}}
{{- end -}}
{{- end -}}

{{/* Merges the map `from` into the map `into`. null removes a key, and a list replaces a list. */}}
{{- define "etcd-warden.merge" -}}
{{- range $key, $value := .from -}}
  {{- if kindIs "invalid" $value -}}
    {{- $_ := unset $.into $key -}}
  {{- else if kindIs "map" $value -}}
    {{- if not (kindIs "map" (get $.into $key)) }}{{ $_ := set $.into $key dict }}{{ end -}}
    {{- include "etcd-warden.merge" (dict "into" (get $.into $key) "from" $value) -}}
  {{- else -}}
    {{- $_ := set $.into $key $value -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Merges labels or annotations into the `field` of `into`, as the strings that Kubernetes demands. */}}
{{- define "etcd-warden.mergeTexts" -}}
{{- $texts := get .into .field | default dict -}}
{{- range $key, $value := .from -}}
  {{- if kindIs "invalid" $value -}}
    {{- $_ := unset $texts $key -}}
  {{- else -}}
    {{- $_ := set $texts $key (include "etcd-warden.text" $value) -}}
  {{- end -}}
{{- end -}}
{{- $_ := unset .into .field -}}
{{- if $texts }}{{ $_ := set .into .field $texts }}{{ end -}}
{{- end -}}

{{/* Prints a question that suggests the one of `names` with the most pairs of letters in common with `name`, if any is alike. */}}
{{- define "etcd-warden.suggest" -}}
{{- $name := lower .name | replace "_" "-" -}}
{{- $nearest := "" -}}
{{- $best := 49 -}}
{{- range $candidate := sortAlpha .names -}}
  {{- $shared := 0 -}}
  {{- range $at := untilStep 1 (len $name) 1 -}}
    {{- if contains (substr (int (sub $at 1)) (int (add1 $at)) $name) (lower $candidate) }}{{ $shared = add1 $shared }}{{ end -}}
  {{- end -}}
  {{- $percent := div (mul 200 $shared) (max 1 (add (len $name) (len $candidate) -2)) -}}
  {{- if gt $percent $best }}{{ $nearest = $candidate }}{{ $best = $percent }}{{ end -}}
{{- end -}}
{{- with $nearest }} (did you mean {{ . }}?){{ end -}}
{{- end -}}

{{/* Prints the seconds of a duration such as 1m30s, or nothing if the text is no duration. */}}
{{- define "etcd-warden.seconds" -}}
{{- $units := dict "ns" 1e-9 "us" 1e-6 "µs" 1e-6 "μs" 1e-6 "ms" 1e-3 "s" 1 "m" 60 "h" 3600 -}}
{{- $part := `(\d+\.?\d*|\.\d+)(ns|us|µs|μs|ms|s|m|h)` -}}
{{- if regexMatch (printf `^(0|\+?(%s)+)$` $part) . -}}
  {{- $seconds := 0.0 -}}
  {{- range regexFindAll $part . -1 -}}
    {{- $number := regexFind `[\d.]+` . -}}
    {{- $seconds = addf $seconds (mulf $number (get $units (trimPrefix $number .))) -}}
  {{- end -}}
  {{- $seconds -}}
{{- end -}}
{{- end -}}
