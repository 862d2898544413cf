{{- if not .Values.existingSecret }}
{{- $name := include "troupe.secret" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if not (hasKey $data "ca.key") }}
{{- $ca := genCAWithKey "Troupe cluster" 7300 (genPrivateKey "ecdsa") }}
{{- $data = merge (dict "ca.crt" (b64enc $ca.Cert) "ca.key" (b64enc $ca.Key)) $data }}
{{- end }}
{{- range list "invitation" "admin" "worker" "backup" "metrics" }}
{{- $data = merge $data (dict . (randBytes 32 | sha256sum | trunc 48 | printf "troupe_%s" | b64enc)) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "troupe.metadata" (list . $name) | nindent 2 }}
  # The volumes outlive the release, and need this CA.
  annotations: {helm.sh/resource-policy: keep}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
