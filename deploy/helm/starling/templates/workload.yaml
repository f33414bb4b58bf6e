{{- $isDaemonSet := eq .Values.kind "DaemonSet" }}
{{- $application := .Values.application.containers }}
{{- range .Values.application.volumes }}
{{- if eq .name "data" }}{{ fail "the volume name 'data' is reserved for the node's store and keys; give the application's volume another name" }}{{ end }}
{{- end }}
{{- $otherKind := $isDaemonSet | ternary "StatefulSet" "DaemonSet" }}
{{- if lookup "apps/v1" $otherKind .Release.Namespace .Release.Name }}
{{- fail (printf "this release is a %s, and a %s would not find its data: set kind=%s" $otherKind .Values.kind $otherKind) }}
{{- end -}}
apiVersion: apps/v1
kind: {{ .Values.kind }}
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  {{- if not $isDaemonSet }}
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-peers
  podManagementPolicy: Parallel  # A pod may need the others to become ready.
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "starling.claim" . | nindent 8 }}
  {{- end }}
  selector:
    matchLabels: {{- include "starling.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "starling.selector" . | nindent 8 }}
      annotations:
        {{- include "starling.configAnnotations" . | nindent 8 }}
        {{- /* By default, the Cluster Autoscaler never removes a host on which a pod has an emptyDir. */}}
        {{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "starling-socket,starling-tmp" }}
        {{- mergeOverwrite $evictable (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- include "starling.podDefaults" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if not $isDaemonSet }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "starling.selector" . | nindent 14 }}
      {{- end }}

      {{- if or $isDaemonSet $application .Values.restore }}
      initContainers:
      {{- end }}
        {{- if $isDaemonSet }}
        # A new directory on a host belongs to root, and fsGroup does not apply to it.
        - name: owner
          image: {{ .Values.helperImage }}
          command: [chown, "10001:10001", /var/lib/starling]
          resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN]}
          volumeMounts: [{name: data, mountPath: /var/lib/starling}]
        {{- end }}
        {{- if .Values.restore }}{{ include "starling.restoreContainers" . | nindent 8 }}{{ end }}
        {{- if $application }}{{ include "starling.container" . | nindent 8 }}{{ end }}
      containers:
        {{- $restricted := omit (include "starling.confined" . | fromYaml) "readOnlyRootFilesystem" }}
        {{- range $application }}
        {{- mergeOverwrite (dict "securityContext" (deepCopy $restricted)) . | list | toYaml | nindent 8 }}
        {{- else }}
        {{- include "starling.container" . | nindent 8 }}
        {{- end }}
      volumes:
        {{- if $isDaemonSet }}
        - name: data
          hostPath:
            path: {{ .Values.storage.hostPath | default (printf "/var/lib/starling-%s/%s" .Release.Namespace .Release.Name) }}
            type: DirectoryOrCreate
        {{- end }}
        {{- include "starling.configVolume" . | nindent 8 }}
        - {name: starling-socket, emptyDir: {}}  # Do not share this volume: the socket grants operator permissions.
        - {name: starling-tmp, emptyDir: {}}
        {{- with .Values.application.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- if not $isDaemonSet }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "starling.selector" . | nindent 6 }}
{{- end }}
