{{/* The container of the daemon. */}}
{{- define "starling.container" -}}
{{- $address := eq .Values.kind "DaemonSet" | ternary "$(POD_IP)" (print "$(POD_NAME)." (include "starling.peers" .)) | printf "%s:7381" }}
{{- with .Values.peers.hostPort }}{{ $address = print "$(HOST_IP):" . }}{{ end }}
{{- $seeds := print (include "starling.peers" .) ":7381" | prepend (include "starling.withoutNulls" .Values.settings | fromJson | dig "peers" "seeds" list) }}
{{- $hosts := concat (list "$(POD_IP)" "$(KUBERNETES_SERVICE_HOST)" "kubernetes.default.svc") .Values.monitoring.hosts }}
{{- $name := "$(POD_NAME)" }}
{{- range list (print .Release.Name "-peers") "$(POD_NAMESPACE)" "svc" .Values.clusterDomain }}
{{- $name = print $name "." . }}
{{- $hosts = append $hosts $name }}
{{- end -}}
- name: starling
  {{- include "starling.image" . | nindent 2 }}
  args: [--config, /etc/starling/starling.toml]
  env:
    - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
    - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
    - {name: STARLING_NAME, valueFrom: {fieldRef: {fieldPath: {{ eq .Values.kind "DaemonSet" | ternary "spec.nodeName" "metadata.name" }}}}}
    {{- if not .Values.satellite.invitationSecret }}
    - {name: STARLING_PEERS_ADVERTISE, value: {{ .Values.peers.advertise | default $address | quote }}}
    - {name: STARLING_PEERS_SEEDS, value: {{ join "," $seeds | quote }}}
    {{- end }}
    - name: STARLING_ADMIN_HOSTS
      value: {{ join "," $hosts | quote }}
    {{- with .Values.satellite.invitationSecret }}
    - {name: STARLING_PEERS_JOIN, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: invitation}}}
    {{- else }}
    - name: STARLING_PEERS_FOUNDERS
      valueFrom: {configMapKeyRef: {name: {{ .Release.Name }}{{ if kindIs "string" .Values.founders }}-founding{{ end }}, key: founders, optional: true}}
    {{- end }}
    {{- with .Values.peers.proxySecret }}
    - {name: STARLING_PEERS_PROXY, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: proxy}}}
    {{- end }}
  ports:
    {{- if not .Values.application.containers }}
    - {name: redis, containerPort: 7379}
    {{- end }}
    - {name: starling, containerPort: 7380}
    {{- if not .Values.satellite.invitationSecret }}
    - {name: peers, containerPort: 7381{{ with .Values.peers.hostPort }}, hostPort: {{ . }}{{ end }}}
    - {name: peers-udp, containerPort: 7381, protocol: UDP{{ with .Values.peers.hostPort }}, hostPort: {{ . }}{{ end }}}
    {{- end }}
  {{- if .Values.application.containers }}
  restartPolicy: Always  # A sidecar starts before the application, and stops after it.
  # The application starts when this probe succeeds. It never gives up, because a first sync can take hours.
  startupProbe: {httpGet: {path: /readyz, port: starling}, periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 2147483647}
  {{- else }}
  # A node passes /livez during its first sync, however long that takes.
  startupProbe: {httpGet: {path: /livez, port: starling}, periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 3600}
  {{- end }}
  readinessProbe: {httpGet: {path: /readyz, port: starling}, periodSeconds: 2, timeoutSeconds: 3}
  livenessProbe: {httpGet: {path: /livez, port: starling}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
  resources: {{- include "starling.resources" . | nindent 4 }}
  securityContext: {{ include "starling.confined" . }}
  terminationMessagePolicy: FallbackToLogsOnError
  volumeMounts:
    - {name: data, mountPath: /var/lib/starling}
    - {name: starling-config, mountPath: /etc/starling, readOnly: true}
    - {name: starling-socket, mountPath: /run/starling}
    - {name: starling-tmp, mountPath: /tmp}
{{- end }}

{{/* The settings that .Values.settings can override. */}}
{{- define "starling.defaultSettings" -}}
data_dir: /var/lib/starling/data  # The root of a volume belongs to root.
memory: {{ .Values.memory }}
admin:
  listen: 0.0.0.0:7380
{{- if not .Values.satellite.invitationSecret }}
peers:
  token_file: /etc/starling/token
  role: hub  # Otherwise a new pod that is not immediately reachable behaves for hours as if it were behind NAT.
  {{- if or .Values.peers.hostPort .Values.peers.service.type .Values.peers.advertise }}
  forget_after: 30d  # Hosts outside Kubernetes may be offline for weeks.
  {{- else }}
  forget_after: 3d
  {{- end }}
{{- end }}
resp:
  acl_file: /etc/starling/users.acl
  {{- if not .Values.application.containers }}
  listen: ["0.0.0.0:7379"]
  {{- if not .Values.clients.usersSecret }}
  password_file: /etc/starling/password
  {{- end }}
  {{- if .Values.clients.tls }}
  tls: true
  tls_certificate: /etc/starling/tls.crt
  tls_key: /etc/starling/tls.key
  {{- else }}
  insecure_clients: true
  {{- end }}
  {{- end }}
{{- end }}

{{/* A map as JSON, without its nulls. `--set KEY=null` removes a value, but later upgrades pass the null to the chart. */}}
{{- define "starling.withoutNulls" -}}
{{- $kept := dict }}
{{- range $key, $value := . }}
{{- if kindIs "map" $value }}{{ $_ := include "starling.withoutNulls" $value | fromJson | set $kept $key }}
{{- else if not (kindIs "invalid" $value) }}{{ $_ := set $kept $key $value }}
{{- end }}
{{- end }}
{{- toJson $kept }}
{{- end }}

{{/* starling.toml. Helm's toToml would write the whole numbers of a values file as 1000.0. */}}
{{- define "starling.toml" -}}
{{- $settings := mergeOverwrite (include "starling.defaultSettings" . | fromYaml) (include "starling.withoutNulls" .Values.settings | fromJson) }}
{{- range $key, $value := $settings }}
{{- if not (kindIs "map" $value) }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- range $section, $table := $settings }}
{{- if kindIs "map" $table }}
[{{ $section }}]
{{- range $key, $value := $table }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The annotations that "starling.configVolume" turns into files. */}}
{{- define "starling.configAnnotations" -}}
# Each pod has its own copy of the settings. In a ConfigMap, a mistake would reach all pods at once.
starling/settings: | {{- include "starling.toml" . | trim | nindent 2 }}
{{- if not .Values.clients.usersSecret }}
starling/users: |
  user default on {{ if $.Values.application.containers }}nopass {{ end }}~* &* +@all -@admin +config|get +client|list
{{- end }}
{{- end }}

