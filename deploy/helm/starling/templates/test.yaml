apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations: {helm.sh/hook: test}
spec:
  {{- $nodes := eq .Values.kind "DaemonSet" | ternary 1 .Values.replicas }}
  {{- include "starling.checkPod" (list . (dict "NODES" $nodes "STAGE" "running" "TIMEOUT" 60)) | nindent 2 }}
