{{- define "starling.labels" -}}
app.kubernetes.io/name: starling
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "starling.selector" -}}
{{ include "starling.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "starling.image" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* The DNS name that stands for all pods, for use in `env`. */}}
{{- define "starling.peers" -}}
{{ .Release.Name }}-peers.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Empty if `lookup` cannot see Kubernetes, as under `helm template`. Otherwise even an empty list has a kind. */}}
{{- define "starling.online" -}}
{{ if lookup "v1" "ConfigMap" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* The limit also covers the page cache, and commands such as `starling backup create` under `kubectl exec`. */}}
{{- define "starling.resources" -}}
{{- $mib := mul (regexFind "[0-9]+" .Values.memory) (hasSuffix "GiB" .Values.memory | ternary 1024 1) }}
{{- $requests := dict "cpu" "50m" "memory" (printf "%dMi" (add $mib 32)) }}
{{- $limits := dict "memory" (printf "%dMi" (add $mib $mib 64)) }}
{{- mergeOverwrite (dict "requests" $requests "limits" $limits) .Values.resources | toYaml }}
{{- end }}

{{- define "starling.claim" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ .Values.storage.size }}}}
{{- with .Values.storage.className }}
storageClassName: {{ . }}
{{- end }}
{{- end }}

{{/* The part of a pod's spec that all pods share. With "starling.confined", it meets the standard `restricted`. */}}
{{- define "starling.podDefaults" -}}
automountServiceAccountToken: false
enableServiceLinks: false  # Variables such as STARLING_PEERS_PORT would look like settings.
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "starling.confined" -}}
{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{/* The spec of a pod that runs a script of files/. Takes the context, and the script's variables. */}}
{{- define "starling.checkPod" -}}
{{- $variables := last . }}
{{- with first . -}}
{{ include "starling.podDefaults" . }}
restartPolicy: Never
containers:
  - name: check
    image: {{ .Values.helperImage }}
    command: [sh, -c, {{ empty .Values.satellite.invitationSecret | ternary "files/one-cluster.sh" "files/satellites.sh" | .Files.Get | quote }}]
    env:
      - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
      - {name: PEERS, value: {{ include "starling.peers" . }}}
      {{- if kindIs "string" .Values.founders }}
      - {name: FOUNDERS, valueFrom: {configMapKeyRef: {name: {{ .Release.Name }}-founding, key: founders, optional: true}}}
      {{- end }}
      {{- range $name, $value := $variables }}
      - {name: {{ $name }}, value: {{ quote $value }}}
      {{- end }}
    resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}
    securityContext: {{ include "starling.confined" . }}
{{- end }}
{{- end }}
