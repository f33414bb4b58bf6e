{{- /*
Each generated Secret is a hook that is rendered only while the Secret is missing. So no upgrade, rollback or
uninstall changes it, and an operator can replace its contents.
*/}}
{{- $wanted := dict }}
{{- if not (or .Values.token.existingSecret .Values.satellite.invitationSecret) }}{{ $_ := set $wanted "token" "token.existingSecret" }}{{ end }}
{{- if not .Values.application.containers }}
{{- with .Values.clients }}
{{- if not (or .passwordSecret .usersSecret) }}{{ $_ := set $wanted "password" "clients.passwordSecret" }}{{ end }}
{{- if and .tls (not .tlsSecret) }}{{ $_ := set $wanted "tls" "clients.tlsSecret" }}{{ end }}
{{- end }}
{{- end }}

{{- if and $wanted (not (include "starling.online" .)) }}
{{- fail (print "without access to Kubernetes, each rendering would generate different Secrets; use --dry-run=server, or create them and set " (values $wanted | sortAlpha | join ", ")) }}
{{- end }}

{{- range $key, $_ := $wanted }}
{{- $name := print $.Release.Name "-" $key }}
{{- if not (lookup "v1" "Secret" $.Release.Namespace $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "starling.labels" $ | nindent 4 }}
  annotations: {helm.sh/hook: "pre-install,pre-upgrade"}
{{- if eq $key "tls" }}
{{- $service := print $.Release.Name "." $.Release.Namespace }}
{{- $names := list $.Release.Name $service (print $service ".svc") (print $service ".svc." $.Values.clusterDomain) "localhost" }}
{{- $certificate := genSelfSignedCert $.Release.Name nil $names 3650 }}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- else }}
data:
  {{ $key }}: {{ randAlphaNum 48 | b64enc }}
{{- end }}
{{- end }}
{{- end }}
