# release.yml does not wait for these jobs; docs/maintainers.md says when it should.
name: Other systems

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  windows:
    runs-on: windows-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      - name: The README in PowerShell
        shell: pwsh
        run: |
          $solved = py dev.py run solve "Your transaction data" --zeros 5
          $checked = py dev.py run check miner -- py src/nonsuch/samples/pool_miner.py
          $solved; $checked
          if ($solved -notcontains "nonce    77278") { exit 1 }
          if (-not ($checked -match "^right +hello")) { exit 1 }
          exit 0 # The starter fails its second step, so `check` has ended with 1.
      - name: The README in cmd
        shell: cmd
        run: py dev.py run up --demo | findstr 8573337
      - name: All commands in cmd, with their buttons and Ctrl-C
        run: py dev.py test -n 0 tests/windows
      - name: The other tests
        if: ${{ !cancelled() }}
        run: py dev.py test --all --ignore=tests/windows

  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      - name: The README
        run: python3 dev.py run up --demo | grep 8573337
      - run: python3 dev.py test
      - run: python3 dev.py test --rest
