{{- /* The continuous backup or, in its place, the standby. They share the key and the credentials. */}}
{{- $backup := .Values.backup }}
{{- $standby := .Values.standby.of }}
{{- if or $backup.url $standby }}
{{- if not (hasPrefix "s3://" ($standby | default $backup.url)) }}
{{- fail "backup.url and standby.of must be s3://BUCKET/PREFIX" }}
{{- end }}
{{- if eq (clean ($standby | default "")) (clean ($backup.url | default "")) }}
{{- fail "backup.url: a promoted standby needs a new prefix" }}
{{- end }}
{{- if and $standby (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) }}
{{- fail "standby.of: this release runs a cluster, which a standby would replace" }}
{{- end }}
{{- range $i := empty $standby | ternary list (untilStep 1 (max .Values.replicas 3 | int) 1) }}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $.Release.Name $i) }}
{{- fail (printf "standby.of: the claim %s has an earlier cluster, which would run beside the new one" .metadata.name) }}
{{- end }}
{{- end }}
{{- $account := printf "%s-backup" .Release.Name }}
{{- $name := empty $standby | ternary $account (printf "%s-standby" .Release.Name) }}
{{- $claim := printf "data-%s-0" .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "troupe.metadata" (list . $account) | nindent 2 }}
  annotations: {{ toJson $backup.serviceAccountAnnotations }}
{{- if $standby }}
---
# The first node finds this claim by its name after the promotion.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "troupe.metadata" (list . $claim) | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false"}
spec: {{- include "troupe.claim" . | nindent 2 }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "troupe.metadata" (list . $name) | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {app: {{ quote $name }}}}
  template:
    metadata:
      labels: {{- include "troupe.labels" (list . $name) | nindent 8 }}
    spec:
      {{- include "troupe.pod" (list . .Values) | nindent 6 }}
      serviceAccountName: {{ quote $account }}
      containers:
        - name: troupe
          image: {{ include "troupe.image" . | quote }}
          {{- if $standby }}
          # The container outlives the promotion, which runs in it. No node starts beside /data/standby.
          command:
            - tini
            - -g
            - --
            - sh
            - -c
            - >-
              [ -d /data/db ] || { mkdir -p /data/standby && troupe "$@"; } || exit;
              echo "The volume has a node's data: clear standby.of."; exec sleep 100000000
            - sh
          ports: [{name: http, containerPort: 7480}]
          {{- include "troupe.probes" (list $ "HTTP") | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          args:
            - restore
            - {{ quote $standby }}
            - --data=/data
            - --health=0.0.0.0:7480
            {{- with .Values.standby.delay }}
            - --delay={{ . }}
            {{- end }}
          {{- else }}
          command: [tini, --, troupe]
          resources: {{ toJson $backup.resources }}
          args:
            - backup
            - {{ quote $backup.url }}
            - --keep={{ $backup.keep }}
          {{- end }}
            - --follow
            {{- if $backup.masterKeySecret }}
            - --master-key=/run/troupe/key
            {{- end }}
          env:
            - {name: TMPDIR, value: {{ empty $standby | ternary "/tmp" "/data" }}}
            {{- include "troupe.clientEnv" . | nindent 12 }}
            {{- include "troupe.items" $backup.env | indent 12 }}
          envFrom: {{ toJson $backup.envFrom }}
          securityContext: {{ include "troupe.confined" . }}
          volumeMounts:
            - {name: secrets, mountPath: /run/troupe, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if $standby }}
            - {name: data, mountPath: /data}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if $standby }}
        - {name: data, persistentVolumeClaim: {claimName: {{ quote $claim }}}}
        {{- end }}
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ include "troupe.secret" . | quote }}
                  items: [{key: ca.crt, path: ca.crt}, {key: backup, path: token}]
              {{- with $backup.masterKeySecret }}
              - secret: {name: {{ quote . }}, items: [{key: key, path: key}]}
              {{- end }}
{{- end }}
