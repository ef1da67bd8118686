# Builds and tries the artifacts of a tag, and attaches them to the workflow run. See docs/develop/layout.md.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  release:
    # This runner includes Docker and Helm. The Debian package is built for its version of Ubuntu.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - name: Install the system packages
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends \
            etcd-server gcc iproute2 libldap-dev libsasl2-dev python3-dev python3-venv
      - name: Install the Python packages
        run: make install-dev PYTHON="$(command -v python)"
      # Trying the Debian package needs root. The runner's control groups are of version 2, so the container proof
      # runs before the commit is tagged.
      - name: Build and try the artifacts
        run: sudo env "PATH=$PATH" make release ARGS="--tag $GITHUB_REF_NAME --without containers"
      - uses: actions/upload-artifact@v4
        with:
          name: anvil-${{ github.ref_name }}
          path: dist/
          if-no-files-found: error
