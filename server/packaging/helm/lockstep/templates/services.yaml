apiVersion: v1
kind: Service
metadata:
  name: {{ include "lockstep.name" . }}-members
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members must find each other before any of them can be ready.
  publishNotReadyAddresses: true
  selector: {{- include "lockstep.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 7101}
    - {name: client, port: 7201}
    - {name: metrics, port: 7300}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "lockstep.name" . | quote }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  selector: {{- include "lockstep.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 7201}
