apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "quire.labels" . }}
spec:
  clusterIP: None
  # Members must reach each other to become ready.
  publishNotReadyAddresses: true
  selector: {{ include "quire.labels" . }}
  ports:
    - {name: mongodb, port: 27017}
    - {name: http, port: 9216}
