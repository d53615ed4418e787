# pip and pipx install the newest versions, and not those of constraints.txt. No change waits for
# this workflow. It also lifts the upper bounds of pyproject.toml. If it passes, raise each bound
# above the version that it has tried, and renew the file: `python3 dev.py constraints`.
name: Newest packages

on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/checks.yml
    with:
      full: true
      newest: true
