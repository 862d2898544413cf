{{- $ready := printf "%s-ready" .Release.Name }}
{{- $settings := mergeOverwrite (dict "examples" false) .Values.settings }}
{{- range list "data" "bootstrap" "join" "rpc" "cluster" "http" "name" "advertise-rpc" "advertise-cluster" }}
{{- if hasKey $settings . }}{{ fail (printf "settings.%s: the chart sets this itself" .) }}{{ end }}
{{- end }}
{{- if gt (len .Release.Name) 35 }}{{ fail "the release's name may have 35 characters at most" }}{{ end }}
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
    {{- range (kindIs "slice" $values | ternary $values (list $values)) }}
    {{- if regexMatch "[\"\\r\\n]" (toString .) }}
    {{- fail (printf "settings.%s: a value cannot have a double quote or a line break" $name) }}
    {{- end }}
    {{ $name }} = "{{ if kindIs "bool" . }}{{ ternary "yes" "no" . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}"
    {{- end }}
    {{- end }}
  issuers.conf: {{ toJson .Values.issuers }}
