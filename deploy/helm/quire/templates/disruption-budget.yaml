apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "quire.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "quire.labels" . }}
