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
    runs-on: ubuntu-26.04
    timeout-minutes: 150
    # Only Debian's apt fetches the source of the kernel. Only in a privileged container may nodes
    # have hosts of their own.
    container:
      image: debian:12
      options: --privileged --init
    steps:
      - run: apt-get update -q && apt-get install -q -y bzip2 ca-certificates curl git procps python3-venv
      - run: sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: "26"
      - run: ./setup
      # The first two also run after each push, but not as root, which some of their tests need.
      - run: .venv/bin/nox -s tests deep full deterministic browser portable -- --strict-skips
      - if: ${{ !cancelled() }}
        run: .venv/bin/nox -s docs

  long:
    runs-on: ubuntu-26.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        session: [soak, stress -- examples, stress -- thresholds, stress -- properties]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: ./setup
      - env:
          SESSION: ${{ matrix.session }}
        run: echo "$SESSION" | xargs .venv/bin/nox -s

  schedules:
    runs-on: ubuntu-26.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: ./setup
      - run: .venv/bin/nox -s schedules

  faults:
    runs-on: ubuntu-26.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [witness, habits]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: ./setup
      - env:
          PART: ${{ matrix.part }}
        run: .venv/bin/nox -s stress -- "$PART"

  databases:
    runs-on: ubuntu-26.04
    timeout-minutes: 90
    # The track record names the versions of Debian 12, but only Debian 13 has hashicorp/raft 1.5.0.
    # Only in a privileged container may nodes have hosts of their own.
    container:
      image: debian:${{ matrix.systems == 'hashicorp_raft' && 13 || 12 }}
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
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: ./setup
      - env:
          SYSTEMS: ${{ matrix.systems }}
        run: echo "$SYSTEMS" | xargs .venv/bin/nox -s databases --
      - if: failure()
        uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: trials of ${{ matrix.systems }}
          path: /tmp/hearsay-trials-* # STORES in tests/databases/trial.py
