{{/* The secret settings, and what to do instead. tests/e2e/test_secrets.py compares them with the daemon's table. */}}
{{- define "starling.secretSettings" -}}
peers.join: members join with a token, so put the cluster's token into a Secret under the key token, and set token.existingSecret and settings.peers.seeds. For satellites, put the invitation into a Secret under the key invitation, and set satellite.invitationSecret to its name
peers.proxy: put the URL into a Secret under the key proxy, and set peers.proxySecret to its name
peers.token: put it into a Secret under the key token, and set token.existingSecret to its name
{{- end }}

{{/* Fails if the values contain a secret. They are copied into pods, and many who may list pods may not read Secrets. */}}
{{- define "starling.refuseSecrets" -}}
{{- $advice := include "starling.secretSettings" . | fromYaml }}
{{- $settings := include "starling.withoutNulls" .Values.settings }}
{{- $why := "anyone who may list pods could read it" }}
{{- range $setting, $instead := $advice }}
{{- /* The key counts in any section, and as part of a dotted name: a pod shows even a setting that the daemon refuses. */}}
{{- if regexMatch (printf `(?i)[".]%s":("[^"]|[^"])` (splitList "." $setting | last)) $settings }}
{{- fail (printf "settings.%s is refused, because %s: %s" $setting $why $instead) }}
{{- end }}
{{- $variable := print "STARLING_" $setting | replace "." "_" | upper }}
{{- if regexMatch (printf `%s","value":"[^"]` $variable) (toJson $.Values) }}
{{- fail (printf "a value for %s is refused, because %s: %s" $variable $why $instead) }}
{{- end }}
{{- end }}

{{- /* Under any other name, a secret can be recognised only by its form. */}}
{{- if regexMatch `(s1[-\w]{102}|sat1[-\w]{32,})@` (toJson .Values) }}
{{- fail (printf "an invitation in the values is refused, because %s: %s" $why (get $advice "peers.join")) }}
{{- end }}
{{- if regexMatch `"[0-9a-f]{64}["\\ ]` $settings }}
{{- fail (printf "a token in the settings is refused, because %s: %s" $why (get $advice "peers.token")) }}
{{- end }}
{{- if regexMatch `://[^"]*@` (print $settings (toJson .Values.peers)) }}
{{- fail (printf "a URL with a login in settings or peers is refused, because %s: %s" $why (get $advice "peers.proxy")) }}
{{- end }}
{{- if hasKey (.Values.podAnnotations | default dict) "starling/settings" }}
{{- fail "the chart manages the annotation starling/settings: set the value settings instead" }}
{{- end }}
{{- end }}
