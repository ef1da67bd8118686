"""Says for every command, task kind and periodic job whether the proof of growth measures it, or why it does not."""

from __future__ import annotations

from typing import Final


def _each(noun: str, verbs: str, arguments: str = "") -> list[str]:
    return [f"{noun}_{verb} {arguments}" for verb in verbs.split()]


_TENANT = "--tenant-name default"
_REMOTE = "--url {remote.url} --access-key {remote.access_key} --secret-key-file {folder}/secret"
_KEY = "PROBEACCESSKEY000001"
_RELATIONSHIP = f"{_TENANT} folder:probe#reader@user:ann"

SETUP_COMMANDS: Final = (
    f"webhooks_create {_TENANT} --webhook-name probe --url {{receiver}}",
    f"tiers_create --name COLD --bucket tier --prefix {{folder.name}} {_REMOTE}",
    f"remotes_create {_TENANT} --name probe {_REMOTE}",
)
REPAIR_COMMAND: Final = "repair_run"
COMMANDS: Final = (
    *_each("tenants", "create show disable enable", "--name probe"),
    *_each("tenants", "set_quota set_rates", "--name probe --none"),
    "tenants_set_regions --name probe --all",
    "tenants_delete --name probe",
    *_each("regions", "create show delete", "--name probe"),
    *_each("apps", "create show disable enable reset_secret", f"{_TENANT} --app-name probe"),
    f"credentials_create {_TENANT} --app-name probe --access-key {_KEY} --secret-key-file {{folder}}/secret",
    f"buckets_create {_TENANT} --bucket probe",
    *_each("policies", "grant revoke", f"{_TENANT} --app-name probe --action object:read --resource probe/*"),
    f"policies_explain --client-id {_KEY} --action s3:GetObject --resource probe/key",
    *_each("credentials", "show disable enable delete", f"--client-id {_KEY}"),
    "access_give --bucket probe --app probe --access read",
    "access_list --bucket probe",
    "access_remove --bucket probe --app probe",
    f"apps_delete {_TENANT} --app-name probe",
    "buckets_set_compression --bucket probe --compression on",
    "buckets_set_profile --bucket probe --profile 2+1",
    "buckets_set_quota --bucket probe --objects 10",
    *_each("buckets", "set_public_access set_relations", "--bucket probe --allow true"),
    *_each("relation", "add check", _RELATIONSHIP),
    *_each("relation", "schema list", _TENANT),
    f"relation_objects {_TENANT} folder#read --subject user:ann",
    f"relation_subjects {_TENANT} folder:probe#read --type user",
    f"relation_remove {_RELATIONSHIP}",
    *_each("buckets", "show delete", "--bucket probe"),
    *_each("keys", "create rotate rewrap enable disable delete", f"{_TENANT} --name probe"),
    "users_create --username probe --role ReadOnlyViewer --password a-long-test-password",
    "tokens_create --username probe --name probe --scope read",
    "tokens_list --username probe",
    "tokens_revoke --username probe --name probe",
    "users_reset_password --username probe --password another-test-password",
    *_each("users", "show reset_otp end_access delete", "--username probe"),
    *_each("replication", "start status", "--bucket source"),
    *_each("webhooks", "set_url", f"{_TENANT} --webhook-name probe --url {{receiver}}"),
    f"webhooks_set_credential {_TENANT} --webhook-name probe --none",
    *_each("webhooks", "show test pause resume disable enable reset_secret delete", f"{_TENANT} --webhook-name probe"),
    f"remotes_update {_TENANT} --name probe {_REMOTE}",
    *_each("remotes", "test pause resume delete", f"{_TENANT} --name probe"),
    f"tiers_update --name COLD {_REMOTE}",
    *_each("tiers", "test pause resume", "--name COLD"),
    "tiers_delete --name COLD --force",
    *_each("tasks", "show requeue", "--id {task}"),
    "tasks_discard --id {task} --force",
    *(f"{noun}_list --limit 20" for noun in ("tenants", "buckets", "apps", "credentials", "policies", "keys", "users")),
    *(f"{noun}_list" for noun in ("audit", "leases", "logs", "nodes", "regions", "remotes", "stores", "tasks")),
    "buckets_list_unclaimed",
    "regions_resume",
    "standbys_list",
    "standbys_list_returned --bucket source",
    "tiers_list",
    "webhooks_list",
    "apply {folder}/apply.yaml",
    f"describe {_TENANT}",
    f"statistics_show {_TENANT}",
    f"usage_show {_TENANT}",
    "verify source",
    "trace --seconds 1",
    "server_key_status",
    "backup_schedule",
    "debug_bundle {folder}/bundle.tar.gz",
    "cluster_status",
    "cluster_set_tolerance --default",
    *_each("repair", "status pause resume"),
    "nodes_show --node {node}",
    "nodes_drain --node {node} --cancel",
    "stores_reweight --number 3 --by-capacity",
    "stores_set_type --number 3 --type auto",
    "stores_set_read_only --number 3 --off",
    "stores_remove --number 3 --force",
)
"""The command lines in the order in which they run. Each must succeed."""