{{/* The volume for /etc/starling. */}}
{{- define "starling.configVolume" -}}
- name: starling-config  # Kubernetes updates these files, so a changed Secret needs no restart.
  projected:
    defaultMode: 0440
    sources:
      - downwardAPI:
          items:
            - {path: starling.toml, fieldRef: {fieldPath: "metadata.annotations['starling/settings']"}}
            {{- if not .Values.clients.usersSecret }}
            - {path: users.acl, fieldRef: {fieldPath: "metadata.annotations['starling/users']"}}
            {{- end }}
      {{- if not .Values.satellite.invitationSecret }}
      - secret: {name: {{ .Values.token.existingSecret | default (print .Release.Name "-token") }}, items: [{key: token, path: token}]}
      {{- end }}
      {{- with .Values.clients }}
      {{- if .usersSecret }}
      - secret: {name: {{ .usersSecret }}, items: [{key: users.acl, path: users.acl}]}
      {{- else if not $.Values.application.containers }}
      - secret: {name: {{ .passwordSecret | default (print $.Release.Name "-password") }}, items: [{key: password, path: password}]}
      {{- end }}
      {{- if and .tls (not $.Values.application.containers) }}
      - secret: {name: {{ .tlsSecret | default (print $.Release.Name "-tls") }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
      {{- end }}
      {{- end }}
{{- end }}
