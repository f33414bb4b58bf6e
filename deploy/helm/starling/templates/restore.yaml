{{- /*
With restore=true, the first pod starts its node only once its volume holds a whole store. So a failed restore cannot
become an empty cluster. After the restore these containers hold nothing up, so a rollback to them is harmless.
*/}}
{{- define "starling.restoreContainers" -}}
- name: restore
  {{- include "starling.image" . | nindent 2 }}
  restartPolicy: Always
  # The image has no `sleep`, so an empty node on loopback keeps the container running.
  args: [--name=idle, --data-dir=/tmp/idle, --resp-socket=/tmp/idle.sock, --resp-listen, "",
         "--admin-listen=127.0.0.1:7390", "--peers-listen=127.0.0.1:7391"]
  resources: {{- include "starling.resources" . | nindent 4 }}
  securityContext: {{ include "starling.confined" . }}
  volumeMounts:
    - {name: data, mountPath: /var/lib/starling}
    - {name: starling-tmp, mountPath: /tmp}
- name: await-restore
  image: {{ .Values.helperImage }}
  command:
    - sh
    - -c
    - |
      [ "$POD_NAME" = {{ .Release.Name }}-0 ] || exit 0
      trap 'exit 1' TERM
      echo "waiting for: starling backup restore - --data-dir /var/lib/starling/data"
      cd /var/lib/starling
      # A restore that fails removes CURRENT, and then RESTORING.
      until [ -e data/CURRENT ] && [ ! -e data/RESTORING ] && [ -e data/CURRENT ]; do sleep 1; done
  env: [{name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
  resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}
  securityContext: {{ include "starling.confined" . }}
  volumeMounts: [{name: data, mountPath: /var/lib/starling, readOnly: true}]
{{- end }}

{{- if .Values.restore }}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $isRestoring := dig "spec" "template" "spec" "initContainers" list $existing | toJson | contains `"await-restore"` }}
{{- $hasFounders := and (kindIs "slice" .Values.founders) .Values.founders }}
{{- if or (eq .Values.kind "DaemonSet") $hasFounders (and $existing (not $isRestoring)) }}
{{- fail "restore=true needs a new release with kind=StatefulSet and no list of founders" }}
{{- end }}
{{- end }}
