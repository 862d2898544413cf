# sdk/typescript, with the tools and libraries of packaging/typescript/package.json, which come from npm.
#
# `make typescript` lays out build/typescript like a user's project: the package in node_modules, beside
# those libraries, and programs that are checked against its declarations. They are also compiled, because
# a test would otherwise pay for stripping their types each time that it starts one.
#
#   node build/typescript/shop/main.js          the shop's worker, for TROUPE_URL; shop.db is made where it runs
#   node build/typescript/shop/shop.test.js     its tests
#   node build/typescript/examples/account.js   the worker for load and fault tests
#   build/typescript/node_modules/.bin/tsc      the compiler
TS_SDK     := sdk/typescript
TS_OUT     := build/typescript
TS_PACKAGE := $(TS_OUT)/node_modules/troupe
TS_BIN     := $(CURDIR)/$(TS_OUT)/node_modules/.bin
TS_DOCS    := shop recipes code

.PHONY: typescript lint-typescript
# Tests that run side by side all ask for it.
typescript:
	@mkdir -p $(TS_OUT)
	$(Q)flock $(TS_OUT) $(MAKE) --no-print-directory -s $(TS_OUT)/programs.ok

# better-sqlite3 has its compiled library in the package, so nothing needs an install script.
$(TS_OUT)/tools.ok: packaging/typescript/package.json
	$(call say,NPM)
	$(Q)mkdir -p $(TS_OUT) && cp $< $(TS_OUT)
	$(Q)cd $(TS_OUT) && npm install --include=dev --engine-strict --ignore-scripts --no-package-lock \
	  --prefer-offline --no-audit --no-fund --no-update-notifier --loglevel=error > /dev/null
	@touch $@

# From a copy, so that the compiler and the linter find @types/node above it.
$(TS_OUT)/package.ok: $(TS_OUT)/tools.ok $(wildcard $(TS_SDK)/src/*.ts $(TS_SDK)/*.json)
	$(call say,TSC)
	$(Q)rm -rf $(TS_OUT)/sdk $(TS_PACKAGE) && mkdir $(TS_OUT)/sdk
	$(Q)cp -r $(addprefix $(TS_SDK)/,src package.json tsconfig.json) $(TS_OUT)/sdk
	$(Q)cd $(TS_OUT)/sdk && $(TS_BIN)/tsc --outDir $(CURDIR)/$(TS_PACKAGE)/dist
	$(Q)cp $(TS_SDK)/package.json $(TS_PACKAGE)
	@touch $@

$(TS_OUT)/programs.ok: $(TS_OUT)/package.ok packaging/typescript/tsconfig.json \
  $(wildcard $(TS_SDK)/examples/* $(TS_SDK)/test/* $(TS_DOCS:%=docs/%/typescript/*.ts))
	$(call say,TSC)
	$(Q)cd $(TS_OUT) && rm -rf examples test $(TS_DOCS) && mkdir $(TS_DOCS)
	$(Q)cp -r $(TS_SDK)/examples $(TS_SDK)/test packaging/typescript/tsconfig.json $(TS_OUT)
	$(Q)for name in $(TS_DOCS); do cp docs/$$name/typescript/*.ts $(TS_OUT)/$$name; done
	$(Q)cd $(TS_OUT) && $(TS_BIN)/tsc
	@touch $@

# oxlint has the rules of eslint and typescript-eslint, which does not work with TypeScript 7.
lint: lint-typescript
lint-typescript: typescript
	$(Q)cd $(TS_OUT) && $(TS_BIN)/oxlint --type-aware --no-ignore --format unix \
	  --config $(CURDIR)/packaging/typescript/oxlint.json sdk/src/*.ts
