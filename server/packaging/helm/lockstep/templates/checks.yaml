{{- /* Rules that span several values. values.schema.json has the others. */}}
{{- $name := include "lockstep.name" . }}
{{- with .Values }}
{{- if not .image.repository }}
  {{- fail "image.repository is required: build server/packaging/Containerfile and push the image to your registry" }}
{{- end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
  {{- fail (printf "%q cannot name a StatefulSet and a Service: set fullnameOverride to a DNS label of at most 52 characters that starts with a letter" $name) }}
{{- end }}
{{- if and .tls.serverSecret (not .tls.peerSecret) }}
  {{- fail "tls.serverSecret needs tls.peerSecret: members would send each other all data in plaintext" }}
{{- end }}
{{- if and .existingJoinSecret .tls.peerSecret }}
  {{- fail "set either existingJoinSecret or tls.peerSecret: members with certificates use no secret" }}
{{- end }}
{{- if and .tls.clientSecret (not .tls.serverSecret) }}
  {{- fail "tls.clientSecret needs tls.serverSecret: a plaintext client port verifies no certificates" }}
{{- end }}
{{- if and .tls.clientSecret (eq .tls.clientSecret .tls.peerSecret) }}
  {{- fail "tls.clientSecret and tls.peerSecret need different CAs, or any client can pose as a member" }}
{{- end }}
{{- if and .backup.existingClaim (not .backup.enabled) }}
  {{- fail "backup.existingClaim needs backup.enabled" }}
{{- end }}
{{- if and .restore.snapshot .recover.pod }}
  {{- fail "set either restore.snapshot or recover.pod, not both" }}
{{- end }}
{{- if and (or .restore.snapshot .recover.pod) (not .clusterName) }}
  {{- fail "a restore or a recovery starts a new cluster: set clusterName to a name that no cluster has had" }}
{{- end }}
{{- if and (or .restore.claim .restore.flags) (not .restore.snapshot) }}
  {{- fail "restore.claim and restore.flags need restore.snapshot" }}
{{- end }}
{{- if and .restore.snapshot (not .restore.claim) (not .backup.enabled) }}
  {{- fail "without backup.enabled, restore.snapshot needs restore.claim" }}
{{- end }}
{{- if and .recover.flags (not .recover.pod) }}
  {{- fail "recover.flags needs recover.pod" }}
{{- end }}
{{- if .recover.pod }}
  {{- if not (regexMatch (printf "^%s-[0-%d]$" $name (sub .replicas 1)) .recover.pod) }}
    {{- fail (printf "recover.pod must be one of %s-0 to %s-%d" $name $name (sub .replicas 1)) }}
  {{- end }}
{{- end }}
{{- end }}
