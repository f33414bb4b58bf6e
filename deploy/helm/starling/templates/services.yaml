apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other before they are ready.
  selector: {{- include "starling.selector" . | nindent 4 }}
  {{- if not .Values.satellite.invitationSecret }}
  ports: [{name: peers, port: 7381}]
  {{- end }}
{{- if not .Values.application.containers }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  # A client must stay with one node to read its own writes.
  {{- if eq .Values.kind "DaemonSet" }}
  internalTrafficPolicy: Local
  {{- else }}
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}
  {{- end }}
  selector: {{- include "starling.selector" . | nindent 4 }}
  ports: [{name: redis, port: 7379}]
{{- end }}
{{- if .Values.peers.service.type }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-external
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.peers.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.peers.service.type }}
  publishNotReadyAddresses: true  # A pod may need the data of a host outside to become ready.
  selector: {{- include "starling.selector" . | nindent 4 }}
  ports: [{name: peers, port: 7381{{ with .Values.peers.service.nodePort }}, nodePort: {{ . }}{{ end }}}]
{{- end }}
