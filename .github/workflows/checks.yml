name: Checks

on:
  pull_request:
  push:
    branches: [main]
  workflow_call: # release.yml and newest.yml
    inputs:
      newest:
        description: The newest versions of all packages, in place of the tested ones
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    # .ci/run installs a browser and a software GPU with apt, for which it needs Debian and root.
    container:
      image: python:3.11-bookworm
      # Tests kill nodes and look for processes that remain: process 1 must collect the orphans.
      options: --init --shm-size 1g
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - if: ${{ inputs.newest }}
        run: python3 dev.py constraints && git -c safe.directory='*' diff
      - run: .ci/run
