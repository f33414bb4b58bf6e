{{- if .Values.restore }}
{{- if or (eq .Values.kind "DaemonSet") (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) }}
{{- fail "restore=true needs a new release of the kind StatefulSet" }}
{{- end -}}
# The StatefulSet later finds this volume by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ .Release.Name }}-0
  labels: {{- include "starling.selector" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "starling.claim" . | nindent 2 }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-restore
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  {{- include "starling.podDefaults" . | nindent 2 }}
  affinity: {{- toYaml .Values.affinity | nindent 4 }}
  containers:
    - name: starling
      {{- include "starling.image" . | nindent 6 }}
      # The image has no `sleep`, so an empty node on loopback keeps the container running.
      args: [--name=idle, --data-dir=/tmp/idle, --resp-socket=/tmp/idle.sock, "--peers-listen=127.0.0.1:7381"]
      resources: {{- include "starling.resources" . | nindent 8 }}
      securityContext: {{ include "starling.confined" . }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/starling}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: data-{{ .Release.Name }}-0}}
    - {name: tmp, emptyDir: {}}
{{- end }}
