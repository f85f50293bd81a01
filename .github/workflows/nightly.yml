# Test the system with Hearsay every night. How to read the result: hearsay docs ci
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
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"

      - name: Install Hearsay
        # Hearsay is not on PyPI: do not replace this address by the bare name.
        run: |
          python -m pip install nox -c requirements.lock -e .

      - name: Build your server
        run: |
          for file in requirements.txt; do
            if [ -f "$file" ]; then python -m pip install -r "$file"; fi
          done
          # TODO: build or install your server here, if it needs that.

      - name: Allow each node a host of its own
        # Ubuntu denies users the namespaces that --network hosts needs.
        run: |
          sudo -n sysctl kernel.apparmor_restrict_unprivileged_userns=0 ||
            echo "The setting is unchanged; only --network hosts may need it."

      - name: Fetch the failures of earlier nights, which the campaign tries first
        uses: actions/cache/restore@v5
        with:
          path: |
            ./runs/.gitignore
            ./runs/campaigns/*.failures.json
          key: hearsay-failures-${{ github.workflow }}/${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: hearsay-failures-${{ github.workflow }}/

      - name: Run the campaign
        env:
          LIMIT: ${{ inputs.limit || '1h' }}
        run: |
          python -m nox -s nightly -- --budget "$LIMIT" \
            --markdown "$GITHUB_STEP_SUMMARY" --junit "$RUNNER_TEMP/nightly/junit.xml"

      - name: Keep the failures for the next night
        if: always()
        uses: actions/cache/save@v5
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
        uses: actions/upload-artifact@v6
        with:
          name: nightly-${{ github.run_attempt }}
          path: ${{ runner.temp }}/nightly
          retention-days: 30

  # The lines above are what `hearsay init --ci` writes; only Hearsay needs the jobs below.
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    # Only Debian's apt fetches the source of the kernel. Only in a privileged container may nodes
    # have hosts of their own.
    container:
      image: debian:12
      options: --privileged --init
    steps:
      - run: apt-get update -q && apt-get install -q -y bzip2 ca-certificates curl git procps python3-venv
      - run: sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: ./setup
      - run: .venv/bin/nox -s full

  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: [cases, examples, thresholds, properties]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: ./setup
      - run: .venv/bin/nox -s soak -- ${{ matrix.part }}

  schedules:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: ./setup
      - run: .venv/bin/nox -s schedules

  witness:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: ./setup
      - run: .venv/bin/nox -s soak -- witness

  databases:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The track record names the versions of Debian 12. Only in a privileged container may nodes
    # have hosts of their own.
    container:
      image: debian:12
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        systems:
          - duckdb_system
          - etcd
          - etcd_lease etcd_lock
          - galera
          - hashicorp_raft
          - images
          - maelstrom over_udp
          - mariadb
          - mongodb
          - nats pysyncobj
          - postgres postgres_failover
          - rabbitmq
          - redis valkey_cluster
          - zookeeper
    steps:
      - run: apt-get update -q && apt-get install -q -y bzip2 ca-certificates curl git procps python3-venv
      # The kernel is Ubuntu's, which otherwise denies namespaces to the users that run databases.
      - run: sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: ./setup
      - run: .venv/bin/nox -s databases -- ${{ matrix.systems }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: trials of ${{ matrix.systems }}
          path: /tmp/hearsay-trials-* # STORES in tests/databases/trial.py
