{{- /* Renders nothing. It refuses the values that make no sense for satellites, and a change of what the pods are. */}}
{{- $isSatellite := not (empty .Values.satellite.invitationSecret) }}
{{- if $isSatellite }}
{{- $forMembers := dict "founders" (and (kindIs "slice" .Values.founders) .Values.founders) "restore" .Values.restore
      "token.existingSecret" .Values.token.existingSecret "peers.hostPort" .Values.peers.hostPort
      "peers.service.type" .Values.peers.service.type "peers.advertise" .Values.peers.advertise }}
{{- range $name, $value := $forMembers }}
{{- if $value }}{{ fail (printf "%s applies only to members: remove it, or satellite.invitationSecret" $name) }}{{ end }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" .Values.kind .Release.Namespace .Release.Name }}
{{- $wasSatellite := toJson .spec.template.spec | contains `"STARLING_PEERS_JOIN"` }}
{{- if and $wasSatellite (not $isSatellite) }}
{{- fail "the pods of this release are satellites, and cannot become members: set satellite.invitationSecret, or install a new release" }}
{{- else if and $isSatellite (not $wasSatellite) }}
{{- fail "the pods of this release are members, and the chart cannot turn them into satellites: install a new release" }}
{{- end }}
{{- end }}
