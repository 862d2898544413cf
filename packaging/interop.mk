# Other people's SP libraries against running nodes, with TLS and a token too: pynng from PyPI and, when there is a Go
# compiler, mangos through the module proxy. Everything fetched stays in build/interop. Then the packages
# for Python and TypeScript, installed in temporary folders. Not part of `make test-full`, which needs no network.
INTEROP := build/interop
GO_ENV  := GOPATH=$(CURDIR)/$(INTEROP)/go GOCACHE=$(CURDIR)/$(INTEROP)/go-cache GOFLAGS=-modcacherw

# Installs packages of conda-forge into a prefix, unless it exists or there is no micromamba.
conda = [ -d $(1) ] || ! command -v micromamba > /dev/null || micromamba create -q -y -p $(1) -c conda-forge $(2)
# Programs that Debian 12 lacks, or has too old. Those on the PATH go first.
TOOLS := $(CURDIR)/$(INTEROP)/tools
WITH_TOOLS = PATH="$$PATH:$(TOOLS)/bin"
.PHONY: interop-tools
interop-tools:
	$(Q)$(call conda,$(TOOLS),kubernetes-helm docker-compose gradle openjdk=25)

# pynng has no build for Python 3.15.
PYNNG_PYTHON ?= python$(file < tests/interop/.python-version)
.PHONY: interop interop-sp interop-sdks
interop: $(addprefix interop-,metrics kafka history bucket oidc helm webhooks jvm sp sdks upgrade)
interop-sp:
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)[ -x $(INTEROP)/pynng/bin/python ] || $(PYNNG_PYTHON) -m venv $(INTEROP)/pynng
	$(Q)$(INTEROP)/pynng/bin/pip install --quiet --disable-pip-version-check pynng==0.9.0
	$(Q)$(PYTHON) tests/interop/readme_pynng.py
	$(Q)if command -v go > /dev/null; then \
	  (cd tests/interop/mangos && $(GO_ENV) go build -o $(CURDIR)/$(INTEROP)/mangos .); \
	else echo "mangos: skipped, no Go compiler"; rm -f $(INTEROP)/mangos; fi
	$(Q)python3 tests/interop/run.py "$(INTEROP)/pynng/bin/python tests/interop/pynng_client.py" \
	  $(if $(shell command -v go),"$(INTEROP)/mangos")
interop-sdks: sdk interop-tools
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)python3 tests/interop/python.py
	$(Q)python3 tests/interop/python_types.py
	$(Q)python3 tests/interop/typescript.py
	$(Q)python3 tests/interop/develop.py
	$(Q)$(MAKE) --no-print-directory typescript
	$(Q)python3 tests/interop/typescript_schemas.py
	$(Q)python3 tests/interop/express.py
	$(Q)$(PYTHON) tests/interop/missed_changes.py
	$(Q)$(PYTHON) tests/interop/pekko_import.py
	$(Q)$(MAKE) --no-print-directory java
	$(Q)$(PYTHON) tests/interop/pekko_cart.py

# `troupe init java`, and the examples for Spring Boot and Kotlin. This installs into Maven's local repository.
.PHONY: interop-jvm
interop-jvm: install-java interop-tools
	$(Q)$(WITH_TOOLS) $(PYTHON) tests/interop/java_project.py
	$(Q)$(PYTHON) tests/interop/java_tutorial.py
	$(Q)$(PYTHON) tests/interop/jvm_examples.py

# A rolling upgrade from the previous release, which is built once from its commit.
PREVIOUS := fea6bdd0
.PHONY: interop-previous interop-upgrade
interop-previous: $(INTEROP)/$(PREVIOUS).ok
$(INTEROP)/$(PREVIOUS).ok:
	$(Q)mkdir -p $(basename $@) && git archive $(PREVIOUS) | tar -x -C $(basename $@)
	$(Q)$(MAKE) --no-print-directory -C $(basename $@) -j$$(nproc) LINES_ONLY=yes trouped && touch $@
