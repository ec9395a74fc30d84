# Runs .ci/run, which docs/contributing.md describes. The tests of clients that need Go, Java, Node.js or
# micromamba count as skipped, because the container lacks these tools.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: debian:12
      # Tests create namespaces, mount file systems and trace processes. They also need an init process that
      # reaps orphans, and shared memory for Chromium.
      options: --privileged --init --shm-size 2g
    steps:
      # Without git, the checkout is an archive with no history.
      - name: Install git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The linters check the files added since release 0.1.
          persist-credentials: false
      # The sanitizers of clang 14 crash at startup with more address randomization than this.
      - name: Limit address randomization
        run: echo 28 >/proc/sys/vm/mmap_rnd_bits
      - run: .ci/run
