name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: debian:12
      # The tests create network namespaces and mount file systems. --init reaps the servers that they kill.
      options: --privileged --init
    steps:
      - name: Install git, make, and a library that Node.js needs
        run: apt-get update -q && apt-get install -y -q --no-install-recommends ca-certificates git make libatomic1
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: ./.github/actions/toolchain
      - name: Run both tiers of tests
        timeout-minutes: 30
        run: .ci/run
      - name: Keep the logs of a failed run
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs
          path: build/test-logs
