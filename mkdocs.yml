# `make manual` serves the manual, and `make check` builds it in strict mode, where every warning is an error.
site_name: Anvil
site_dir: build/manual
exclude_docs: /generator/
hooks: [docs/generator/site_hooks.py]
# The hook adds these pages for linked files outside docs/.
not_in_nav: /repository/

theme:
  name: material
  font: false
  icon:
    logo: material/anvil
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight, toc.integrate]
extra_css: [site.css]
plugins: [search]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

markdown_extensions:
  - toc:
      permalink: true
      # Use the same anchors as GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

nav:
  - Home: README.md
  - Get started:
      - start/introduction.md
      - start/quickstart.md
      - start/minio.md
      - start/minio-tools.md
  - Use:
      - use/clients.md
      - use/anvil-command.md
      - use/console.md
      - use/objects.md
      - use/replication.md
      - use/events.md
      - use/storage-classes.md
      - use/iceberg.md
  - Extensions:
      - extensions/search.md
      - extensions/relations.md
      - extensions/personaldb.md
      - extensions/native-api.md
      - extensions/coordination.md
  - Deploy:
      - deploy/one-node.md
      - deploy/cluster.md
      - deploy/containers.md
      - deploy/own-postgresql.md
      - deploy/regions.md
      - deploy/standbys.md
      - deploy/tls.md
      - deploy/sizing.md
  - Operate:
      - operate/protect-your-data.md
      - operate/monitor.md
      - operate/usage.md
      - operate/drives.md
      - operate/nodes.md
      - operate/back-up.md
      - operate/recover.md
      - operate/tenants.md
      - operate/automate.md
      - operate/upgrade.md
      - operate/troubleshoot.md
  - Security:
      - security/access.md
      - security/sign-in.md
      - security/keys.md
      - security/threat-model.md
  - Design:
      - design/architecture.md
      - design/durability.md
      - design/cluster.md
      - design/decisions.md
  - Reference:
      - reference/minio-import.md
      - benchmarks.md
      - reference/commands.md
      - reference/errors.md
      - reference/exemptions.md
      - reference/filters.md
      - reference/formats.md
      - reference/iam.md
      - reference/interfaces.md
      - reference/jobs.md
      - reference/limits.md
      - reference/metrics.md
      - reference/minio-differences.md
      - reference/options.md
      - reference/s3-compatibility.md
      - reference/s3-tests.md
  - Develop:
      - develop/layout.md
      - develop/testing.md
