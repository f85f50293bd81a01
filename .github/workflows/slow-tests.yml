# Run the tests of Hearsay itself that are too slow for each push.
name: slow tests

on:
  schedule:
    - cron: "23 2 * * *" # UTC
  workflow_dispatch:

permissions:
  contents: read

jobs:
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
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: ./setup
      # The first two also run after each push, but not as root, which some of their tests need.
      - run: .venv/bin/nox -s tests deep full deterministic browser portable -- --strict-skips
      - if: ${{ !cancelled() }}
        run: .venv/bin/nox -s docs

  long:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        session: [soak, stress -- examples, stress -- thresholds, stress -- properties]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: ./setup
      - run: .venv/bin/nox -s ${{ matrix.session }}

  schedules:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: ./setup
      - run: .venv/bin/nox -s schedules

  witness:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: ./setup
      - run: .venv/bin/nox -s stress -- witness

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
