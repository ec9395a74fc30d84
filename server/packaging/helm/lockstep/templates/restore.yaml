{{- /* A Job, and not an init container, which would restore the old snapshot again after a later loss of the volume. */}}
{{- if or .Values.restore.snapshot .Values.recover.pod }}
{{- $name := include "lockstep.name" . }}
{{- $pod := .Values.recover.pod | default (print $name "-0") }}
{{- $host := printf "%s.%s" $pod (include "lockstep.domain" .) }}
{{- if .Values.restore.snapshot }}
# The claim that the StatefulSet would create for the pod.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  labels: {{- include "lockstep.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "lockstep.claimSpec" .Values.storage | nindent 2 }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ if .Values.recover.pod }}recover{{ else }}restore{{ end }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    spec:
      {{- include "lockstep.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: lockstepctl
          {{- include "lockstep.container" . | nindent 10 }}
          command: [lockstepctl]
          args:
            {{- if .Values.recover.pod }}
            - recover
            - --new-cluster-name={{ .Values.clusterName }}
            - --peer-address={{ $host }}:7101
            - --client-address={{ $host }}:7201
            - --yes-lose-what-only-others-had
            {{- range .Values.recover.flags }}
            - {{ . }}
            {{- end }}
            {{- else }}
            - snapshot
            - restore
            - /backup/snapshots/{{ .Values.restore.snapshot }}
            - --cluster-name={{ .Values.clusterName }}
            - --node-id=1
            - --peer=1={{ $host }}:7101,{{ $host }}:7201
            {{- range .Values.restore.flags }}
            - {{ . }}
            {{- end }}
            {{- end }}
            - --data-dir=/data/node
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.restore.snapshot }}
            - {name: backup, mountPath: /backup, readOnly: true}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $pod }}}
        {{- if .Values.restore.snapshot }}
        - name: backup
          persistentVolumeClaim:
            claimName: {{ .Values.restore.claim | default .Values.backup.existingClaim | default (print "backup-" $pod) | quote }}
        {{- end }}
{{- end }}
