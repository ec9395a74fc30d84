# Runs an application's test against a simulated cluster with faults. Copy it to .github/workflows/ in the
# application's repository, and set the two variables that docs/simulator/ci.md describes.
name: chaos

on:
  push:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  chaos:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - name: Install Lockstep
        working-directory: ${{ runner.temp }}
        env:
          URL: ${{ vars.LOCKSTEP_ARCHIVE_URL }}
          SHA256: ${{ vars.LOCKSTEP_ARCHIVE_SHA256 }}
        run: |
          curl --fail --location --output lockstep.tar.gz "${URL:?set the variable LOCKSTEP_ARCHIVE_URL}"
          echo "${SHA256:?set the variable LOCKSTEP_ARCHIVE_SHA256}  lockstep.tar.gz" | sha256sum --check
          mkdir lockstep
          tar -xzf lockstep.tar.gz -C lockstep --strip-components 1
          echo "$PWD/lockstep/bin" >>"$GITHUB_PATH"
      # Put your own test after the "--". It finds the cluster in ETCDCTL_ENDPOINTS; for other tests, see
      # docs/develop/existing-suites.md.
      - name: Hunt
        run: lockstep-sim hunt --time 5m --seeds 200 --out chaos --junit chaos/junit.xml -- python3 transfer.py
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: chaos
          path: chaos
