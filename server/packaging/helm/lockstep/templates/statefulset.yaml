{{- $name := include "lockstep.name" . }}
{{- $domain := include "lockstep.domain" . }}
{{- $selector := dict "matchLabels" (include "lockstep.selector" . | fromYaml) }}
{{- $secrets := dict }}
{{- range $role := list "peer" "server" "client" }}
  {{- with get $.Values.tls (print $role "Secret") }}{{ $_ := set $secrets $role . }}{{ end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ if or .Values.restore.snapshot .Values.recover.pod }}0{{ else }}{{ .Values.replicas }}{{ end }}
  # No pod is ready before a quorum of them runs.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector: {{ toJson $selector }}
  template:
    metadata:
      labels: {{- include "lockstep.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "lockstep.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.shutdownTimeoutSeconds 10 }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $term }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {{ toJson $selector }}
      containers:
        - name: lockstep
          {{- include "lockstep.container" . | nindent 10 }}
          args:
            - --cluster-name={{ include "lockstep.clusterName" . }}
            # A subdirectory: the volume's root belongs to root and may hold lost+found.
            - --data-dir=/data/node
            - --auto-join=on
            - --bootstrap-expect={{ .Values.replicas }}
            {{- range until (int .Values.replicas) }}
            - --discover={{ $name }}-{{ . }}.{{ $domain }}:7101
            {{- end }}
            # `kubectl scale` adds pods without changing these flags.
            {{- range until 2 }}
            - --join={{ $name }}-{{ add $.Values.replicas . }}.{{ $domain }}:7101
            {{- end }}
            # The address has the namespace, so a copy of a volume starts in no other namespace and in no other pod.
            - --auto-move=off
            {{- if .Values.allowMove }}
            - --moved-from=0.0.0.0:7101
            {{- end }}
            - --advertise-peer=$(POD_NAME).{{ $domain }}:7101
            - --advertise-client=$(POD_NAME).{{ $domain }}:7201
            - --listen-peer=0.0.0.0:7101
            - --listen-client=0.0.0.0:7201
            - --listen-metrics=0.0.0.0:7300
            - --shutdown-timeout-ms={{ .Values.shutdownTimeoutSeconds }}s
            {{- if $secrets.peer }}
            - --peer-cert-file=/tls/peer/tls.crt
            - --peer-key-file=/tls/peer/tls.key
            - --peer-trusted-ca-file=/tls/peer/ca.crt
            {{- else }}
            - --peer-secret-file=/join/secret
            {{- end }}
            {{- if $secrets.server }}
            - --cert-file=/tls/server/tls.crt
            - --key-file=/tls/server/tls.key
            {{- end }}
            {{- if $secrets.client }}
            - --trusted-ca-file=/tls/client/ca.crt
            {{- end }}
            {{- if .Values.backup.enabled }}
            - --backup-dir=/backup/snapshots
            - --backup-interval-ms={{ .Values.backup.interval }}
            - --backup-keep={{ int64 .Values.backup.keep }}
            {{- end }}
            {{- range $key, $value := .Values.settings }}
            {{- /* Helm prints large numbers with an exponent, and Kubernetes expands $(NAME). */}}
            - {{ printf "--%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value)) | replace "$" "$$" | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # For `kubectl exec POD -- lockstepctl`.
            - name: LOCKSTEP_ENDPOINTS
              value: $(POD_NAME).{{ $domain }}:7201
            {{- if $secrets.server }}
            - {name: LOCKSTEP_CACERT, value: /tls/server/ca.crt}
            {{- end }}
            {{- if $secrets.client }}
            - {name: LOCKSTEP_CERT, value: /tls/client/tls.crt}
            - {name: LOCKSTEP_TLS_KEY, value: /tls/client/tls.key}
            {{- end }}
          ports:
            - {name: peer, containerPort: 7101}
            - {name: client, containerPort: 7201}
            - {name: metrics, containerPort: 7300}
          # The metrics port needs neither a certificate nor a user. It opens only when the node has bootstrapped or
          # joined and has read its data. A restart would shorten none of that, so the startup probe never gives up.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2147483647
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Ready means a voter that has caught up. Rolling updates and evictions wait for it.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 3
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.backup.enabled }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- range $role, $_ := $secrets }}
            - {name: {{ $role }}-tls, mountPath: /tls/{{ $role }}, readOnly: true}
            {{- end }}
            {{- if not $secrets.peer }}
            - {name: join-secret, mountPath: /join, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- if not $secrets.peer }}
        - name: join-secret
          secret:
            secretName: {{ include "lockstep.joinSecret" . | quote }}
            defaultMode: 288 # 0440
            items: [{key: secret, path: secret}]
        {{- end }}
        {{- with .Values.backup.existingClaim }}
        - name: backup
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- range $role, $secret := $secrets }}
        - name: {{ $role }}-tls
          secret:
            secretName: {{ quote $secret }}
            defaultMode: 288 # 0440
            # The pod does not start while one of them is missing.
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "lockstep.claimSpec" .Values.storage | nindent 8 }}
    {{- if and .Values.backup.enabled (not .Values.backup.existingClaim) }}
    - metadata: {name: backup}
      spec: {{- include "lockstep.claimSpec" .Values.backup.storage | nindent 8 }}
    {{- end }}
