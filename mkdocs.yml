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
      - start/install.md
      - start/console.md
      - start/in-place-of-minio.md
      - start/from-minio.md
  - Use:
      - use/clients.md
      - use/anvil-command.md
      - use/python-client.md
      - use/pytest.md
      - use/rest.md
      - use/object-browser.md
      - use/bucket-settings.md
      - use/versioning.md
      - use/object-lock.md
      - use/replication.md
      - use/notifications.md
      - use/minio-events.md
      - use/access-logs.md
      - use/websites.md
      - use/storage-classes.md
      - use/select.md
      - use/iceberg.md
      - use/rename.md
  - Extensions:
      - extensions/search.md
      - extensions/vectors.md
      - extensions/watches.md
      - extensions/relations.md
      - extensions/personaldb.md
      - extensions/personaldb-merges.md
      - extensions/personaldb-migrations.md
      - extensions/native-api.md
      - extensions/coordination.md
      - extensions/append-streams.md
      - extensions/links.md
  - Deploy:
      - deploy/sizing.md
      - deploy/configure.md
      - deploy/run.md
      - deploy/production-cluster.md
      - deploy/debian.md
      - deploy/compose.md
      - deploy/kubernetes.md
      - deploy/tls.md
      - deploy/reverse-proxy.md
      - deploy/cluster.md
      - deploy/postgresql-programs.md
      - deploy/postgresql.md
      - deploy/regions.md
  - Operate:
      - operate/monitor.md
      - operate/drives.md
      - operate/nodes.md
      - operate/tolerance.md
      - operate/packs.md
      - operate/repair.md
      - operate/quotas.md
      - operate/limits.md
      - operate/back-up.md
      - operate/cluster-database.md
      - operate/cluster-certificates.md
      - operate/recover.md
      - operate/cluster-secret.md
      - operate/upgrade.md
      - operate/upgrade-postgresql.md
      - operate/release-notes.md
      - operate/troubleshoot.md
  - Security:
      - security/give-access.md
      - security/end-access.md
      - security/access.md
      - security/identity.md
      - security/minio-admin.md
      - security/sign-in.md
      - security/single-sign-on.md
      - security/ldap.md
      - security/encryption.md
      - security/server-key.md
      - security/vault.md
      - security/audit-trail.md
      - security/threat-model.md
      - security/hostile-input.md
  - Design:
      - design/architecture.md
      - design/request-paths.md
      - design/durability.md
      - design/cluster.md
      - design/cluster-failover.md
      - design/database-failover.md
      - design/crash-recovery.md
      - design/background-work.md
      - Decisions:
          - decisions/README.md
          - decisions/backup-ownership.md
          - decisions/database-mirrors.md
          - decisions/major-upgrades.md
          - decisions/metadata-snapshots.md
          - decisions/one-write-path.md
          - decisions/row-identity.md
          - decisions/second-factor.md
          - decisions/identity-providers.md
          - decisions/schema-changes.md
          - decisions/minio-events.md
          - decisions/text-passages.md
          - decisions/vault-keys.md
          - decisions/server-key-rotation.md
          - decisions/minio-admin.md
          - decisions/http-server.md
          - decisions/tls.md
          - decisions/cluster-enrollment.md
          - decisions/cluster-database.md
          - decisions/cluster-secret.md
          - decisions/direct-statements.md
          - decisions/native-modules.md
          - decisions/large-transfers.md
          - decisions/wide-stripes.md
          - decisions/packs.md
          - decisions/iceberg.md
          - decisions/cli-transport.md
          - decisions/launcher.md
          - decisions/fast-start.md
          - decisions/minio-start.md
          - decisions/package-boundaries.md
  - Reference:
      - reference/options.md
      - reference/commands.md
      - reference/s3-compatibility.md
      - reference/minio-differences.md
      - reference/iam.md
      - reference/errors.md
      - reference/limits.md
      - reference/metrics.md
      - reference/filters.md
      - reference/interfaces.md
      - reference/jobs.md
      - reference/exemptions.md
      - reference/formats.md
      - reference/peer-protocol.md
      - reference/s3-tests.md
      - reference/glossary.md
      - benchmarks.md
  - Develop:
      - develop/layout.md
      - develop/testing.md
      - develop/measurements.md
      - develop/releasing.md
      - develop/adding-an-operation.md
