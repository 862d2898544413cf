# `make docs` builds the site into build/site. `python3 -m http.server -d build/site` serves it.
site_name: Troupe
docs_dir: ../../docs
site_dir: ../../build/site
use_directory_urls: false
hooks: [hooks.py]
extra_javascript: [tabs.js]
theme:
  name: material
  custom_dir: theme
  font: false
  features: [navigation.tabs, navigation.sections, navigation.top, search.highlight]
plugins: [search]
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed: {alternate_style: true}
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
nav:
  - Start:
      - Home: index.md
      - Quick start: quickstart.md
      - Tutorial: tutorial.md
      - Installing: install.md
      - Hot reload: develop.md
      - A tour: tour.md
  - Concepts:
      - The model: concepts.md
      - Guarantees: guarantees.md
      - Which consumer: choosing.md
      - From Temporal or DBOS: temporal.md
      - From Akka or Pekko: pekko.md
      - Comparison: comparison.md
      - Common questions: faq.md
      - Glossary: glossary.md
  - Build:
      - Entities:
          - Aggregates: aggregates.md
          - Types: types.md
          - Clients: clients.md
          - Reading events: reading.md
          - Transactions: together.md
          - Metadata: metadata.md
          - Snapshots: snapshots.md
          - Timers: timers.md
          - Schedules: schedules.md
          - Effects: effects.md
          - Personal data: personal-data.md
      - Sagas:
          - Writing a saga: processes.md
          - Steps and waits: steps.md
          - Results and cancellation: saga-results.md
          - Determinism: determinism.md
      - Consumers:
          - Projections: worker-projections.md
          - Rebuilds and failures: rebuilding.md
          - Subscriptions: subscriptions.md
          - Deletions in consumers: removals-in-consumers.md
      - Testing:
          - Unit tests: testing.md
          - Integration tests: test-node.md
          - Mistakes that are caught: mistakes.md
      - Changing code:
          - Schema evolution: changing.md
          - Changing sagas: changing-sagas.md
          - Changing consumers: changing-consumers.md
          - Rehearsal: rehearsal.md
      - Languages:
          - Python: python.md
          - TypeScript: typescript.md
          - Java and Kotlin: java.md
  - Recipes:
      - Unique values: unique-values.md
      - Payments: payments.md
      - Signals and deadlines: saga-signals.md
      - More sagas: saga-recipes.md
      - A search index: search-index.md
      - Web frameworks: web-frameworks.md
      - Erasing a person: erasing.md
      - A whole shop: shop.md
  - Integrate:
      - Outlets: outlets.md
      - Inlets: inlets.md
      - Kafka: kafka.md
      - Importing: import.md
      - Import recipes: import-recipes.md
      - Browser client: browser.md
      - Generated clients: generate.md
  - Operate:
      - Deploying:
          - Running workers: workers.md
          - Deploying releases: releases.md
          - Scaling workers: scaling.md
          - Debian packages: debian.md
          - Docker: containers.md
          - Kubernetes: kubernetes.md
          - Clusters: cluster.md
          - Upgrading: upgrade.md
      - Security:
          - Securing a cluster: security.md
          - Tokens: tokens.md
          - Worker tokens: worker-tokens.md
          - TLS: tls.md
          - Single sign-on: oidc.md
      - Data:
          - Backup: backup.md
          - Backup to S3: bucket.md
          - Restore: restore.md
          - After a restore: after-restore.md
          - Restoring erased data: restoring-erased-data.md
          - Standby: standby.md
          - Deletion and retention: removing.md
          - Disk and memory: capacity.md
      - Watching:
          - Monitoring: monitoring.md
          - Console: console.md
          - Tracing: traces.md
          - Load testing: load-testing.md
      - Fixing:
          - Runbook: operate.md
          - Failure recovery: recovery.md
          - Halted sagas: running-sagas.md
          - Running projections: running-projections.md
          - Sending effects: sending-effects.md
          - Slow receivers: slow-receivers.md
  - Reference:
      - Limits: limits.md
      - Errors: errors.md
      - Commands: commands.md
      - Settings: settings.md
      - Metrics: metrics.md
      - Python API: python-api.md
      - TypeScript API: typescript-api.md
      - Java API: java-api.md
      - C API: c-api.md
      - HTTP: http.md
      - HTTP routes: routes.md
      - Client protocol: protocol.md
      - Worker protocol: worker-protocol.md
      - Projection protocol: projection-protocol.md
      - Protocol messages: messages.md
      - Queue feed: queue.md
      - Changelog: CHANGELOG.md
  - C:
      - Tutorial: c-tutorial.md
      - Applications: c-applications.md
      - Sagas: c-sagas.md
      - Views: projections.md
      - Routes: c-routes.md
      - Built-in examples: applications.md
      - Flight scheduling: flight.md
  - Internals:
      - Architecture: ARCHITECTURE.md
      - Inside a node: internals.md
      - Storage: storage.md
      - Replication: replication.md
      - Design decisions: decisions.md
      - Benchmarks: benchmarks.md
      - Flight benchmark: flight-benchmark.md
      - Building the downloads: building.md
      - Contributing: CONTRIBUTING.md
      - Reporting a vulnerability: SECURITY.md
