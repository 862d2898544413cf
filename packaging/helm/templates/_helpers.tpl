{{- define "troupe.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "troupe.secret" -}}
{{ .Values.existingSecret | default (printf "%s-bootstrap" .Release.Name) }}
{{- end }}

{{/* The domain of the nodes' pods. */}}
{{- define "troupe.domain" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The URLs of the first N nodes. Takes (list $ N). */}}
{{- define "troupe.urls" -}}
{{- $ := first . }}
{{- range $i := until (min (max $.Values.replicas 1) (last .) | int) -}}
{{ if $i }},{{ end }}tls+tcp://{{ $.Release.Name }}-{{ $i }}.{{ include "troupe.domain" $ }}:7470
{{- end }}
{{- end }}

{{/* Takes (list $ NAME). The label `app` selects the pods. */}}
{{- define "troupe.labels" -}}
app: {{ last . | quote }}
app.kubernetes.io/name: troupe
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end }}

{{- define "troupe.metadata" -}}
name: {{ last . | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "troupe.labels" . | nindent 2 }}
{{- end }}

{{/* What all pods have. Takes (list $ VALUES). */}}
{{- define "troupe.pod" -}}
{{- $user := (last .).runAsUser | default 7470 | int -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson (first .).Values.image.pullSecrets }}
nodeSelector: {{ toJson (last .).nodeSelector }}
tolerations: {{ toJson (last .).tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: {{ $user }}
  runAsGroup: {{ $user }}
  fsGroup: {{ $user }}
  # Otherwise each start would open the node's keys to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "troupe.confined" -}}
{readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{/* After the start, "live" is for restarts, and "ready" for traffic. Takes (list $ SCHEME). */}}
{{- define "troupe.probes" -}}
startupProbe:
  httpGet: {path: /health/started, port: http, scheme: {{ last . }}}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: {{ mul (first .).Values.waitMinutes 30 }}
  terminationGracePeriodSeconds: 30
livenessProbe:
  httpGet: {path: /health/live, port: http, scheme: {{ last . }}}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 3
  terminationGracePeriodSeconds: 30
readinessProbe:
  httpGet: {path: /health/ready, port: http, scheme: {{ last . }}}
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 2
{{- end }}

{{/* Names the pods, because a node that is not ready may need a worker to become so. */}}
{{- define "troupe.clientEnv" -}}
- {name: TROUPE_URL, value: {{ include "troupe.urls" (list . 3) | quote }}}
- {name: TROUPE_CA, value: /run/troupe/ca.crt}
- {name: TROUPE_TOKEN_FILE, value: /run/troupe/token}
{{- end }}

{{/* Continues a list with the user's items. */}}
{{- define "troupe.items" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "troupe.claim" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ quote .Values.storage.size }}}}
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}
