{{- $ready := printf "%s-ready" .Release.Name }}
{{- $settings := mergeOverwrite (dict "examples" false) (.Values.settings | default dict) }}
{{- range list "data" "bootstrap" "join" "rpc" "cluster" "http" "name" "advertise-rpc" "advertise-cluster" }}
{{- if hasKey $settings . }}{{ fail (printf "settings.%s: the chart sets this itself" .) }}{{ end }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,34}$" .Release.Name) }}
{{- fail "the release's name must begin with a letter, and have at most 35 letters, digits and hyphens" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "troupe.metadata" (list . .Release.Name) | nindent 2 }}
data:
  trouped.conf: |
    data = /data
    bootstrap = /run/troupe
    join = {{ include "troupe.urls" (list . 9) }}
    rpc = tls+tcp://0.0.0.0:7470
    cluster = tcp://0.0.0.0:7471
    http = 0.0.0.0:7480
    {{- range list .Release.Name $ready }}
    {{- $long := printf "%s.%s" . $.Release.Namespace }}
    tls-name = {{ . }},{{ $long }},{{ $long }}.svc,{{ $long }}.svc.{{ $.Values.clusterDomain }}
    {{- end }}
    {{- if .Values.issuers }}
    issuers = /etc/troupe/issuers.conf
    {{- end }}
    {{- range $name, $values := $settings }}
    {{- range (kindIs "slice" $values | ternary $values (kindIs "invalid" $values | ternary list (list $values))) }}
    {{- if regexMatch "^[0-9]+[KMGT]i$" (toString .) }}
    {{- fail (printf "settings.%s: write %s" $name (trimSuffix "i" .)) }}
    {{- end }}
    {{- if regexMatch "[\"\\r\\n]" (toString .) }}
    {{- fail (printf "settings.%s: a value cannot have a double quote or a line break" $name) }}
    {{- end }}
    {{ $name }} = "{{ if kindIs "bool" . }}{{ ternary "yes" "no" . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}"
    {{- end }}
    {{- end }}
  issuers.conf: {{ toJson .Values.issuers }}
