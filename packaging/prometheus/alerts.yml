# Alerts for Prometheus. A job is one cluster, and its name begins with "troupe". The nodes judge for
# themselves, and `troupe status` says which node it is and the command that helps. The rules add what
# a node cannot say or judge: that it cannot be scraped, what its disk will do, how many calls fail, how
# long a replica may be behind, and how old the last backup may be.
groups:
  - name: troupe
    rules:
      - alert: TroupeHistoriesDiverged
        expr: max by (job) (troupe_trouble{kind="histories_diverged"}) == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Nodes of {{ $labels.job }} have different committed records. Keep all data directories."
          runbook: docs/operate.md#troupehistoriesdiverged
      - alert: TroupeMajorityLost
        expr: max by (job) (troupe_trouble{kind="majority_lost"}) == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Shards of {{ $labels.job }} have no quorum, and serve no calls."
          runbook: docs/operate.md#troupemajoritylost
      - alert: TroupeScrapeFailing
        expr: max by (job) (up{job=~"troupe.*"}) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "No node of {{ $labels.job }} can be scraped, so no other alert can fire."
          runbook: docs/operate.md#troupescrapefailing
      - alert: TroupeScrapeFailing
        expr: |
          up{job=~"troupe.*"} == 0
          and on (job) max by (job) (up) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} cannot be scraped."
          runbook: docs/operate.md#troupescrapefailing
      - alert: TroupeDiskFull
        expr: |
          max by (job) (troupe_trouble{kind="disk_full"}) == 1
          or count by (job) (
              predict_linear(troupe_disk_free_bytes[6h], 4 * 3600) < troupe_disk_reserve_bytes
              and time() - process_start_time_seconds > 3600)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A disk of {{ $labels.job }} is full, or will be within four hours."
          runbook: docs/operate.md#troupediskfull
      - alert: TroupeDataDamaged
        expr: max by (job) (troupe_trouble{kind="data_damaged"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A checksum has failed in {{ $labels.job }}."
          runbook: docs/operate.md#troupedatadamaged
      - alert: TroupeNodeDown
        expr: max by (job) (troupe_trouble{kind="node_down"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} does not respond, or a link between two is broken."
          runbook: docs/operate.md#troupenodedown
      - alert: TroupeRedundancyLow
        expr: max by (job) (troupe_trouble{kind="redundancy_low"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Shards of {{ $labels.job }} have too few replicas, or depend on one zone."
          runbook: docs/operate.md#trouperedundancylow
      - alert: TroupeReplicaBehind
        expr: sum by (job, peer) (troupe_replicas_behind) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.job }} is behind: stop no other node."
          runbook: docs/operate.md#troupereplicabehind
      - alert: TroupeNodeSlow
        expr: max by (job) (troupe_trouble{kind="node_slow"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} does not keep up."
          runbook: docs/operate.md#troupenodeslow
      - alert: TroupeOverloaded
        expr: max by (job) (troupe_trouble{kind="overloaded"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} rejects calls, or is short of memory."
          runbook: docs/operate.md#troupeoverloaded
      - alert: TroupeRequestsFailing
        expr: |
          sum by (job) (rate(troupe_request_failures_total[5m]))
            > 0.05 * sum by (job) (rate(troupe_requests_total{kind=~"command|query|view"}[5m]))
          and sum by (job) (increase(troupe_request_failures_total[5m])) >= 10
          and sum by (job) (increase(troupe_request_failures_total[1m])) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "More than 5 % of the calls to {{ $labels.job }} fail with server errors."
          runbook: docs/operate.md#trouperequestsfailing
      - alert: TroupeProcessStopped
        expr: max by (job) (troupe_trouble{kind="process_stopped"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A process manager of {{ $labels.job }} is halted or stalled."
          runbook: docs/operate.md#troupeprocessstopped
      - alert: TroupeWorkerMissing
        expr: max by (job) (troupe_trouble{kind="worker_missing"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A type of {{ $labels.job }} has no worker."
          runbook: docs/operate.md#troupeworkermissing
      - alert: TroupeCallsUnserved
        expr: |
          max by (job) (troupe_trouble{kind="calls_unserved"}) == 1
          or sum by (job) (increase(troupe_type_unserved_calls_total[45s])) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Calls to {{ $labels.job }} fail because no connected worker can read them."
          runbook: docs/operate.md#troupecallsunserved
      - alert: TroupeWorkersSaturated
        expr: max by (job) (troupe_trouble{kind="workers_saturated"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Calls to {{ $labels.job }} wait for busy workers."
          runbook: docs/operate.md#troupeworkerssaturated
      - alert: TroupeProjectionStuck
        expr: max by (job) (troupe_trouble{kind="projection_stuck"}) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A view of {{ $labels.job }} is stalled or has parked events."
          runbook: docs/operate.md#troupeprojectionstuck
      - alert: TroupeOutletStuck
        expr: max by (job) (troupe_trouble{kind="outlet_stuck"}) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "An outlet of {{ $labels.job }} does not publish its events."
          runbook: docs/operate.md#troupeoutletstuck
      - alert: TroupeInletStuck
        expr: max by (job) (troupe_trouble{kind="inlet_stuck"}) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "An inlet of {{ $labels.job }} takes no messages, or has parked some."
          runbook: docs/operate.md#troupeinletstuck
      - alert: TroupeQuarantined
        expr: max by (job) (troupe_trouble{kind="quarantined"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has quarantined an entity."
          runbook: docs/operate.md#troupequarantined
      - alert: TroupeStatesDiffer
        expr: max by (job) (troupe_trouble{kind="states_differ"}) == 1
        labels:
          severity: warning
        annotations:
          summary: "Workers of {{ $labels.job }} have had states that their events do not give."
          runbook: docs/operate.md#troupestatesdiffer
      - alert: TroupeEntitiesLocked
        expr: max by (job) (troupe_trouble{kind="entities_locked"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Entities of {{ $labels.job }} are locked, and serve no calls."
          runbook: docs/operate.md#troupeentitieslocked
      - alert: TroupeTimersStuck
        expr: max by (job) (troupe_trouble{kind="timers_stuck"}) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Timers of {{ $labels.job }} fail or are late."
          runbook: docs/operate.md#troupetimersstuck
      - alert: TroupeEffectsUnsent
        expr: max by (job) (troupe_trouble{kind="effects_unsent"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No node of {{ $labels.job }} sends its effects."
          runbook: docs/operate.md#troupeeffectsunsent
      - alert: TroupeEffectsParked
        expr: max by (job) (troupe_trouble{kind="effects_parked"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Effects of {{ $labels.job }} have failed, and are parked."
          runbook: docs/operate.md#troupeeffectsparked
      - alert: TroupeSweepStuck
        expr: max by (job) (troupe_trouble{kind="sweep_stuck"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} keeps data that is due to be removed."
          runbook: docs/operate.md#troupesweepstuck
      - alert: TroupeScrubOverdue
        expr: max by (job) (troupe_trouble{kind="scrub_overdue"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} has not verified its data for too long."
          runbook: docs/operate.md#troupescruboverdue
      - alert: TroupeCertificateEnding
        expr: max by (job) (troupe_trouble{kind="certificate_ending"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A certificate of {{ $labels.job }} expires soon, has expired, or was not renewed."
          runbook: docs/operate.md#troupecertificateending
      - alert: TroupeTokenExpiring
        expr: max by (job) (troupe_trouble{kind="token_expiring"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A token of {{ $labels.job }} expires soon, or has expired."
          runbook: docs/operate.md#troupetokenexpiring
      # For a daily backup; set it a little above your own interval.
      - alert: TroupeBackupOld
        expr: time() - max by (job) (troupe_backup_last_timestamp_seconds) > 26 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has completed no backup in the last 26 hours."
          runbook: docs/operate.md#troupebackupold
      - alert: TroupeClockOff
        expr: max by (job) (troupe_trouble{kind="clock_off"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clocks of {{ $labels.job }} disagree."
          runbook: docs/operate.md#troupeclockoff
      - alert: TroupeVersionsDiffer
        expr: max by (job) (troupe_trouble{kind="versions_differ"}) == 1
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: "The nodes of {{ $labels.job }} have run different versions for six hours."
          runbook: docs/operate.md#troupeversionsdiffer
      - alert: TroupeCatalogFilling
        expr: max by (job) (troupe_trouble{kind="catalog_filling"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The catalog of {{ $labels.job }} is near a limit, at which new releases of workers are refused."
          runbook: docs/operate.md#troupecatalogfilling
      - alert: TroupeBackupStalled
        expr: max by (job) (troupe_trouble{kind="backup_stalled"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of {{ $labels.job }} has stalled."
          runbook: docs/operate.md#troupebackupstalled
      - alert: TroupeIssuerUnreachable
        expr: max by (job) (troupe_trouble{kind="issuer_unreachable"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} cannot get the keys of an OpenID provider."
          runbook: docs/operate.md#troupeissuerunreachable
