site_name: Hearsay
site_description: Find consistency bugs in replicated systems
docs_dir: docs
site_dir: build/docs
use_directory_urls: false
theme:
  name: material
  font: false
  features:
    - content.code.copy
    - navigation.footer
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          options:
            docstring_options:
              warn_missing_types: false
            filters: ["!^_"]
            heading_level: 3
            members_order: source
            separate_signature: true
            show_labels: false
            show_root_full_path: false
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
hooks:
  - docs/hooks/databases.py
  - docs/hooks/docstrings.py
  - docs/hooks/outside.py
  - docs/hooks/example.py
exclude_docs: |
  hooks/
validation:
  links:
    anchors: warn
    unrecognized_links: warn
nav:
  - Start here: index.md
  - Tutorial:
      - install.md
      - tutorial.md
  - How-to guides:
      - your-own-system.md
      - images.md
      - clients.md
      - elsewhere.md
      - workloads.md
      - libraries.md
      - faults.md
      - report.md
      - deterministic.md
      - campaigns.md
      - ci.md
      - dask.md
      - library.md
      - invariants.md
      - histories.md
      - maelstrom.md
      - cluster.md
  - Reference:
      - commands.md
      - system-file.md
      - verdicts.md
      - reference.md
      - stability.md
      - glossary.md
      - linearizability.md
      - transactions.md
      - Databases:
          - Overview: databases/index.md
          - databases/duckdb.md
          - databases/etcd.md
          - databases/hashicorp_raft.md
          - databases/mariadb.md
          - databases/galera.md
          - databases/mongodb.md
          - databases/nats.md
          - databases/postgres.md
          - databases/pysyncobj.md
          - databases/rabbitmq.md
          - databases/redis.md
          - databases/valkey_cluster.md
          - databases/zookeeper.md
      - track-record.md
      - Write-ups of bugs:
          - findings/nats.md
          - findings/nats_slow_catchup.md
          - findings/patroni.md
          - findings/pysyncobj.md
          - findings/valkey.md
          - findings/zookeeper.md
      - performance.md
      - limitations.md
  - Internals:
      - injection.md
      - protocol.md
      - exploration.md
      - audits.md
      - zoo.md
      - changing.md