_CLUSTER = "It needs a cluster, and reads only the rows of nodes, stores and tokens."
EXEMPT_COMMANDS: Final = {
    "It processes the whole deployment by design.": (
        "backup_create backup_restore backup_verify cluster_recover database_upgrade export recover policies_check"
    ),
    "It starts a node, and the proof measures a start.": "anvil_serve server cluster_init cluster_join pod_start",
    _CLUSTER: (
        "cluster_list_tokens cluster_move_database cluster_revoke_token cluster_rotate_ca cluster_rotate_secret "
        "cluster_token pod_stop"
    ),
    "It needs a second node or a lost drive, and concerns all shards on them.": (
        "cluster_remove nodes_remove stores_replace"
    ),
    "It needs a restored global database, and compares all buckets of the region by design.": "buckets_reclaim",
    "It needs a deleted region, and writes only that region's nodes and stores.": "regions_reinstate",
    "It pauses a running region, and reads every stored policy by design.": "regions_rename",
    "It needs a second region, and reads only the buckets that have a standby.": (
        "buckets_move regions_failover standbys_add standbys_remove standbys_switch"
    ),
    "It loads the whole global database by design.": "regions_promote",
    "It creates a temporary tenant and sends S3 requests, which are both measured.": "smoke speedtest",
}
"""Commands that open no database need no entry, and neither do those of Django."""

TASKS: Final = (
    "ApplyLifecycle DeleteBucket DeleteObject DeleteTierCopy EmbedDocuments NotifyWebhook PlaceBlob PublishEvents "
    "PurgeTable RepairBlob ReplicateBucket ReplicateObject ReportMove"
)
EXEMPT_TASKS: Final = {"It needs a cluster, and looks up at most 128 blobs by ID.": "BackUpBlobs RebalanceBlobs"}

JOBS: Final = (
    "abandoned-uploads access-logs backups check-tiers compaction database-health embeddings "
    "embeddings-of-deleted-indexes expire-spool forget-uploads journal keep-what-is-read lifecycle log-lines losses "
    "measure-repairs measure-stores minio-notifications moves notifications obey-pause open-writers orphans outbox "
    "packing packing-backlog personaldb-projections rebalance recheck-lost-versions recovery-window relation-writers "
    "replication report-client-load report-healing retired-blobs scrub see-regions see-stores server-key "
    "server-key-uses show-lost-stores statistics storage-classes text-indexes tier-scrub usage "
    "usage-report vectors watch-regions watch-promotions watch-stores watch-drives trim-heap mirrors state-watch "
    "measure-resources watch-topology"
)
EXEMPT_JOBS: Final = {
    _CLUSTER: (
        "count-gossip database-peers find-members measure-clock member-agent pod-succession refuse-removed "
        "remember-members tell-members handover home-route name-members watch-other-regions watch-own-region"
    ),
    "It runs only with several regions, and reads the rows that have changed.": "global-copy",
    "It works only with several regions, and reads only the buckets that have a standby.": "standbys",
    "It compares all buckets' totals by design, and reads no object.": "usage-ledger",
    "It reads the orders to purge, and then all that the tenant has by design.": "tenant-purges",
    "It works only with several regions, and reads only the vector buckets.": "vector-tenants",
    "It works only with several regions, and reads one index entry for each bucket.": "public-objects",
    "It measures the machine, and reads no rows.": "measure-flush measure-scheduling",
    "They work only on a nearly full drive, and on whole files by design.": "shrink-database free-removed-wal",
    "It reads a status file, and no rows.": "database-ports",
    "It processes the whole deployment by design.": (
        "class-usage clock content-encryption inherited-status metadata-snapshot server-key-rewrap"
    ),
    "It reads the deletions that wait for snapshots, and only while a drive is more than half full.": "snapshot-holds",
    "It runs only together with the snapshots, and reads their lease.": "metadata-snapshot-age",
    "It reads the tokens and sessions of console users, and no tenant's data.": "rest-tokens",
    "It writes and prunes the audit entries of sign-ins, and reads no tenant's data.": "audit-writer",
    "It checks all users of identity providers by design.": "provider-checks",
}
