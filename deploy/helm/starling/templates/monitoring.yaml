{{- $labels := merge (include "starling.labels" . | fromYaml) .Values.monitoring.labels | toYaml }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- nindent 4 $labels }}
spec:
  jobLabel: app.kubernetes.io/name  # The alerts expect the job "starling".
  selector:
    matchLabels: {{- include "starling.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: starling
      filterRunning: false  # A pod is Pending during the first sync of its sidecar.
      relabelings:
        - {sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /, targetLabel: instance}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{- nindent 4 $labels }}
spec: {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
