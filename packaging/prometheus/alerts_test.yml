# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - name: each trouble is one alert for its cluster once it lasts, and ends with it
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="majority_lost"}
        values: 0x1 1x7 0x100
      - series: troupe_trouble{job="troupe",instance="b",kind="majority_lost"}
        values: 0x1 1x7 0x100
      - series: troupe_trouble{job="troupe",instance="a",kind="disk_full"}
        values: 0x11 1x7 0x90
      - series: troupe_trouble{job="troupe",instance="b",kind="disk_full"}
        values: 0x11 1x7 0x90
      - series: troupe_trouble{job="troupe",instance="a",kind="node_down"}
        values: 0x21 1x7 0x80
      - series: troupe_trouble{job="troupe",instance="b",kind="node_down"}
        values: 0x21 1x7 0x80
      - series: troupe_trouble{job="troupe",instance="a",kind="node_slow"}
        values: 0x31 1x7 0x70
      - series: troupe_trouble{job="troupe",instance="b",kind="node_slow"}
        values: 0x31 1x7 0x70
      - series: troupe_trouble{job="troupe",instance="a",kind="overloaded"}
        values: 0x41 1x7 0x60
      - series: troupe_trouble{job="troupe",instance="b",kind="overloaded"}
        values: 0x41 1x7 0x60
      - series: troupe_trouble{job="troupe",instance="a",kind="process_stopped"}
        values: 0x51 1x7 0x50
      - series: troupe_trouble{job="troupe",instance="b",kind="process_stopped"}
        values: 0x51 1x7 0x50
      - series: troupe_trouble{job="troupe",instance="a",kind="projection_stuck"}
        values: 0x61 1x7 0x40
      - series: troupe_trouble{job="troupe",instance="b",kind="projection_stuck"}
        values: 0x61 1x7 0x40
      - series: troupe_trouble{job="troupe",instance="a",kind="quarantined"}
        values: 0x71 1x7 0x30
      - series: troupe_trouble{job="troupe",instance="b",kind="quarantined"}
        values: 0x71 1x7 0x30
      - series: troupe_trouble{job="troupe",instance="a",kind="certificate_ending"}
        values: 0x81 1x7 0x20
      - series: troupe_trouble{job="troupe",instance="b",kind="certificate_ending"}
        values: 0x81 1x7 0x20
      - series: troupe_trouble{job="troupe",instance="a",kind="clock_off"}
        values: 0x91 1x7 0x10
      - series: troupe_trouble{job="troupe",instance="b",kind="clock_off"}
        values: 0x91 1x7 0x10
      - series: troupe_trouble{job="troupe",instance="a",kind="timers_stuck"}
        values: 0x1 1x7 0x100
      - series: troupe_trouble{job="troupe",instance="a",kind="effects_unsent"}
        values: 0x11 1x7 0x90
      - series: troupe_trouble{job="troupe",instance="a",kind="effects_parked"}
        values: 0x21 1x7 0x80
    alert_rule_test:
      - {alertname: TroupeTimersStuck, eval_time: 2m}
      - {alertname: TroupeTimersStuck, eval_time: 10m}
      - alertname: TroupeTimersStuck
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "Timers of troupe fail or are late."
              runbook: docs/operate.md#troupetimersstuck
      - {alertname: TroupeEffectsUnsent, eval_time: 12m}
      - {alertname: TroupeEffectsUnsent, eval_time: 20m}
      - alertname: TroupeEffectsUnsent
        eval_time: 17m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "No node of troupe sends its effects."
              runbook: docs/operate.md#troupeeffectsunsent
      - {alertname: TroupeEffectsParked, eval_time: 22m}
      - {alertname: TroupeEffectsParked, eval_time: 30m}
      - alertname: TroupeEffectsParked
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "Effects of troupe have failed, and are parked."
              runbook: docs/operate.md#troupeeffectsparked
      - {alertname: TroupeMajorityLost, eval_time: 2m}
      - {alertname: TroupeMajorityLost, eval_time: 10m}
      - alertname: TroupeMajorityLost
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "Shards of troupe have no quorum, and serve no calls."
              runbook: docs/operate.md#troupemajoritylost
      - {alertname: TroupeDiskFull, eval_time: 12m}
      - {alertname: TroupeDiskFull, eval_time: 20m}
      - alertname: TroupeDiskFull
        eval_time: 17m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "A disk of troupe is full, or will be within four hours."
              runbook: docs/operate.md#troupediskfull
      - {alertname: TroupeNodeDown, eval_time: 22m}
      - {alertname: TroupeNodeDown, eval_time: 30m}
      - alertname: TroupeNodeDown
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "A node of troupe does not respond, or a link between two is broken."
              runbook: docs/operate.md#troupenodedown
      - {alertname: TroupeNodeSlow, eval_time: 32m}
      - {alertname: TroupeNodeSlow, eval_time: 40m}
      - alertname: TroupeNodeSlow
        eval_time: 37m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "A node of troupe does not keep up."
              runbook: docs/operate.md#troupenodeslow
      - {alertname: TroupeOverloaded, eval_time: 42m}
      - {alertname: TroupeOverloaded, eval_time: 50m}
      - alertname: TroupeOverloaded
        eval_time: 47m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "troupe rejects calls, or is short of memory."
              runbook: docs/operate.md#troupeoverloaded
      - {alertname: TroupeProcessStopped, eval_time: 52m}
      - {alertname: TroupeProcessStopped, eval_time: 60m}
      - alertname: TroupeProcessStopped
        eval_time: 57m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "A process manager of troupe is halted or stalled."
              runbook: docs/operate.md#troupeprocessstopped
      - {alertname: TroupeProjectionStuck, eval_time: 62m}
      - {alertname: TroupeProjectionStuck, eval_time: 70m}
      - alertname: TroupeProjectionStuck
        eval_time: 67m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "A view of troupe is stalled or has parked events."
              runbook: docs/operate.md#troupeprojectionstuck
      - {alertname: TroupeQuarantined, eval_time: 72m}
      - {alertname: TroupeQuarantined, eval_time: 80m}
      - alertname: TroupeQuarantined
        eval_time: 77m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "troupe has quarantined an entity."
              runbook: docs/operate.md#troupequarantined
      - {alertname: TroupeCertificateEnding, eval_time: 82m}
      - {alertname: TroupeCertificateEnding, eval_time: 90m}
      - alertname: TroupeCertificateEnding
        eval_time: 87m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "A certificate of troupe expires soon, has expired, or was not renewed."
              runbook: docs/operate.md#troupecertificateending
      - {alertname: TroupeClockOff, eval_time: 92m}
      - {alertname: TroupeClockOff, eval_time: 100m}
      - alertname: TroupeClockOff
        eval_time: 97m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "The clocks of troupe disagree."
              runbook: docs/operate.md#troupeclockoff

  - name: a failed scrape is an alert of its own, and no lost majority; a restart and other jobs are no alert
    interval: 1m
    input_series:
      - series: up{job="troupe",instance="a"}
        values: 1 0 1 1 1 0x15
      - series: up{job="troupe",instance="b"}
        values: 1x14 0x5
      - series: up{job="other",instance="c"}
        values: 0x20
    alert_rule_test:
      - {alertname: TroupeScrapeFailing, eval_time: 1m30s}
      - {alertname: TroupeScrapeFailing, eval_time: 4m}
      - {alertname: TroupeNodeDown, eval_time: 10m}
      - {alertname: TroupeMajorityLost, eval_time: 10m}
      - {alertname: TroupeMajorityLost, eval_time: 19m}
      - alertname: TroupeScrapeFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning, instance: "a"}
            exp_annotations:
              summary: "a of troupe cannot be scraped."
              runbook: docs/operate.md#troupescrapefailing
      - alertname: TroupeScrapeFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "No node of troupe can be scraped, so no other alert can fire."
              runbook: docs/operate.md#troupescrapefailing

  - name: a disk that will be full in four hours; not one that has days, nor in the first hour
    interval: 1m
    input_series:
      - series: troupe_disk_free_bytes{job="troupe",instance="a"}
        values: 3000-10x120
      - series: troupe_disk_reserve_bytes{job="troupe",instance="a"}
        values: 256x120
      - series: process_start_time_seconds{job="troupe",instance="a"}
        values: 0x120
      - series: troupe_disk_free_bytes{job="troupe-calm",instance="b"}
        values: 30000-10x120
      - series: troupe_disk_reserve_bytes{job="troupe-calm",instance="b"}
        values: 256x120
      - series: process_start_time_seconds{job="troupe-calm",instance="b"}
        values: 0x120
    alert_rule_test:
      - {alertname: TroupeDiskFull, eval_time: 55m}
      - alertname: TroupeDiskFull
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "A disk of troupe is full, or will be within four hours."
              runbook: docs/operate.md#troupediskfull

  - name: a type without a worker, and calls that no connected worker can read
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="worker_missing"}
        values: 0x1 1x7 0x20
      - series: troupe_trouble{job="troupe",instance="b",kind="worker_missing"}
        values: 0x1 1x7 0x20
      - series: troupe_trouble{job="troupe",instance="a",kind="calls_unserved"}
        values: 0x11 1x7 0x10
    alert_rule_test:
      - {alertname: TroupeWorkerMissing, eval_time: 2m}
      - {alertname: TroupeWorkerMissing, eval_time: 10m}
      - alertname: TroupeWorkerMissing
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "A type of troupe has no worker."
              runbook: docs/operate.md#troupeworkermissing
      - {alertname: TroupeCallsUnserved, eval_time: 7m}
      - {alertname: TroupeCallsUnserved, eval_time: 20m}
      - alertname: TroupeCallsUnserved
        eval_time: 17m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "Calls to troupe fail because no connected worker can read them."
              runbook: docs/operate.md#troupecallsunserved

  - name: calls that keep waiting in vain for a worker; not those of one deploy
    interval: 10s
    input_series:
      - series: troupe_type_unserved_calls_total{job="troupe",instance="a",type="order"}
        values: 0x5 2+2x29 60x30
      - series: troupe_type_unserved_calls_total{job="troupe-deploy",instance="b",type="order"}
        values: 0x5 40x60
    alert_rule_test:
      - {alertname: TroupeCallsUnserved, eval_time: 1m30s}
      - {alertname: TroupeCallsUnserved, eval_time: 7m}
      - alertname: TroupeCallsUnserved
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "Calls to troupe fail because no connected worker can read them."
              runbook: docs/operate.md#troupecallsunserved

  - name: workers that stay saturated
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="workers_saturated"}
        values: 0x4 1x9 0x9
    alert_rule_test:
      - {alertname: TroupeWorkersSaturated, eval_time: 6m}
      - {alertname: TroupeWorkersSaturated, eval_time: 20m}
      - alertname: TroupeWorkersSaturated
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "Calls to troupe wait for busy workers."
              runbook: docs/operate.md#troupeworkerssaturated

  - name: a tenth of the calls fails; not a hundredth, a few on an idle cluster, or one burst
    interval: 10s
    input_series:
      - series: troupe_requests_total{job="troupe",instance="a",kind="command"}
        values: 0+100x120
      - series: troupe_requests_total{job="troupe",instance="a",kind="feed"}
        values: 0+10000x120
      - series: troupe_request_failures_total{job="troupe",instance="a",door="rpc"}
        values: 0+10x60 600x60
      - series: troupe_requests_total{job="troupe-calm",instance="b",kind="command"}
        values: 0+100x120
      - series: troupe_request_failures_total{job="troupe-calm",instance="b",door="rpc"}
        values: 0+1x120
      - series: troupe_requests_total{job="troupe-idle",instance="c",kind="command"}
        values: 0+0.2x120
      - series: troupe_request_failures_total{job="troupe-idle",instance="c",door="rpc"}
        values: 0+0.2x120
      - series: troupe_requests_total{job="troupe-burst",instance="d",kind="command"}
        values: 0+100x120
      - series: troupe_request_failures_total{job="troupe-burst",instance="d",door="rpc"}
        values: 0x24 500x96
    alert_rule_test:
      - {alertname: TroupeRequestsFailing, eval_time: 1m}
      - {alertname: TroupeRequestsFailing, eval_time: 12m}
      - alertname: TroupeRequestsFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "More than 5 % of the calls to troupe fail with server errors."
              runbook: docs/operate.md#trouperequestsfailing

  - name: a replica that stays behind; not one that catches up after a restart
    interval: 1m
    input_series:
      - series: troupe_replicas_behind{job="troupe",instance="a",peer="3"}
        values: 0 4 4 0x6 2x10 0x5
      - series: troupe_replicas_behind{job="troupe",instance="b",peer="3"}
        values: 0 5 0x25
      - series: troupe_replicas_behind{job="troupe",instance="a",peer="2"}
        values: 0x27
    alert_rule_test:
      - {alertname: TroupeReplicaBehind, eval_time: 2m30s}
      - {alertname: TroupeReplicaBehind, eval_time: 8m}
      - {alertname: TroupeReplicaBehind, eval_time: 24m}
      - alertname: TroupeReplicaBehind
        eval_time: 17m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning, peer: "3"}
            exp_annotations:
              summary: "Node 3 of troupe is behind: stop no other node."
              runbook: docs/operate.md#troupereplicabehind

  - name: backups that have stopped; a node that knows of an older one does not count
    interval: 5m
    input_series:
      - series: troupe_backup_last_timestamp_seconds{job="troupe",instance="a"}
        values: 60x240 72000x600
      - series: troupe_backup_last_timestamp_seconds{job="troupe",instance="b"}
        values: 60x840
    alert_rule_test:
      - {alertname: TroupeBackupOld, eval_time: 30h}
      - {alertname: TroupeBackupOld, eval_time: 45h}
      - alertname: TroupeBackupOld
        eval_time: 47h
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "troupe has completed no backup in the last 26 hours."
              runbook: docs/operate.md#troupebackupold

  - name: a cluster that never had a backup
    interval: 5m
    input_series:
      - series: troupe_backup_last_timestamp_seconds{job="troupe",instance="a"}
        values: 0x340
    alert_rule_test:
      - alertname: TroupeBackupOld
        eval_time: 27h
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "troupe has completed no backup in the last 26 hours."
              runbook: docs/operate.md#troupebackupold

  - name: a token about to expire, until it is revoked
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="token_expiring"}
        values: 0 1x5 0x5
    alert_rule_test:
      - {alertname: TroupeTokenExpiring, eval_time: 1m30s}
      - {alertname: TroupeTokenExpiring, eval_time: 9m}
      - alertname: TroupeTokenExpiring
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "A token of troupe expires soon, or has expired."
              runbook: docs/operate.md#troupetokenexpiring

  - name: an upgrade that is not finished; not one that is in progress
    interval: 5m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="versions_differ"}
        values: 1x90
    alert_rule_test:
      - {alertname: TroupeVersionsDiffer, eval_time: 1h}
      - alertname: TroupeVersionsDiffer
        eval_time: 7h
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "The nodes of troupe have run different versions for six hours."
              runbook: docs/operate.md#troupeversionsdiffer

  - name: the catalog fills
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="catalog_filling"}
        values: 0x5 1x20
    alert_rule_test:
      - {alertname: TroupeCatalogFilling, eval_time: 5m}
      - alertname: TroupeCatalogFilling
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "The catalog of troupe is near a limit, at which new releases of workers are refused."
              runbook: docs/operate.md#troupecatalogfilling

  - name: the continuous backup stalls
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="backup_stalled"}
        values: 0x5 1x20
    alert_rule_test:
      - {alertname: TroupeBackupStalled, eval_time: 7m}
      - alertname: TroupeBackupStalled
        eval_time: 9m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "The continuous backup of troupe has stalled."
              runbook: docs/operate.md#troupebackupstalled

  - name: an OpenID provider is down
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="issuer_unreachable"}
        values: 0x5 1x20
    alert_rule_test:
      - {alertname: TroupeIssuerUnreachable, eval_time: 7m}
      - alertname: TroupeIssuerUnreachable
        eval_time: 9m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "A node of troupe cannot get the keys of an OpenID provider."
              runbook: docs/operate.md#troupeissuerunreachable

  - name: entities stay locked
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="entities_locked"}
        values: 0x5 1x30
    alert_rule_test:
      - {alertname: TroupeEntitiesLocked, eval_time: 6m}
      - alertname: TroupeEntitiesLocked
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "Entities of troupe are locked, and serve no calls."
              runbook: docs/operate.md#troupeentitieslocked

  - name: an outlet is stuck
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="outlet_stuck"}
        values: 0x5 1x30
    alert_rule_test:
      - {alertname: TroupeOutletStuck, eval_time: 7m}
      - alertname: TroupeOutletStuck
        eval_time: 9m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "An outlet of troupe does not publish its events."
              runbook: docs/operate.md#troupeoutletstuck

  - name: an inlet is stuck
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="inlet_stuck"}
        values: 0x5 1x30
    alert_rule_test:
      - {alertname: TroupeInletStuck, eval_time: 7m}
      - alertname: TroupeInletStuck
        eval_time: 9m
        exp_alerts:
          - exp_labels: {job: troupe, severity: critical}
            exp_annotations:
              summary: "An inlet of troupe takes no messages, or has parked some."
              runbook: docs/operate.md#troupeinletstuck

  - name: low redundancy
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="redundancy_low"}
        values: 0x5 1x30
    alert_rule_test:
      - {alertname: TroupeRedundancyLow, eval_time: 14m}
      - alertname: TroupeRedundancyLow
        eval_time: 17m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "Shards of troupe have too few replicas, or depend on one zone."
              runbook: docs/operate.md#trouperedundancylow

  - name: states differ
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="states_differ"}
        values: 0x5 1x30
    alert_rule_test:
      - {alertname: TroupeStatesDiffer, eval_time: 4m}
      - alertname: TroupeStatesDiffer
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "Workers of troupe have had states that their events do not give."
              runbook: docs/operate.md#troupestatesdiffer

  - name: a scrub is overdue
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="scrub_overdue"}
        values: 0x5 1x90
    alert_rule_test:
      - {alertname: TroupeScrubOverdue, eval_time: 60m}
      - alertname: TroupeScrubOverdue
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "A node of troupe has not verified its data for too long."
              runbook: docs/operate.md#troupescruboverdue

  - name: a sweep is stuck
    interval: 1m
    input_series:
      - series: troupe_trouble{job="troupe",instance="a",kind="sweep_stuck"}
        values: 0x5 1x30
    alert_rule_test:
      - {alertname: TroupeSweepStuck, eval_time: 15m}
      - alertname: TroupeSweepStuck
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: troupe, severity: warning}
            exp_annotations:
              summary: "troupe keeps data that is due to be removed."
              runbook: docs/operate.md#troupesweepstuck
