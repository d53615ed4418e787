name: Checks

on:
  pull_request:
  push:
    branches: [main]
  schedule: # with --full
    - cron: "17 2 * * 1"
  workflow_call: # release.yml and newest.yml
    inputs:
      full:
        description: All tests and steps (.ci/run --full)
        type: boolean
        default: false
      newest:
        description: The newest versions of all packages, also above our upper bounds
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    env:
      FULL: ${{ (inputs.full || github.event_name == 'schedule') && '--full' || '' }}
    # .ci/run installs a browser, a software GPU and emulators with apt: it needs Debian and root.
    container:
      image: python:3.15-bookworm
      # Tests kill nodes and look for processes that remain: process 1 must collect the orphans.
      # tests/lab makes network and mount namespaces, which Docker forbids without --privileged.
      options: --init --shm-size 1g --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - if: ${{ inputs.newest }}
        run: python3 dev.py constraints --lift-caps && git -c safe.directory='*' diff
      - name: micromamba, which gets the Python for Wine
        if: ${{ env.FULL }}
        uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run ${FULL:+"$FULL"}
      - name: The logs of failed and flaky tests
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: test-logs
          path: test-logs/
          if-no-files-found: ignore
