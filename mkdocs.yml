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
  - Tutorial: tutorial.md
  - Testing your own system: your-own-system.md
  - Invariants of a replicated log: invariants.md
  - Track record: track-record.md
  - Databases:
      - Overview: databases/index.md
      - databases/yours.md
      - databases/etcd.md
      - databases/etcd_lease.md
      - databases/etcd_lock.md
      - databases/postgres.md
      - databases/postgres_failover.md
      - databases/mariadb.md
      - databases/galera.md
      - databases/mongodb.md
      - databases/nats.md
      - findings/nats.md
      - databases/pysyncobj.md
      - findings/pysyncobj.md
      - databases/redis.md
      - databases/valkey_cluster.md
      - findings/valkey.md
      - databases/rabbitmq.md
      - databases/zookeeper.md
      - findings/zookeeper.md
  - Coming from Maelstrom: maelstrom.md
  - Hearsay as a library: library.md
  - In your own tests: pytest.md
  - Reference: reference.md
  - How to read a report: report.md
  - Every command: commands.md
  - Faults: faults.md
  - Histories of other tools: histories.md
  - The built-in cluster: cluster.md
  - Glossary: glossary.md
  - Changing Hearsay: changing.md
  - How it works:
      - Linearizability: linearizability.md
      - Transactions: transactions.md
      - The protocol: protocol.md
      - Schedules written by hand: directed.md
      - How runs are chosen: exploration.md
      - Trying every schedule: exhaustive.md
      - The bug zoo: zoo.md
      - Gossip, measured: gossip.md
      - Performance: performance.md
