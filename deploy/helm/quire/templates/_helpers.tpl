{{- define "quire.labels" -}}
{app.kubernetes.io/name: quire, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "quire.hosts" -}}
{{- if not (has (toString .Values.members) (list "1" "3")) }}{{ fail "members must be 1 or 3" }}{{ end }}
{{- range $n := until (int .Values.members) }}
{{- if $n }},{{ end }}{{ $.Release.Name }}-{{ $n }}.{{ $.Release.Name }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:27017
{{- end }}
{{- end }}

{{- define "quire.authSecret" -}}
{{ .Values.auth.secretName | default (print .Release.Name "-auth") }}
{{- end }}

{{- define "quire.memoryGB" -}}
{{- $limit := toString .Values.resources.limits.memory }}
{{- $size := divf (regexFind "^[0-9.]+" $limit) (hasSuffix "Mi" $limit | ternary 1024 1) }}
{{- if or (not (regexMatch "^[0-9.]+[MG]i$" $limit)) (lt $size 1.0) }}
{{- fail "resources.limits.memory must be in Mi or Gi, and at least 1Gi" }}
{{- end }}
{{- $size }}
{{- end }}
