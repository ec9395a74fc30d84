{{- /* Policies add up, and this one must allow clients. It would thus open a client port that another policy protects. */}}
{{- $name := print (include "lockstep.name" .) "-peers" }}
{{- $mode := .Values.networkPolicy | default "auto" }}
{{- $creates := eq $mode "always" }}
{{- /* Every namespace has this ConfigMap, but `helm template` sees nothing. */}}
{{- if eq $mode "auto" }}
  {{- if lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt" }}
    {{- $creates = true }}
    {{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items }}
      {{- $isOfChart := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" .) "lockstep" }}
      {{- if not (and $isOfChart (hasSuffix "-peers" .metadata.name)) }}{{ $creates = false }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $creates }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ quote $name }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "lockstep.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7101}]
      from:
        - podSelector:
            matchLabels: {{- include "lockstep.selector" . | nindent 14 }}
    - ports: [{port: 7201}, {port: 7300}]
{{- end }}
