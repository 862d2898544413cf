{{- $name := .Release.Name }}
{{- $selector := dict "matchLabels" (dict "app" $name) | toJson }}
# The names of the pods, which they need before they are ready.
apiVersion: v1
kind: Service
metadata: {{- include "troupe.metadata" (list . $name) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ quote $name }}}
  ports: [{name: rpc, port: 7470}, {name: nodes, port: 7471}, {name: http, port: 7480}]
---
# For callers: the pods that are ready.
apiVersion: v1
kind: Service
metadata: {{- include "troupe.metadata" (list . (printf "%s-ready" $name)) | nindent 2 }}
spec:
  selector: {app: {{ quote $name }}}
  ports: [{name: rpc, port: 7470}, {name: http, port: 7480}]
---
# Three replicas of a shard can do without one.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "troupe.metadata" (list . $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {{ $selector }}
{{- if not .Values.standby.of }}
{{- if and (eq .Values.zones "required") (gt (int .Values.replicas) 3) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail "zones: more than three nodes must know their zones, which Kubernetes tells a pod from 1.35 on" }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "troupe.metadata" (list . $name) | nindent 2 }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ .Values.replicas }}
  # No node of a stopped cluster is ready before a majority runs. Updates still go one by one.
  podManagementPolicy: Parallel
  selector: {{ $selector }}
  template:
    metadata:
      labels: {{ merge (include "troupe.labels" (list . $name) | fromYaml) (.Values.podLabels | default dict) | toJson }}
      {{- $checksum := list .Values.settings .Values.issuers | toJson | sha256sum }}
      annotations: {{ merge (dict "checksum/settings" $checksum) (.Values.podAnnotations | default dict) | toJson }}
    spec:
      {{- include "troupe.pod" (list . .Values) | nindent 6 }}
      affinity: {{ toJson .Values.affinity }}
      priorityClassName: {{ toJson .Values.priorityClassName }}
      # The wait of the preStop hook, and a minute to hand the shards over.
      terminationGracePeriodSeconds: {{ add .Values.waitMinutes 1 | mul 60 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: {{ $selector }}
        {{- if ne .Values.zones "none" }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ eq .Values.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{ $selector }}
        {{- end }}
      containers:
        - name: troupe
          image: {{ include "troupe.image" . | quote }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- if ne .Values.zones "none" }}
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            {{- end }}
            {{- include "troupe.items" .Values.env | indent 12 }}
          command: [tini, --, sh, -c, 'exec trouped ${ZONE:+--zone="$ZONE"} "$@"', sh]
          args:
            - --config=/etc/troupe/trouped.conf
            - --name=$(POD)
            - --advertise-rpc=tls+tcp://$(POD).{{ include "troupe.domain" . }}:7470
            - --advertise-cluster=tcp://$(POD).{{ include "troupe.domain" . }}:7471
          ports:
            - {name: rpc, containerPort: 7470}
            - {name: nodes, containerPort: 7471}
            - {name: http, containerPort: 7480}
          {{- if gt (int .Values.replicas) 2 }}
          # A node goes on serving until the others have caught up and can do without it.
          lifecycle:
            preStop:
              exec: {command: [sh, -c, 'troupe cluster can-stop "$POD" --data /data --wait {{ .Values.waitMinutes }}m']}
          {{- end }}
          {{- include "troupe.probes" (list $ "HTTPS") | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          securityContext: {{ include "troupe.confined" . }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: settings, mountPath: /etc/troupe, readOnly: true}
            - {name: bootstrap, mountPath: /run/troupe, readOnly: true}
            {{- include "troupe.items" .Values.volumeMounts | indent 12 }}
      volumes:
        - {name: settings, configMap: {name: {{ quote $name }}}}
        - {name: bootstrap, secret: {secretName: {{ include "troupe.secret" . | quote }}, defaultMode: 0440}}
        {{- include "troupe.items" .Values.volumes | indent 8 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "troupe.claim" . | nindent 8 }}
{{- end }}
