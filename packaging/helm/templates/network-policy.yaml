{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "troupe.metadata" (list . .Release.Name) | nindent 2 }}
spec:
  podSelector: {matchLabels: {app: {{ quote .Release.Name }}}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7471}]
      from: [{podSelector: {matchLabels: {app: {{ quote .Release.Name }}}}}]
    - ports: [{port: 7470}, {port: 7480}]
      {{- with .Values.networkPolicy.callers }}
      from:
        - podSelector: {matchLabels: {app.kubernetes.io/instance: {{ quote $.Release.Name }}}}
        {{- include "troupe.items" . | indent 8 }}
      {{- end }}
{{- end }}
