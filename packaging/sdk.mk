# The SDKs for Python and TypeScript, without the node (dist.mk adds it).
# pip fetches setuptools for the build, so `make test-full` does not make them.
SDK := build/sdk

.PHONY: sdk sdk-python sdk-typescript lint-python
sdk: sdk-python sdk-typescript

# From a copy: setuptools writes beside the source, and would pack what an earlier build left there.
sdk-python:
	$(Q)rm -rf $(SDK)/python $(SDK)/*.whl && mkdir -p $(SDK)/python
	$(Q)cp -r $(addprefix sdk/python/,troupe troupe_launcher.py troupe_pytest.py build_backend.py pyproject.toml README.md LICENSE) $(SDK)/python
	$(Q)TROUPE_BUILD_NODE=0 python3 -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir $(SDK) ./$(SDK)/python
	$(Q)rm -rf $(SDK)/python && ls $(SDK)/*.whl

sdk-typescript:
	$(Q)rm -f $(SDK)/*.tgz && mkdir -p $(SDK)
	$(Q)cd sdk/typescript && npm pack --loglevel=error --pack-destination "$(CURDIR)/$(SDK)"

# sdk/python/tests/mistakes.py makes mypy fail if it overlooks a mistake in a user's code.
lint-python:
	$(Q)flake8
	$(Q)mypy --strict --cache-dir build/mypy --no-error-summary \
	  sdk/python/troupe sdk/python/troupe_launcher.py cmd/troupe/dev/templates/python sdk/python/examples sdk/python/tests/mistakes.py sdk/python/tests/alarm.py docs/shop/python docs/recipes/python docs/together/example.py
	$(Q)MYPYPATH=sdk/python mypy --strict --cache-dir build/mypy --no-error-summary docs/code/python packaging/site --follow-imports silent
