{{- range $key, $given := empty .Values.standby.of | ternary .Values.workers dict }}
{{- $worker := mergeOverwrite (deepCopy $.Values.workerDefaults) $given }}
{{- $name := printf "%s-worker-%s" $.Release.Name $key }}
{{- if eq (empty $worker.command) (empty $worker.module) }}
{{- fail (printf "workers.%s needs either a command or a module" $key) }}
{{- end }}
{{- if and $worker.tokenSecret $worker.tokenAudience }}
{{- fail (printf "workers.%s has both tokenSecret and tokenAudience" $key) }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "troupe.metadata" (list $ $name) | nindent 2 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "troupe.metadata" (list $ $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ quote $name }}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "troupe.metadata" (list $ $name) | nindent 2 }}
spec:
  {{- if not $worker.autoscaling.types }}
  replicas: {{ $worker.replicas }}
  {{- end }}
  # A release that the nodes reject never gets ready, and so replaces no worker.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}}
  selector: {matchLabels: {app: {{ quote $name }}}}
  template:
    metadata:
      labels: {{- include "troupe.labels" (list $ $name) | nindent 8 }}
    spec:
      {{- include "troupe.pod" (list $ $worker) | nindent 6 }}
      serviceAccountName: {{ quote $name }}
      # A busy worker serves for up to five minutes, until its entities have moved.
      terminationGracePeriodSeconds: 330
      containers:
        - name: worker
          image: {{ required (printf "workers.%s needs an image" $key) $worker.image | quote }}
          command: [troupe, work, --workers={{ $worker.processes }}, "--health=0.0.0.0:7480"]
          args: {{ empty $worker.module | ternary (prepend $worker.command "--") (list "--module" $worker.module) | toJson }}
          env:
            {{- include "troupe.clientEnv" $ | nindent 12 }}
            {{- include "troupe.items" $worker.env | indent 12 }}
          envFrom: {{ toJson $worker.envFrom }}
          ports: [{name: http, containerPort: 7480}]
          {{- include "troupe.probes" (list $ "HTTP") | nindent 10 }}
          resources: {{ toJson $worker.resources }}
          securityContext: {{ include "troupe.confined" $ }}
          volumeMounts:
            - {name: secrets, mountPath: /run/troupe, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "troupe.items" $worker.volumeMounts | indent 12 }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "troupe.secret" $ | quote }}, items: [{key: ca.crt, path: ca.crt}]}
              {{- if $worker.tokenAudience }}
              - serviceAccountToken: {audience: {{ quote $worker.tokenAudience }}, path: token}
              {{- else if $worker.tokenSecret }}
              - secret: {name: {{ quote $worker.tokenSecret }}, items: [{key: token, path: token}]}
              {{- else }}
              - secret: {name: {{ include "troupe.secret" $ | quote }}, items: [{key: worker, path: token}]}
              {{- end }}
        {{- include "troupe.items" $worker.volumes | indent 8 }}
{{- with $worker.autoscaling.types }}
{{- if gt (int $worker.replicas) (int $worker.autoscaling.maxReplicas) }}
{{- fail (printf "workers.%s has more replicas than autoscaling.maxReplicas" $key) }}
{{- end }}
{{- if not $.Values.monitoring.enabled }}
{{- fail (printf "workers.%s.autoscaling needs monitoring.enabled, which records its metric" $key) }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "troupe.metadata" (list $ $name) | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ quote $name }}}
  minReplicas: {{ $worker.replicas }}
  maxReplicas: {{ $worker.autoscaling.maxReplicas }}
  metrics:
    {{- range . }}
    - type: External
      external:
        metric:
          name: troupe_workers_busy_percent
          selector: {matchLabels: {service: {{ quote $.Release.Name }}, type: {{ quote . }}}}
        target: {type: Value, value: {{ quote $worker.autoscaling.busyPercent }}}
    {{- end }}
{{- end }}
{{- end }}
