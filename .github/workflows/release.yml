# Builds and tests the downloads of a tag such as v0.21.0, signs their provenance, and drafts a release.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      # The tests mount file systems and create namespaces.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y ca-certificates git make libatomic1
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the lint stage compares with the last release
          persist-credentials: false
      - name: The tag is the version
        run: 'grep -qxF "appVersion: ${GITHUB_REF_NAME#v}" packaging/helm/Chart.yaml'
      - uses: ./.github/actions/toolchain
      - run: .ci/run
        timeout-minutes: 30
      - run: make test-dist
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: build/dist/
          if-no-files-found: error

  # Only this job can sign and publish, and it runs none of the project's code.
  sign:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
      - run: sha256sum --check SHA256SUMS
      - uses: actions/attest-build-provenance@v2
        with:
          subject-checksums: SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." SHA256SUMS troupe*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
