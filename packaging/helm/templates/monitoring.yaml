{{- if .Values.monitoring.enabled }}
{{- $name := .Release.Name }}
{{- $job := printf "troupe/%s/%s" .Release.Namespace $name }}
{{- $own := printf "job=%q" $job }}
{{- $metadata := merge (include "troupe.metadata" (list . $name) | fromYaml) (dict "labels" .Values.monitoring.labels) }}
apiVersion: monitoring.coreos.com/v1
metadata: {{ toJson $metadata }}
{{- if .Values.standby.of }}
kind: PodMonitor
spec:
  selector: {matchLabels: {app: {{ $name }}-standby}}
  podMetricsEndpoints:
    - port: http
      relabelings: [{targetLabel: job, replacement: {{ $job }}}]
{{- else }}
kind: ServiceMonitor
spec:
  selector: {matchLabels: {app: {{ quote $name }}}}
  endpoints:
    - port: http
      scheme: https
      interval: 15s
      authorization: {credentials: {name: {{ include "troupe.secret" . | quote }}, key: metrics}}
      tlsConfig:
        serverName: {{ include "troupe.domain" . }}
        ca: {secret: {name: {{ include "troupe.secret" . | quote }}, key: ca.crt}}
      relabelings: [{targetLabel: job, replacement: {{ $job }}}]
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec:
  groups:
    {{- if .Values.standby.of }}
    - name: troupe-standby
      rules:
        - alert: TroupeStandbyBehind
          expr: {{ printf "absent(troupe_standby_current{%s} == 1)" $own | quote }}
          for: 10m
          labels: {severity: warning}
          annotations: {summary: "The standby {{ $job }} does not follow its backup.", runbook: docs/standby.md}
    {{- else }}
    - name: troupe-scraping
      rules:
        - alert: TroupeNotScraped
          expr: {{ printf "absent(up{%s})" $own | quote }}
          for: 10m
          labels: {severity: critical}
          annotations: {summary: "Prometheus scrapes no node of {{ $job }}.", runbook: docs/kubernetes.md}
    # An autoscaler adds up the series of a metric, but each node reports the same workers.
    - name: troupe-autoscaling
      rules:
        - record: troupe_workers_busy_percent
          expr: {{ printf "max by (namespace, service, type) (troupe_type_busy_percent{%s})" $own | quote }}
    {{- range (.Files.Get "alerts.yml" | fromYaml).groups }}
    {{- range .rules }}
    {{- $_ := set . "expr" (printf "(%s) and on (job) up{%s}" .expr $own) }}
    {{- end }}
    - {{ toYaml . | indent 6 | trim }}
    {{- end }}
    {{- end }}
{{- end }}
