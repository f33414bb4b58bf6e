{{- /* A Service's name begins with a letter. A StatefulSet adds 11 characters to its name, in a label of at most 63. */}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) }}
{{- fail "the release name must begin with a letter, contain no dots, and be at most 52 characters long" }}
{{- end }}
{{- include "starling.refuseSecrets" . }}
{{- range $setting, $value := dict "memory" "memory" "peers.founders" "founders" "peers.advertise" "peers.advertise" "admin.hosts" "monitoring.hosts" }}
{{- $found := $.Values.settings }}
{{- range splitList "." $setting }}{{ $found = get ($found | default dict) . }}{{ end }}
{{- if $found }}{{ fail (printf "the chart manages settings.%s: set the value %s instead" $setting $value) }}{{ end }}
{{- end -}}
# Manually listed founders. They are kept out of the pod template so that removing them does not restart any pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
{{- if and .Values.founders (kindIs "slice" .Values.founders) }}
data:
  founders: {{ join "," .Values.founders | quote }}  # Remove the founders once the cluster exists.
{{- end }}
