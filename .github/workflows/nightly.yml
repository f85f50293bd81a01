# Run the fault campaign of campaigns/nightly.toml against the built-in cluster every night.
# docs/ci.md says how to read the result.
name: nightly

on:
  schedule:
    - cron: "23 2 * * *" # UTC
  workflow_dispatch:
    inputs:
      limit:
        description: Time limit of the campaign, such as 90s or 5m; at most 2h
        default: 1h

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-26.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"

      - run: ./setup

      - name: Fetch the failures of earlier nights, which the campaign tries first
        uses: actions/cache/restore@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            ./runs/.gitignore
            ./runs/campaigns/*.failures.json
          key: hearsay-failures-${{ github.workflow }}/${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: hearsay-failures-${{ github.workflow }}/

      - name: Run the campaign
        env:
          LIMIT: ${{ inputs.limit || '1h' }}
        # GitHub cancels a job by signalling only this shell, so exec must put nox in its place.
        run: |
          exec .venv/bin/nox -s nightly -- --budget "$LIMIT" \
            --markdown "$GITHUB_STEP_SUMMARY" --junit "$RUNNER_TEMP/nightly/junit.xml"

      - name: Keep the failures for the next night
        if: always()
        uses: actions/cache/save@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            ./runs/.gitignore
            ./runs/campaigns/*.failures.json
          key: hearsay-failures-${{ github.workflow }}/${{ github.run_id }}-${{ github.run_attempt }}

      - name: Pack the summary, the failed runs and their shrunk tests
        if: always()
        # The upload would refuse colons in names, sockets and unreadable files, and follow links.
        run: |
          mkdir -p "$RUNNER_TEMP/nightly" runs
          tar -czf "$RUNNER_TEMP/nightly/runs.tar.gz" --sparse --ignore-failed-read -C . runs

      - if: always()
        uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: nightly-${{ github.run_attempt }}
          path: ${{ runner.temp }}/nightly
          retention-days: 30