interop-upgrade: interop-previous
	$(Q)$(MAKE) --no-print-directory V=release tools
	$(Q)$(PYTHON) tests/interop/rolling_upgrade.py $(INTEROP)/$(PREVIOUS)

# Backups against a real S3 server. WEED=program uses that SeaweedFS instead of conda-forge's.
WEED ?= $(CURDIR)/$(INTEROP)/seaweedfs/bin/weed
BUCKET_ROUNDS ?= 20
.PHONY: interop-bucket
interop-bucket:
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)[ -x $(WEED) ] || $(call conda,$(CURDIR)/$(INTEROP)/seaweedfs,seaweedfs=4.18)
	$(Q)if [ -x $(WEED) ]; then export WEED=$(WEED); \
	  $(PYTHON) tests/integration/backup_bucket.py && $(PYTHON) tests/integration/backup_follow.py && \
	  $(PYTHON) tests/integration/backup_standby.py && $(PYTHON) tests/interop/bucket.py loss --rounds $(BUCKET_ROUNDS); \
	else echo "SeaweedFS: skipped, no micromamba and no WEED"; fi

.PHONY: interop-oidc
interop-oidc:
	$(Q)$(MAKE) --no-print-directory V=release all typescript
	$(Q)mkdir -p $(INTEROP)/oidc && cd $(INTEROP)/oidc && echo '{}' > package.json && \
	  npm install --silent --no-audit --no-fund --ignore-scripts oidc-provider@9.18.0
	$(Q)$(PYTHON) tests/interop/oidc.py

# The chart at a real API server. KUBERNETES=prefix has helm, kubectl, kube-apiserver and etcd in its bin.
KUBERNETES ?= $(CURDIR)/$(INTEROP)/kubernetes
.PHONY: interop-helm
interop-helm:
	$(Q)$(MAKE) --no-print-directory V=release trouped
	$(Q)$(call conda,$(KUBERNETES),kubernetes-helm kubernetes-server=1.34 kubernetes-client=1.34 etcd)
	$(Q)if [ -d $(KUBERNETES) ]; then PATH=$(KUBERNETES)/bin:$$PATH $(PYTHON) tests/interop/helm.py; \
	else echo "Helm: skipped, no micromamba and no KUBERNETES"; fi

# Porcupine, a public checker of linearizability, judges calls to a cluster with sick nodes. It needs a Go compiler.
# HISTORY="--seconds 600 --seed 1" goes to linearizable.py.
.PHONY: interop-history
interop-history:
	$(Q)$(MAKE) --no-print-directory V=release tools
	$(Q)if command -v go > /dev/null; then \
	  (cd tests/interop/porcupine && $(GO_ENV) go build -o $(CURDIR)/$(INTEROP)/porcupine .) && \
	  $(PYTHON) tests/interop/linearizable.py $(INTEROP)/porcupine $(HISTORY); \
	else echo "porcupine: skipped, no Go compiler"; fi

# The metrics, the alerts and the dashboard with the tools of Prometheus and the types of Grafana. Debian's packages
# are unpacked, not installed: that would start a server.
METRICS := $(INTEROP)/metrics
.PHONY: interop-metrics
interop-metrics:
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)mkdir -p $(METRICS)/npm
	$(Q)cd $(METRICS) && { [ -f unpacked ] || { \
	  apt-get -qq download prometheus python3-prometheus-client python3-decorator && \
	  for deb in *.deb; do dpkg -x $$deb debian || exit 1; done && touch unpacked; }; }
	$(Q)cd $(METRICS)/npm && echo '{}' > package.json && npm install --silent --no-audit --no-fund --ignore-scripts \
	  @grafana/schema@13.2.3 typescript@7
	$(Q)TOOLS=$(METRICS) $(PYTHON) tests/interop/prometheus.py

