{{- range $setting, $value := dict "memory" "memory" "peers.founders" "founders" "peers.advertise" "peers.advertise" "peers.token" "token.existingSecret" "admin.hosts" "monitoring.hosts" }}
{{- $found := $.Values.settings }}
{{- range splitList "." $setting }}{{ $found = get ($found | default dict) . }}{{ end }}
{{- if $found }}{{ fail (printf "the chart manages settings.%s: set the value %s instead" $setting $value) }}{{ end }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
data:
  {{- if and .Values.founders (kindIs "slice" .Values.founders) }}
  founders: {{ join "," .Values.founders | quote }}  # Remove the founders once the cluster exists.
  {{- end }}
  starling.toml: | {{- include "starling.toml" . | trim | nindent 4 }}
  {{- if not .Values.clients.usersSecret }}
  users.acl: |
    user default on {{ if .Values.application.containers }}nopass {{ end }}~* &* +@all -@admin +config|get +client|list
  {{- end }}
