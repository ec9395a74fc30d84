# A workflow for GitHub Actions: looks for broken guarantees in the simulator, a few minutes on every push
# and for hours every night. Copy it to .github/workflows/. docs/simulator/ci.md tells what it leaves behind.
name: lockstep-chaos

on:
  push:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

# One hunt for each branch: a newer push ends the older one's.
concurrency:
  group: lockstep-chaos-${{ github.ref }}-${{ github.event_name }}
  cancel-in-progress: ${{ github.event_name == 'push' }}

jobs:
  push:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    container: buildpack-deps:bookworm-scm # Debian 12 with git, without which the checkout has no history.
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - name: Build
        run: |
          scripts/setup
          scripts/build --core-only --no-tests --dir build sim/lockstep-sim
      # The same seeds every time, so that a red push is the change's doing.
      - name: Hunt
        run: build/sim/lockstep-sim hunt --start-seed 100000 --seeds 1000 --out chaos
      # For a push to main, its own commits. For another branch, all that main lacks.
      - name: Hunt for the changed code
        env: # The checkout belongs to another user than the container's.
          GIT_CONFIG_COUNT: 1
          GIT_CONFIG_KEY_0: safe.directory
          GIT_CONFIG_VALUE_0: '*'
        run: >
          build/sim/lockstep-sim hunt --start-seed 101000 --seeds 1000 --out chaos-changed
          --changed-since ${{ github.ref_name == 'main' && github.event.before || 'origin/main' }}
      - name: Keep what was found
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: chaos
          path: chaos
      - name: Keep what was found in the changed code
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: chaos-changed
          path: chaos-changed

  nightly:
    if: github.event_name != 'push'
    runs-on: ubuntu-latest
    container: debian:12
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v4
      - name: Build
        run: |
          scripts/setup
          scripts/build --core-only --no-tests --dir build sim/lockstep-sim
      # Other seeds every night: the run's number decides. A rare state that is never reached fails too.
      - name: Hunt
        run: >
          build/sim/lockstep-sim hunt --start-seed ${{ github.run_number }}00000000 --time 4h
          --keep-going --require-probes --shrink-time 5m --out chaos
      # Plans of another kind, made up by RapidCheck: other ones every night.
      - name: Made-up plans
        if: always()
        env:
          LOCKSTEP_ARTIFACTS: ${{ github.workspace }}/chaos
        run: scripts/test --core-only --random --rc-params max_success=1000 chaos_property
      - name: Keep what was found
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: chaos
          path: chaos
          retention-days: 90
