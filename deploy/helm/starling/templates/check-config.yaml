{{- /*
Before an upgrade changes anything, the new image checks the new settings and Secrets. Under `helm template` there is no
such hook: Argo CD would run it before the first sync, too, when the Secrets may not exist yet.
*/}}
{{- if include "starling.online" . }}
{{- $node := include "starling.container" . | fromYamlArray | first }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-check
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "1"  # After the generated Secrets.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- include "starling.configAnnotations" . | nindent 4 }}
spec:
  {{- include "starling.podDefaults" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - {{- pick $node "name" "image" "imagePullPolicy" "env" "securityContext" "terminationMessagePolicy" | toYaml | nindent 6 }}
      args: {{ prepend $node.args "check-config" | toJson }}
      resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}
      volumeMounts: [{name: starling-config, mountPath: /etc/starling, readOnly: true}]
  volumes: {{- include "starling.configVolume" . | nindent 4 }}
{{- end }}
