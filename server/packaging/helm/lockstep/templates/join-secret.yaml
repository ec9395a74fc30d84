{{- /* Lets a pod with an empty volume join. Members that have run also share secrets of their own, so a change of this
one separates none of them. */}}
{{- if not (or .Values.tls.peerSecret .Values.existingJoinSecret) }}
{{- $name := include "lockstep.joinSecret" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
data:
  secret: {{ dig "data" "secret" (randAlphaNum 44 | b64enc) (lookup "v1" "Secret" .Release.Namespace $name) | quote }}
{{- end }}
