{{- $chart := dict "root" . }}
{{- include "etcd-warden.objects" $chart }}
{{- range $chart.objects }}
---
{{ toYaml . }}
{{- end }}
