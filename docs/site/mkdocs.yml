# scripts/site.sh builds the site. scripts/manual.py first collects its pages in docs_dir, in the layout of the repository.
site_name: perdure
docs_dir: ../../build/site-source
site_dir: ../../build/site
use_directory_urls: false
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false # The theme's own fonts would come from another server.
  features: [navigation.sections, navigation.footer, toc.integrate, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey, accent: indigo}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey, accent: indigo}
extra_css: [docs/site/manual.css]
plugins:
  - search:
      fields: {title: {boost: 3.0}} # By default, one word in a heading beats all words in the text.
      separator: '[\s\-,:!=\[\]()"/<>]+|\.(?!\d)'
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # The anchors that GitHub makes.

not_in_nav: |
  /LICENSE.md
  /conanfile.py.md
  /benchmarks/calls.cpp.md
  /benchmarks/replicated/
  /include/
  /examples/
  /tests/
  /tools/
  /scripts/
  /packaging/

nav:
  - Home: README.md
  - Start:
      - Overview: docs/index.md
      - Installing: docs/packages.md
      - Tutorial: docs/tutorial.md
      - The five components together: docs/five_components.md
      - In your own service: docs/hosts.md
  - Components:
      - Failure detector: docs/detector.md
      - Snapshots: docs/snapshots.md
      - Log: docs/wal.md
      - Queues and outboxes: docs/outbox.md
      - Hash ring: docs/ring/index.md
      - Availability: docs/availability/index.md
  - Core services:
      - Durable state: docs/state.md
      - When types change: docs/types.md
      - Large states: docs/large_states.md
      - Replicated state: docs/replicated.md
      - Sharded state: docs/sharded.md
      - Entities: docs/entities.md
      - SQLite and RocksDB: docs/databases.md
      - Backup: docs/backup.md
      - Retry: docs/retry.md
      - Security and messages: docs/peer_link.md
  - Further parts:
      - Standby: docs/standby.md
      - Coordination: docs/coordination.md
      - Transactions: docs/transaction.md
      - Workflows: docs/workflow.md
      - Placement: docs/placement.md
      - Repair: docs/repair.md
  - Test and operate:
      - Simulation: docs/simulation.md
      - Unchanged programs: docs/programs.md
      - Worlds: docs/world.md
      - Running a service: docs/operations.md
      - Replacing members: docs/members.md
      - Upgrading a group: docs/upgrading.md
      - Sizing: docs/sizing.md
      - Tuning: docs/tuning.md
      - Monitoring: docs/monitoring.md
      - perdure-ctl: docs/ctl.md
      - perdure-inspect: docs/inspect.md
      - Live availability in detail: docs/availability/live.md
      - perdure-availability: docs/availability/tool.md
      - External services: docs/engines.md
  - Guarantees:
      - Your event loop: docs/event_loop.md
      - Guarantees and faults: docs/assumptions.md
      - Limits: docs/limits.md
      - How perdure is tested: docs/evidence.md
      - Versions: docs/versions.md
      - Security: SECURITY.md
  - Reference:
      - Essential names: docs/reference.md
      - Options: docs/options.md
      - Calls of the components: docs/reference/components.md
      - Calls of states: docs/reference/states.md
      - Further rules: docs/reference/further.md
      - All names: names.md
      - Benchmark results: benchmarks/RESULTS.md
      - The cost of each call: benchmarks/calls.md
      - Changelog: CHANGELOG.md
  - Internals:
      - Architecture: docs/architecture.md
      - Consensus protocol: docs/consensus.md
      - Glossary: docs/glossary.md
      - Benchmarks: benchmarks/performance.md
      - Contributing: CONTRIBUTING.md
  - Formats:
      - Versions: docs/formats/versions.md
      - Log: docs/formats/wal.md
      - Snapshot: docs/formats/snapshot.md
      - Shapes: docs/formats/shapes.md
      - Archive: docs/formats/archive.md
      - Durable state: docs/formats/durable.md
      - Workflow journal: docs/formats/workflow.md
      - Transactions: docs/formats/transaction.md
      - Object store: docs/formats/object_store.md
      - Backup: docs/formats/backup.md
      - Hashes: docs/formats/hashes.md
      - Placement map: docs/formats/placement.md
      - Availability evidence: docs/formats/availability_evidence.md
      - Models and incident lists: docs/formats/availability_input.md
      - Heartbeat: docs/protocols/heartbeat.md
      - Observers: docs/protocols/observers.md
      - Heartbeat trace: docs/formats/heartbeat_trace.md
      - Peer link: docs/formats/peer_link.md
      - Replicated group: docs/formats/replicated.md
      - Shared log: docs/formats/shared_log.md
      - Sharded state: docs/formats/sharded.md
      - Entities: docs/formats/entities.md
      - Admin: docs/formats/admin.md
      - Standby: docs/formats/standby.md
      - Repair: docs/formats/repair.md
      - Metrics: docs/formats/metrics.md
