{{- if not .Values.auth.secretName }}
{{- $existing := (lookup "v1" "Secret" .Release.Namespace (include "quire.authSecret" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quire.authSecret" . }}
  labels: {{ include "quire.labels" . }}
  annotations:
    # The volumes outlive the release, and their data needs this password.
    helm.sh/resource-policy: keep
data:
  password: {{ $existing.password | default (randAlphaNum 32 | b64enc) }}
  key: {{ $existing.key | default (randAlphaNum 128 | b64enc) }}
{{- end }}
