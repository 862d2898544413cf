# Three nodes with TLS and tokens. Put the name of your image in; docs/install.md has the steps.
#
# The names of the pods, which they need before they are ready.
apiVersion: v1
kind: Service
metadata: {name: troupe}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: troupe}
  ports: [{name: rpc, port: 7470}, {name: nodes, port: 7471}, {name: http, port: 7480}]
---
# For callers: the pods that are ready.
apiVersion: v1
kind: Service
metadata: {name: troupe-ready}
spec:
  selector: {app: troupe}
  ports: [{name: rpc, port: 7470}, {name: http, port: 7480}]
---
# Three replicas of a shard can do without one.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: troupe}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: troupe}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: troupe}
spec:
  serviceName: troupe
  replicas: 3
  # No node of a stopped cluster is ready before a majority runs. Updates still go one by one.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: troupe}}
  template:
    metadata: {labels: {app: troupe}}
    spec:
      # The wait of the preStop hook, and a minute to hand the shards over.
      terminationGracePeriodSeconds: 660
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7470
        runAsGroup: 7470
        fsGroup: 7470
        # Else each start would open the node's keys to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: troupe}}
      containers:
        - name: troupe
          image: registry.example.com/troupe:0.21.0
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          command: [tini, --, troupe-member]
          args:
            - $(POD).troupe
            - troupe-0.troupe,troupe-1.troupe,troupe-2.troupe
            - --tls-name=troupe-ready,troupe-ready.$(NAMESPACE).svc
          ports:
            - {name: rpc, containerPort: 7470}
            - {name: nodes, containerPort: 7471}
            - {name: http, containerPort: 7480}
          # A node goes on serving until the others have caught up and can do without it.
          lifecycle:
            preStop:
              exec: {command: [sh, -c, 'troupe cluster can-stop "$POD" --data /data --wait 10m']}
          # Ten minutes to replay the journal. Then "live" is for restarts, "ready" for traffic.
          startupProbe:
            httpGet: {path: /health/started, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: {path: /health/live, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: {path: /health/ready, port: http, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          # The node sizes its budgets and its workers by the limits.
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {cpu: "2", memory: 1Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: invite, mountPath: /run/troupe, readOnly: true}
      volumes:
        - name: invite
          secret: {secretName: troupe, optional: true, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
