name: Toolchain
description: Clang 22, Python 3.15, Node.js 26, Java 25, Maven 3.10 and micromamba in a container of Debian 12
runs:
  using: composite
  steps:
    # packaging/runtimes.sh gets Python with this micromamba. The builds of setup-python need Ubuntu's newer glibc.
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: 25
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: 3.10.3
    - name: Install clang 22, Python and the packages of the tests
      shell: sh
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        make deps