# Outlets and inlets against a Kafka broker from Maven. Kafka 4 accepts SCRAM only from a newer librdkafka than Debian 12 has, so
# that case uses the one in the wheel of librdkafka's makers.
# KAFKA_EVENTS=1000000 KAFKA_DOWN_SECONDS=600 is the long form.
NEWER_LIBRDKAFKA := $(CURDIR)/$(INTEROP)/kafka/newer/confluent_kafka.libs
.PHONY: interop-kafka-tools interop-kafka
interop-kafka-tools:
	$(Q)$(MAKE) --no-print-directory V=release trouped troupe typescript
	$(Q)[ -x $(INTEROP)/venv/bin/python ] || python3 -m venv $(INTEROP)/venv
	$(Q)[ -f $(NEWER_LIBRDKAFKA)/librdkafka.so.1 ] || { \
	  $(INTEROP)/venv/bin/pip install --quiet --disable-pip-version-check --no-deps --upgrade --only-binary :all: \
	    --python-version "$$($(PYTHON) -c 'import platform; print(platform.python_version())')" \
	    --target $(INTEROP)/kafka/newer confluent-kafka==2.17.0 && \
	  cd $(NEWER_LIBRDKAFKA) && ln -s librdkafka-*.so.1 librdkafka.so.1; }
interop-kafka: interop-kafka-tools
	$(Q)NEWER_LIBRDKAFKA=$(NEWER_LIBRDKAFKA) $(PYTHON) tests/interop/kafka_outlets.py
	$(Q)$(PYTHON) tests/interop/kafka_faults.py
	$(Q)export NEWER_LIBRDKAFKA=$(NEWER_LIBRDKAFKA) PYTHONPATH=$(INTEROP)/kafka/newer:sdk/python; \
	  $(PYTHON) tests/interop/kafka_inlets.py && $(PYTHON) tests/interop/kafka_inlet_faults.py

# The SDKs of CloudEvents and Standard Webhooks, and the signatures of Stripe's and GitHub's libraries.
.PHONY: interop-webhooks
interop-webhooks:
	$(Q)$(MAKE) --no-print-directory V=release trouped troupe
	$(Q)[ -x $(INTEROP)/venv/bin/python ] || python3 -m venv $(INTEROP)/venv
	$(Q)$(INTEROP)/venv/bin/pip install --quiet --disable-pip-version-check cloudevents==2.2.0 standardwebhooks==1.4.2
	$(Q)mkdir -p $(INTEROP)/webhooks && cd $(INTEROP)/webhooks && echo '{}' > package.json && \
	  npm install --silent --no-audit --no-fund --ignore-scripts cloudevents@10 standardwebhooks@1 stripe@23 \
	    @octokit/webhooks-methods@6
	$(Q)$(INTEROP)/venv/bin/python tests/interop/webhook_sdks.py

# Clients made of /openapi.json for Python, TypeScript and Java. Not part of `make test-full` either.
CLIENTS := $(INTEROP)/clients
.PHONY: interop-clients
interop-clients:
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)mkdir -p $(CLIENTS)/npm
	$(Q)[ -x $(CLIENTS)/venv/bin/python ] || python3 -m venv $(CLIENTS)/venv
	$(Q)$(CLIENTS)/venv/bin/pip install --quiet --disable-pip-version-check openapi-python-client==0.29.1
	$(Q)cd $(CLIENTS)/npm && echo '{"type":"module"}' > package.json && npm install --silent --no-audit --no-fund \
	  openapi-typescript@7.13.0 openapi-fetch@0.17.0 typescript@5 @types/node@26
	$(Q)[ -f $(CLIENTS)/openapi-generator-cli.jar ] || mvn -q dependency:copy -Dmdep.stripVersion=true \
	  -Dartifact=org.openapitools:openapi-generator-cli:7.27.0 -DoutputDirectory=$(CURDIR)/$(CLIENTS)
	$(Q)python3 tests/interop/clients.py $(CLIENTS)
