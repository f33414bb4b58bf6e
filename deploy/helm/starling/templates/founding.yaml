{{- /*
With founders=auto, nodes may found a cluster only until the install has succeeded. Each container reads the
founders from the ConfigMap RELEASE-founding when it starts:

  missing ──pre-install──▶ lists the founders ──the Job has seen the cluster──▶ empty, for ever

After a failed install, the next install or upgrade continues. The ConfigMap is a hook, so a rollback cannot bring
the founders back, and it outlives an uninstall as the volumes do.
*/}}

{{- /* Up to three names, separated by commas. All of them must start before the cluster is founded. */}}
{{- define "starling.chooseFounders" }}
  {{- $names := list }}
  {{- if eq .Values.kind "StatefulSet" }}
    {{- range until (int .Values.replicas) }}{{ $names = append $names (print $.Release.Name "-" .) }}{{ end }}
  {{- else if not .Values.affinity }}
    {{- range $host := (lookup "v1" "Node" "" "").items }}
      {{- $fits := not $host.spec.taints }}{{/* Hosts that are cordoned or not ready have taints, too. */}}
      {{- range $label, $value := $.Values.nodeSelector }}
        {{- $fits = and $fits (hasKey $host.metadata.labels $label) (eq (get $host.metadata.labels $label) $value) }}
      {{- end }}
      {{- if $fits }}{{ $names = append $names $host.metadata.name }}{{ end }}
    {{- end }}
  {{- end }}
  {{- if not $names }}
    {{- fail "cannot choose founders: a StatefulSet needs at least one replica, and a DaemonSet needs a selected host without taints, and no affinity. Set founders to a list of pod or host names" }}
  {{- end }}
  {{- chunk 3 $names | first | join "," }}
{{- end }}

{{- if .Values.satellite.invitationSecret }}{{/* Satellites never found a cluster. */}}

{{- else if kindIs "slice" .Values.founders }}
{{- if and .Values.founders (eq .Values.kind "StatefulSet") }}
  {{- $first := include "starling.chooseFounders" . }}
  {{- if ne (sortAlpha .Values.founders | join ",") $first }}
    {{- fail (printf "founders must be %s for a new cluster, and [] for an existing one" $first) }}
  {{- end }}
{{- end }}

{{- else }}
{{- if not (include "starling.online" .) }}
  {{- fail "without access to Kubernetes, the chart cannot tell whether the cluster exists: set founders to the names of the first three pods (for a DaemonSet, hosts), and to [] once they are ready" }}
{{- end }}
{{- $name := print .Release.Name "-founding" }}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $pending := dig "data" "founders" "" $record }}
{{- $isInstall := and .Release.IsInstall (not .Values.restore) }}

{{- if and $isInstall (eq .Values.kind "StatefulSet") (not $pending) }}
  {{- $hasVolumes := false }}
  {{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
    {{- $hasVolumes = or $hasVolumes (regexMatch (printf "^data-%s-[0-9]+$" $.Release.Name) .metadata.name) }}
  {{- end }}
  {{- if and $hasVolumes (not $record) }}
    {{- fail "volumes for this release already exist and may contain a cluster's data. To use that cluster, pass --set-json 'founders=[]'. If they are empty, delete them or list the founders" }}
  {{- else if and $record (not $hasVolumes) }}
    {{- fail (printf "an earlier release of this name had a cluster, but its volumes are gone. To create a new cluster, first run: kubectl -n %s delete configmap,secret -l app.kubernetes.io/name=starling,app.kubernetes.io/instance=%s" .Release.Namespace .Release.Name) }}
  {{- end }}
{{- end }}

{{- $founders := "" }}
{{- if and $isInstall (or $pending (not $record)) }}
{{- $founders = include "starling.chooseFounders" . }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations: {helm.sh/hook: pre-install}
data:
  founders: {{ quote $founders }}
{{- else if not .Values.restore }}
{{- $founders = $pending }}
{{- if and $founders (eq .Values.kind "StatefulSet") (lt (int .Values.replicas) (splitList "," $founders | len)) }}
  {{- fail (printf "the install has not finished, and needs the pods %s: keep them, or uninstall and install again" $founders) }}
{{- end }}
{{- end }}

{{- if $founders }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  template:
    metadata:
      labels: {{- include "starling.labels" . | nindent 8 }}
    spec:
      {{- $nodes := splitList "," $founders | len }}
      {{- include "starling.checkPod" (list . (dict "NODES" $nodes "STAGE" "founding" "TIMEOUT" 600)) | nindent 6 }}
{{- end }}

{{- if or $pending (not $record) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "starling.labels" . | nindent 4 }}
  annotations: {helm.sh/hook: "post-install,post-upgrade", helm.sh/hook-weight: "1"}
{{- end }}
{{- end }}
