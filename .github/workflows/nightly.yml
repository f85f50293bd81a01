name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      arguments:
        description: Further arguments of hearsay campaign
        default: ""
jobs:
  campaign:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: ./setup
      - run: .venv/bin/nox -s nightly -- $ARGUMENTS
        env:
          ARGUMENTS: ${{ inputs.arguments }}
      # Upload the campaign's report and its failed runs; this campaign keeps no valid runs.
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: runs
          path: runs
  databases:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: ./setup
      - run: .venv/bin/nox -s databases
