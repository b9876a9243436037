{{- $scheme := .Values.tls.secretName | empty | ternary "HTTP" "HTTPS" }}
{{- $secrets := dict "tls" .Values.tls.secretName "backup" .Values.backup.keySecretName }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "quire.labels" . }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.members }}
  # The replica set is initiated only when all members run. Updates still restart one at a time.
  podManagementPolicy: Parallel
  # Lets clients find a restarted member before the next one stops.
  minReadySeconds: 15
  selector:
    matchLabels: {{ include "quire.labels" . }}
  template:
    metadata:
      labels: {{ include "quire.labels" . }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      # On SIGTERM a primary first hands over to a secondary, so there is no preStop hook.
      terminationGracePeriodSeconds: 120
      enableServiceLinks: false
      automountServiceAccountToken: false
      serviceAccountName: {{ quote .Values.serviceAccountName }}
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          {{- if .Values.requireSeparateNodes }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "quire.labels" . }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {{ include "quire.labels" . }}
      containers:
        - name: quired
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          args:
            - --replSet={{ .Values.replicaSetName }}
            - --replSetInitiate={{ include "quire.hosts" . }}
            - --wiredTigerCacheSizeGB={{ mulf (include "quire.memoryGB" .) 0.4 }}
            - --requestMemoryGB={{ mulf (include "quire.memoryGB" .) 0.2 | maxf 0.25 }}
            {{- if .Values.tls.secretName }}
            - --tlsMode=requireTLS
            - --tlsCertificateKeyFile=/etc/quire/tls/tls-combined.pem
            - --tlsCAFile=/etc/quire/tls/ca.crt
            - --tlsAllowConnectionsWithoutCertificates
            {{- end }}
            {{- if not .Values.console.expose }}
            - --consoleLocalOnly
            {{- else if not .Values.tls.secretName }}
            {{- fail "console.expose requires tls.secretName" }}
            {{- end }}
            {{- with .Values.backup.url }}
            - --backupUrl={{ . }}
            - --backupKeepDays={{ $.Values.backup.keepDays }}
            {{- end }}
            {{- if .Values.backup.keySecretName }}
            - --backupKeyFile=/etc/quire/backup/key
            {{- end }}
            {{- with .Values.bucket.url }}
            - --bucketUrl={{ . }}
            {{- end }}
            {{- with .Values.bucket.cacheGB }}
            - --bucketCacheGB={{ . }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - {name: QUIRE_NET_HTTP_BIND_IP, value: 0.0.0.0}
            - {name: MONGO_INITDB_ROOT_USERNAME, value: root}
            {{- range $name, $key := dict "MONGO_INITDB_ROOT_PASSWORD" "password" "QUIRE_SECURITY_KEY" "key" }}
            - name: {{ $name }}
              valueFrom:
                secretKeyRef: {name: {{ include "quire.authSecret" $ }}, key: {{ $key }}}
            {{- end }}
          {{- with .Values.s3SecretName }}
          envFrom:
            - secretRef: {name: {{ . }}}
          {{- end }}
          ports:
            - {name: mongodb, containerPort: 27017}
            - {name: http, containerPort: 9216}
          # Allows half an hour for replaying the log.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 900
          # Unlike /healthz, /livez fails only if a restart is the remedy.
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 3
            timeoutSeconds: 3
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data/db}
            {{- range $name, $secret := $secrets }}{{ if $secret }}
            - {name: {{ $name }}, mountPath: /etc/quire/{{ $name }}, readOnly: true}
            {{- end }}{{ end }}
      volumes:
        {{- range $name, $secret := $secrets }}{{ if $secret }}
        - name: {{ $name }}
          secret: {secretName: {{ $secret }}, defaultMode: 0440}
        {{- end }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
