# The manual as a site. "tools/dev manual --serve" serves it, and tests/e2e/test_manual_site.py checks it.
# The site must work offline, so it has no web fonts and no repo_url: the theme would contact other hosts for both.
site_name: Starling manual
docs_dir: ../../deploy/manual
site_dir: ../../build/manual

theme:
  name: material
  custom_dir: theme
  font: false
  icon:
    logo: material/bird
  features:
    - content.code.copy
    - navigation.footer
    - navigation.sections
    - navigation.tabs
    - navigation.tabs.sticky
  palette:
    - media: "(prefers-color-scheme)"
      toggle: {icon: material/brightness-auto, name: Switch to light mode}
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-sunny, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-night, name: Follow the system setting}
extra_css: [manual.css]

plugins:
  - search:
      separator: '[\s\-,:=\[\]()"/]+'  # Also find words in brackets, quotes and paths.

markdown_extensions:
  - pymdownx.highlight:
      pygments_lang_class: true
  - pymdownx.superfences
  - toc:
      permalink: true
      # The same anchors as on GitHub, so that links work in both places.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

# With --strict, each of these fails the build.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Get started:
      - Overview: README.md
      - start.md
      - Tutorial: tutorial.md
      - concepts.md
      - guarantees.md
      - known-issues.md
      - glossary.md
  - Develop:
      - Connect:
          - applications/clients.md
          - applications/users.md
          - applications/from-redis.md
      - Store data:
          - applications/data-types.md
          - applications/expiry.md
          - applications/conflicts.md
          - applications/two-hosts.md
      - Send jobs and events:
          - applications/job-queues.md
          - applications/streams.md
          - applications/notifications.md
          - applications/configuration.md
  - Deploy:
      - Set up:
          - operations/install.md
          - operations/kubernetes.md
          - operations/head-office.md
          - operations/satellites.md
          - operations/uploads.md
          - operations/tokens.md
      - Plan:
          - operations/network.md
          - operations/bandwidth.md
          - operations/clocks.md
          - operations/security.md
          - operations/large-clusters.md
  - Operate:
      - Monitor and diagnose:
          - operations/monitoring.md
          - operations/differences.md
          - operations/troubleshooting.md
      - Manage hosts:
          - operations/members.md
          - operations/removing-hosts.md
          - operations/upgrade.md
      - Recover data:
          - operations/backup.md
          - operations/undo.md
          - operations/restore-points.md
      - Policy and audit:
          - operations/rules.md
          - operations/votes.md
          - operations/evidence.md
  - Reference:
      - reference/commands.md
      - reference/cli.md
      - reference/settings.md
      - reference/metrics.md
      - reference/limits.md
      - reference/benchmarks.md
      - reference/comparison.md
      - founding.md
