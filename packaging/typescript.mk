# sdk/typescript with Debian's tsc and eslint, without npm; tests/interop/typescript.py does the rest.
#
# `make typescript` lays out build/typescript like a user's project: the package in node_modules,
# beside a stand-in for better-sqlite3, and programs that are checked against its declarations.
#
#   node build/typescript/shop/main.js          the shop's worker, for TROUPE_URL; shop.db is made where it runs
#   node build/typescript/shop/shop.test.js     its tests
#   node build/typescript/examples/account.js   the worker for load and fault tests
TS_SDK     := sdk/typescript
TS_OUT     := build/typescript
TS_PACKAGE := $(TS_OUT)/node_modules/troupe
TSC        ?= tsc

.PHONY: typescript lint-typescript
# Tests that run side by side all ask for it.
typescript:
	@mkdir -p $(TS_OUT)
	$(Q)flock $(TS_OUT) $(MAKE) --no-print-directory -s $(TS_OUT)/programs.ok

$(TS_OUT)/package.ok: $(wildcard $(addprefix $(TS_SDK)/,src/*.ts *.json debian/*.* debian/*/*))
	$(call say,TSC)
	$(Q)rm -rf $(TS_OUT)/node_modules
	$(Q)$(TSC) -p $(TS_SDK)/debian --outDir $(TS_PACKAGE)/dist
	$(Q)cp $(TS_SDK)/package.json $(TS_PACKAGE) && cp -r $(TS_SDK)/debian/better-sqlite3 $(TS_OUT)/node_modules
	@touch $@

$(TS_OUT)/programs.ok: $(TS_OUT)/package.ok $(wildcard $(TS_SDK)/examples/* $(TS_SDK)/test/* docs/*/typescript/*.ts)
	$(call say,TSC)
	$(Q)cd $(TS_OUT) && rm -rf examples test shop recipes && mkdir shop recipes && echo '{"type": "module"}' > package.json
	$(Q)cp -r $(wildcard $(TS_SDK)/examples $(TS_SDK)/test) $(TS_OUT) && cp docs/shop/typescript/*.ts $(TS_OUT)/shop
	$(Q)cp docs/recipes/typescript/*.ts $(TS_OUT)/recipes
	$(Q)$(TSC) --strict --noUnusedLocals --target es2022 --lib es2022 --module node16 --skipDefaultLibCheck \
	  --typeRoots $(TS_OUT)/none $(TS_SDK)/debian/node.d.ts $(TS_OUT)/*/*.ts
	@touch $@

# Debian's eslint reads neither TypeScript nor the JavaScript of today, so it gets that of 2019.
lint: lint-typescript
lint-typescript: typescript
	$(Q)rm -rf $(TS_OUT)/lint
	$(Q)$(TSC) -p $(TS_SDK)/debian --target es2019 --declaration false --outDir $(TS_OUT)/lint
	$(Q)NODE_PATH=/usr/share/nodejs eslint --no-eslintrc --no-inline-config \
	  -c $(TS_SDK)/debian/eslint.json -f unix $(TS_OUT)/lint
