# Alerts for Prometheus (`rule_files`). `runbook` names a page of this repository.
#
# Leave `honor_labels` of the scrape off: the label `job` of a node is `exported_job` here.
groups:
  - name: anvil-stores
    rules:
      - alert: AnvilStoreLost
        expr: max by (store, node, path, reason) (anvil_store_lost) > 0
        annotations:
          summary: "Store {{ $labels.store }} at {{ $labels.path }} on {{ $labels.node }} is lost ({{ $labels.reason }}): anvil cluster status says what to do."
          runbook: docs/operate/drives.md
      - alert: AnvilStoreSlow
        expr: anvil_store_slow > 0
        for: 2m
        annotations:
          summary: "Store {{ $labels.store }} at {{ $labels.path }} on {{ $labels.instance }} is much slower than the other drives."
          runbook: docs/operate/drives.md
      - alert: AnvilStoreErrors
        expr: increase(anvil_store_errors_total[15m]) > 0
        annotations:
          summary: "Operations on store {{ $labels.store }} of {{ $labels.instance }} fail ({{ $labels.kind }}). Check the kernel log."
          runbook: docs/operate/drives.md
      - alert: AnvilScrubFoundDamage
        expr: max by (store) (anvil_scrub_damaged_shards) > 0
        annotations:
          summary: "A scrub of store {{ $labels.store }} found corrupt shards. They are repaired; watch the drive."
          runbook: docs/operate/drives.md
      - alert: AnvilScrubLate
        expr: time() - max by (store) (anvil_scrub_last_end_timestamp_seconds) > 45 * 86400
        annotations:
          summary: "Store {{ $labels.store }} was not scrubbed for 45 days: raise SCRUB_BYTES_PER_SECOND."
          runbook: docs/operate/drives.md
      - alert: AnvilShardsLost
        expr: max by (store) (anvil_sweep_lost_shards{state=~"missing|corrupt"}) > 0
        for: 1h
        annotations:
          summary: "Shards of store {{ $labels.store }} are missing and not repaired yet."
          runbook: docs/operate/drives.md
      - alert: AnvilShardsStuck
        expr: max by (store) (anvil_repair_leaving_shards{state="stuck"}) > 0
        for: 1h
        annotations:
          summary: "Shards of store {{ $labels.store }} have nowhere to go: add a store, or bring it back."
          runbook: docs/operate/drives.md
      - alert: AnvilTooFewShards
        expr: max(anvil_degraded_objects{redundancy="unreadable"}) > 0
        annotations:
          summary: "{{ $value }} objects or parts cannot be read: bring stores back. anvil verify names them."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilNoRedundancyLeft
        expr: max(anvil_degraded_objects{redundancy="none"}) > 0
        annotations:
          summary: "{{ $value }} objects or parts have no redundancy left: bring nodes and drives back now."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilDegraded
        expr: sum(max by (redundancy) (anvil_degraded_objects)) > 0
        for: 1h
        annotations:
          summary: "{{ $value }} objects or parts have been degraded for an hour: anvil cluster status."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilStoreFull
        expr: max by (store) (anvil_store_free_bytes / anvil_store_capacity_bytes) < 0.05 and max by (store) (anvil_store_up) == 1
        for: 5m
        annotations:
          summary: "Store {{ $labels.store }} is nearly full: add a store, or delete objects."
          runbook: docs/operate/drives.md
      - alert: AnvilHealingPaused
        expr: max(anvil_healing_paused) > 0
        for: 12h
        annotations:
          summary: "Repairs have been paused for long: anvil repair resume."
          runbook: docs/operate/drives.md
      - alert: AnvilOrphansHeld
        expr: max by (store) (anvil_orphan_files{kind=~"held|foreign"}) > 0
        annotations:
          summary: "Files on store {{ $labels.store }} are orphans that wait for a decision: anvil repair status."
          runbook: docs/operate/drives.md
  - name: anvil-metadata
    rules:
      - alert: AnvilDatabaseMirrorsMissing
        expr: anvil_database_mirrors_wanted - ignoring (state) anvil_database_mirrors{state="current"} > 0
        for: 5m
        annotations:
          summary: "The embedded database of {{ $labels.instance }} has {{ $value }} fewer current mirrors than it should: anvil cluster status."
          runbook: docs/operate/monitor.md
      - alert: AnvilDatabaseProblem
        expr: anvil_database_problems > 0
        for: 1m
        annotations:
          summary: "The embedded database of {{ $labels.instance }} or a mirror of it has a problem: anvil cluster status names it."
          runbook: docs/operate/monitor.md
      - alert: AnvilMetadataSnapshotLate
        expr: max(anvil_metadata_snapshot_age_seconds) > 2 * 3600
        annotations:
          summary: "Changes older than two hours are in no metadata snapshot and would be lost with the database. The log says why."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilPackingBehind
        expr: max(anvil_pack_backlog_ratio) > 0.8
        for: 10m
        annotations:
          summary: "Small objects are written faster than they are packed. At the limit, their writers get SlowDown."
          runbook: docs/operate/drives.md
      - alert: AnvilTierUnavailable
        expr: min by (tier) (anvil_tier_up) == 0
        for: 2m
        annotations:
          summary: "A tier does not answer or refuses requests: {{ $labels.tier }}. `anvil admin tiers list` says which and why."
          runbook: docs/use/storage-classes.md
      - alert: AnvilTierDataMissing
        expr: max by (tier) (anvil_tier_missing_blobs) > 0
        annotations:
          summary: "Data is missing from a tier: {{ $labels.tier }}. `anvil verify` names the objects."
          runbook: docs/use/storage-classes.md
  - name: anvil-cluster-database
    rules:
      - alert: AnvilDatabaseNoPrimary
        expr: anvil_cluster_database_has_primary == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} reaches no database primary and cannot serve requests. Run anvil cluster status there."
          runbook: docs/operate/monitor.md
      - alert: AnvilDatabaseNoFailover
        expr: max by (job) (anvil_cluster_database_tolerated_failures) == 0
        for: 10m
        annotations:
          summary: "The failure of one more database node can stop the cluster. Bring back or add database nodes."
          runbook: docs/operate/monitor.md
      - alert: AnvilDatabaseStandbyLags
        expr: max by (job, member) (anvil_cluster_database_lag_bytes) > 64 * 1024 * 1024
        for: 10m
        annotations:
          summary: "The standby {{ $labels.member }} is {{ $value | humanize1024 }}B behind. Check its drive and network."
          runbook: docs/operate/monitor.md
      - alert: AnvilClusterDatabaseProblem
        expr: anvil_cluster_database_problems > 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} reports a problem of the cluster's database. Run anvil cluster status there."
          runbook: docs/operate/monitor.md
      - alert: AnvilClusterCertificateExpires
        expr: anvil_cluster_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 15m
        annotations:
          summary: "The cluster's {{ $labels.certificate }} certificate on {{ $labels.instance }} expires within 14 days or has expired. Check the node's clock and log."
          runbook: docs/operate/monitor.md
  - name: anvil-network
    rules:
      - alert: AnvilNodeImpaired
        expr: max by (job, node) (anvil_cluster_impaired{peer="", cause!="distant"}) > 0
        for: 2m
        annotations:
          summary: "The network, database drive or CPU of {{ $labels.node }} is impaired. Run anvil cluster status to see which."
          runbook: docs/deploy/cluster.md
      - alert: AnvilLinkImpaired
        expr: max by (job, node, peer) (anvil_cluster_impaired{peer!="", cause!="distant"}) > 0
        for: 2m
        annotations:
          summary: "The link between {{ $labels.node }} and {{ $labels.peer }} is slow or blocked."
          runbook: docs/deploy/cluster.md
  - name: anvil-regions
    rules:
      - alert: AnvilRegionSilent
        expr: time() - max by (region) (anvil_region_last_seen_timestamp_seconds) > 300
        annotations:
          summary: "The region {{ $labels.region }} has not been seen for five minutes. Check its nodes and the link to the global database."
          runbook: docs/deploy/regions.md
      - alert: AnvilRegionCutOff
        expr: time() - max by (region) (anvil_global_copy_timestamp_seconds) > 60
        for: 4m
        annotations:
          summary: "The region {{ $labels.region }} has had no current copy of the global database for five minutes. It stops when its copy expires."
          runbook: docs/deploy/regions.md
      - alert: AnvilStandbyBehind
        expr: max by (region) (anvil_standby_delay_seconds) > 300
        annotations:
          summary: "A standby is more than five minutes behind. Run anvil admin standbys list in the region {{ $labels.region }}."
          runbook: docs/deploy/standbys.md
  - name: anvil-system-limits
    rules:
      - alert: AnvilResourceLow
        # A shortage comes and goes with the load, so a single good sample must not reset the alert.
        expr: max_over_time(anvil_resource_low[5m]) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} is running out of {{ $labels.resource }}. Its log names the remedy."
          runbook: docs/operate/monitor.md
  - name: anvil-clocks
    rules:
      - alert: AnvilClockSkew
        # The clamps include the database server, whose offset is 0.
        expr: clamp_min(max by (job) (anvil_clock_offset_seconds), 0) - clamp_max(min by (job) (anvil_clock_offset_seconds), 0) > 5
        for: 5m
        annotations:
          summary: "Two clocks in the cluster differ by {{ $value | humanizeDuration }}. Run anvil cluster status to see which, and check NTP."
          runbook: docs/operate/monitor.md
  - name: anvil-background-work
    rules:
      - alert: AnvilTaskDead
        expr: max by (kind) (anvil_task_queue_length{state="dead"}) > 0
        annotations:
          summary: "A {{ $labels.kind }} task failed permanently. anvil admin tasks list --state dead shows why."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilTasksLate
        expr: max by (kind) (anvil_task_oldest_seconds) > 3600
        for: 15m
        annotations:
          summary: "A {{ $labels.kind }} task has been due for an hour."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilTasksFail
        expr: sum by (kind) (rate(anvil_task_runs_total{outcome="failed"}[15m])) > 0.5 * sum by (kind) (rate(anvil_task_runs_total{outcome=~"failed|done"}[15m]))
        for: 30m
        annotations:
          summary: "More {{ $labels.kind }} tasks fail than succeed."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilJobNotDone
        expr: time() - max by (exported_job) (anvil_job_last_done_timestamp_seconds{exported_job=~"journal|usage|abandoned-uploads|forget-uploads"}) > 3 * 3600
        annotations:
          summary: "{{ $labels.exported_job }} has not been done for three hours. Without the journal's partitions writes slow down."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilBackupFailed
        expr: sum(max by (state) (anvil_backup_schedules{state=~"failed|late"})) > 0
        annotations:
          summary: "{{ $value }} scheduled backups failed, or no node makes them. anvil backup schedule shows why."
          runbook: docs/operate/back-up.md
      - alert: AnvilLeasesLost
        expr: rate(anvil_leases_lost_total[15m]) * 900 > 3
        annotations:
          summary: "Background work loses its leases: the regional database answers too slowly, or a machine stands still."
          runbook: docs/operate/troubleshoot.md
      - alert: AnvilDatabaseWraparound
        expr: max by (job, kind) (anvil_database_unfrozen_age) > 1000000000
        annotations:
          summary: "PostgreSQL has not frozen a billion {{ $labels.kind }} IDs, and stops all writes at twice that. Find out what blocks vacuum."
          runbook: docs/operate/monitor.md
      - alert: AnvilDatabaseDamaged
        expr: max by (job) (anvil_database_checksum_failures) > 0
        annotations:
          summary: "PostgreSQL has read a damaged page. Check the drive of the database."
          runbook: docs/operate/monitor.md
      - alert: AnvilJournalHeld
        expr: max(anvil_journal_held_seconds) > 300
        annotations:
          summary: "A transaction in the regional database has been open for five minutes: notifications, watches and usage wait for it."
          runbook: docs/deploy/own-postgresql.md
      - alert: AnvilJournalUnread
        expr: sum(increase(anvil_journal_drops_deferred_total[3h])) > 1.5
        annotations:
          summary: "The journal grows beyond its limits, because usage, notifications or replication have not read it."
          runbook: docs/operate/troubleshoot.md
  - name: anvil-tls
    rules:
      - alert: AnvilCertificateExpires
        expr: anvil_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 15m
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires within 14 days or has expired."
          runbook: docs/deploy/tls.md
      - alert: AnvilCertificateNotReloaded
        expr: anvil_tls_reload_failed > 0
        for: 15m
        annotations:
          summary: "{{ $labels.instance }} cannot use the files in TLS_DIRECTORY and serves its previous certificate. Correct them before it restarts."
          runbook: docs/deploy/tls.md
  - name: anvil-vault
    rules:
      - alert: AnvilVaultUnwrapsFail
        expr: increase(anvil_vault_unwraps_total{outcome="failed"}[15m]) > 0
        annotations:
          summary: "{{ $labels.instance }} failed to unwrap a named key in Vault, so objects under that key may return 503. The node's log has the reason."
          runbook: docs/security/keys.md
