"""Describes every management command. The module does not import Django, so that `anvil --help` stays fast."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple


class CommandInfo(NamedTuple):
    """The properties of a command that `anvil` needs before it imports the command."""

    spelling: str
    """The words that follow `anvil` on the command line."""
    target: str = ""
    """The option whose value may be given as the first positional argument instead."""
    database: bool = True
    """Whether `anvil` opens the databases before it runs the command."""
    database_flag: str = ""
    """A flag that makes the command need the databases, although `database` is false."""
    read_only: bool = False
    """Whether the command only reads models, and can start faster without the console's and REST API's Django apps."""
    reports: bool = False
    """Whether the command only reports a state, although it is not `read_only`."""
    runs_alone: bool = False
    """Whether a node must not execute the command although it is `read_only`, for example because it uses a key."""
    revokes: bool = False
    """Whether the command can end access. It then succeeds only once all regions have the change."""
    works_in_cuts: bool | None = None
    """Whether the command may use the region's copy of the global database. The default is `read_only`."""
    any_region: bool = False
    """Whether the command runs in the region whose database it needs, which is that of `--bucket` by default."""
    parse_early: bool = True
    """Whether the arguments of an Anvil command can be parsed before Django is set up."""
    starts_node: bool = False
    """Whether the command runs a node, and takes that node's options from its flags."""
    keeps_root: bool = False
    """Whether `anvil` leaves it to the command to give up root in a container."""
    opens_database: bool = False
    """Whether the command opens the node's databases itself, although `database` is false."""
    own: bool = True
    """Whether the command is Anvil's own, rather than one of Django or a library, or its replacement."""

    @property
    def runs_in_node(self) -> bool:
        """Whether a running node may execute the command. It must not use files, standard input or server keys."""
        return self.read_only and (self.database or self.opens_database) and not self.runs_alone


COMMAND_TABLE: Final[Mapping[str, CommandInfo]] = {
    "access_give": CommandInfo("admin access give", target="--bucket", revokes=True),
    "access_list": CommandInfo("admin access list", target="--bucket", read_only=True),
    "access_remove": CommandInfo("admin access remove", target="--bucket", revokes=True),
    "anvil_serve": CommandInfo("serve", database=False, starts_node=True),
    "apply": CommandInfo("apply", revokes=True, any_region=True),
    "apps_create": CommandInfo("admin apps create", target="--app-name"),
    "apps_delete": CommandInfo("admin apps delete", target="--app-name", revokes=True),
    "apps_disable": CommandInfo("admin apps disable", target="--app-name", revokes=True, works_in_cuts=True),
    "apps_enable": CommandInfo("admin apps enable", target="--app-name"),
    "apps_list": CommandInfo("admin apps list", read_only=True),
    "apps_reset_secret": CommandInfo("admin apps reset-secret", target="--app-name", revokes=True),
    "apps_show": CommandInfo("admin apps show", target="--app-name", read_only=True),
    "audit_list": CommandInfo("admin audit list", read_only=True, works_in_cuts=False),
    "backup_create": CommandInfo("backup create"),
    "backup_list": CommandInfo("backup list", database=False, read_only=True),
    "backup_restore": CommandInfo("backup restore"),
    "backup_schedule": CommandInfo("backup schedule"),
    "backup_verify": CommandInfo("backup verify", database=False, database_flag="--repair"),
    "buckets_create": CommandInfo("admin buckets create", target="--bucket", any_region=True),
    "buckets_delete": CommandInfo("admin buckets delete", target="--bucket", any_region=True),
    "buckets_list": CommandInfo("admin buckets list", read_only=True),
    "buckets_list_unclaimed": CommandInfo("admin buckets list-unclaimed", read_only=True, any_region=True),
    "buckets_move": CommandInfo("admin buckets move", target="--bucket", any_region=True),
    "buckets_reclaim": CommandInfo("admin buckets reclaim", target="--bucket", any_region=True),
    "buckets_set_compression": CommandInfo("admin buckets set-compression", target="--bucket"),
    "buckets_set_profile": CommandInfo("admin buckets set-profile", target="--bucket"),
    "buckets_set_public_access": CommandInfo("admin buckets set-public-access", target="--bucket", revokes=True),
    "buckets_set_quota": CommandInfo("admin buckets set-quota", target="--bucket"),
    "buckets_set_relations": CommandInfo("admin buckets set-relations", target="--bucket", revokes=True),
    "buckets_show": CommandInfo("admin buckets show", target="--bucket", read_only=True, any_region=True),
    "cluster_init": CommandInfo("cluster init", database=False, starts_node=True),
    "cluster_join": CommandInfo("cluster join", database=False, starts_node=True),
    "cluster_list_tokens": CommandInfo("cluster list-tokens", read_only=True),
    "cluster_move_database": CommandInfo("cluster move-database"),
    "cluster_plan": CommandInfo("cluster plan", database=False, read_only=True),
    "cluster_recover": CommandInfo("cluster recover", database=False),
    "cluster_remove": CommandInfo("cluster remove"),
    "cluster_revoke_token": CommandInfo("cluster revoke-token"),
    "cluster_rotate_ca": CommandInfo("cluster rotate-ca"),
    "cluster_rotate_secret": CommandInfo("cluster rotate-secret"),
    "cluster_set_tolerance": CommandInfo("cluster set-tolerance"),
    "cluster_status": CommandInfo("cluster status", database=False, opens_database=True, read_only=True),
    "cluster_token": CommandInfo("cluster token"),
    "config": CommandInfo("config", database=False),
    "credentials_create": CommandInfo("admin credentials create", target="--app-name"),
    "credentials_delete": CommandInfo("admin credentials delete", target="--client-id", revokes=True),
    "credentials_disable": CommandInfo(
        "admin credentials disable", target="--client-id", revokes=True, works_in_cuts=True
    ),
    "credentials_enable": CommandInfo("admin credentials enable", target="--client-id"),
    "credentials_list": CommandInfo("admin credentials list", read_only=True),
    "credentials_show": CommandInfo("admin credentials show", target="--client-id", read_only=True),
    "database_upgrade": CommandInfo("database upgrade", database=False),
    "debug_bundle": CommandInfo("debug bundle", works_in_cuts=True),
    "describe": CommandInfo("describe", read_only=True, runs_alone=True, any_region=True),
    "export": CommandInfo("export", database=False, keeps_root=True),
    "healthcheck": CommandInfo("healthcheck", database=False),
    "import_accept": CommandInfo("import accept", database=False),
    "import_minio": CommandInfo("import minio", database=False),
    "import_remove_minio": CommandInfo("import remove-minio", database=False, keeps_root=True),
    "import_s3": CommandInfo("import s3", database=False),
    "index_create": CommandInfo("index create", database=False),
    "index_delete": CommandInfo("index delete", database=False),
    "index_show": CommandInfo("index show", database=False, read_only=True),
    "keys_create": CommandInfo("admin encryption-keys create", target="--name"),
    "keys_delete": CommandInfo("admin encryption-keys delete", target="--name"),
    "keys_disable": CommandInfo("admin encryption-keys disable", target="--name", revokes=True),
    "keys_enable": CommandInfo("admin encryption-keys enable", target="--name"),
    "keys_list": CommandInfo("admin encryption-keys list", read_only=True),
    "keys_rewrap": CommandInfo("admin encryption-keys rewrap", target="--name"),
    "keys_rotate": CommandInfo("admin encryption-keys rotate", target="--name"),
    "leases_list": CommandInfo("admin leases list", read_only=True),
    "logs_list": CommandInfo("admin logs list", read_only=True),
    "nodes_drain": CommandInfo("admin nodes drain", target="--node"),
    "nodes_list": CommandInfo("admin nodes list", read_only=True),
    "nodes_remove": CommandInfo("admin nodes remove", target="--node"),
    "nodes_show": CommandInfo("admin nodes show", target="--node", read_only=True),
    "pod_run": CommandInfo("pod run", database=False),
    "pod_start": CommandInfo("pod start", database=False, starts_node=True),
    "pod_stop": CommandInfo("pod stop", database=False, opens_database=True),
    "policies_check": CommandInfo("policy check", works_in_cuts=True),
    "policies_explain": CommandInfo("policy explain", works_in_cuts=True, any_region=True),
    "policies_grant": CommandInfo("admin grants create", target="--app-name"),
    "policies_list": CommandInfo("admin grants list", target="--app-name", read_only=True),
    "policies_revoke": CommandInfo("admin grants delete", target="--app-name", revokes=True),
    "recover": CommandInfo("recover", database=False),  # It opens the databases itself, after locking the stores.
    "regions_create": CommandInfo("admin regions create", target="--name"),
    "regions_delete": CommandInfo("admin regions delete", target="--name"),
    "regions_failover": CommandInfo("admin regions failover", target="--name"),
    "regions_list": CommandInfo("admin regions list", read_only=True),
    "regions_promote": CommandInfo("admin regions promote", works_in_cuts=True),
    "regions_reinstate": CommandInfo("admin regions reinstate", target="--name"),
    "regions_rename": CommandInfo("admin regions rename", target="--name"),
    "regions_resume": CommandInfo("admin regions resume"),
    "regions_show": CommandInfo("admin regions show", target="--name", read_only=True),
    "relation_add": CommandInfo("relation add", revokes=True),
    "relation_check": CommandInfo("relation check", works_in_cuts=True),
    "relation_list": CommandInfo("relation list", read_only=True),
    "relation_objects": CommandInfo("relation objects", works_in_cuts=True),
    "relation_remove": CommandInfo("relation remove", revokes=True),
    "relation_schema": CommandInfo("relation schema", revokes=True),
    "relation_subjects": CommandInfo("relation subjects", works_in_cuts=True),
    "relation_validate": CommandInfo("relation validate", database=False),
    "remotes_create": CommandInfo("admin remotes create", target="--name"),
    "remotes_delete": CommandInfo("admin remotes delete", target="--name", revokes=True),
    "remotes_list": CommandInfo("admin remotes list", read_only=True),
    "remotes_pause": CommandInfo("admin remotes pause", target="--name", revokes=True),
    "remotes_resume": CommandInfo("admin remotes resume", target="--name"),
    "remotes_test": CommandInfo("admin remotes test", target="--name"),
    "remotes_update": CommandInfo("admin remotes update", target="--name", revokes=True),
    "repair_pause": CommandInfo("repair pause"),
    "repair_resume": CommandInfo("repair resume"),
    "repair_run": CommandInfo("repair run", parse_early=False, works_in_cuts=True),
    "repair_status": CommandInfo("repair status", reports=True, works_in_cuts=True),
    "replication_start": CommandInfo("admin replication start", target="--bucket", any_region=True),
    "replication_status": CommandInfo(
        "admin replication status", target="--bucket", works_in_cuts=True, any_region=True
    ),
    "search": CommandInfo("search", database=False),
    "server": CommandInfo("server", database=False, starts_node=True, keeps_root=True),
    "server_key_status": CommandInfo("admin server-key status", read_only=True, runs_alone=True, works_in_cuts=False),
    "server_key_wrap": CommandInfo("admin server-key wrap", database=False),
    "smoke": CommandInfo("smoke"),
    "speedtest": CommandInfo("speedtest"),
    "standbys_add": CommandInfo("admin standbys add", target="--bucket", any_region=True),
    "standbys_list": CommandInfo("admin standbys list", read_only=True, any_region=True),
    "standbys_list_returned": CommandInfo(
        "admin standbys list-returned", target="--bucket", read_only=True, any_region=True
    ),
    "standbys_remove": CommandInfo("admin standbys remove", target="--bucket"),
    "standbys_switch": CommandInfo("admin standbys switch", target="--bucket", any_region=True),
    "statistics_show": CommandInfo("admin statistics show", read_only=True, any_region=True),
    "stores_list": CommandInfo("admin stores list", read_only=True),
    "stores_remove": CommandInfo("admin stores remove", target="--number"),
    "stores_replace": CommandInfo("admin stores replace", works_in_cuts=True),
    "stores_reweight": CommandInfo("admin stores reweight", target="--number"),
    "stores_set_read_only": CommandInfo("admin stores set-read-only", target="--number"),
    "stores_set_type": CommandInfo("admin stores set-type", target="--number"),
    "tasks_discard": CommandInfo("admin tasks discard"),
    "tasks_list": CommandInfo("admin tasks list", read_only=True),
    "tasks_requeue": CommandInfo("admin tasks requeue", works_in_cuts=True),
    "tasks_show": CommandInfo("admin tasks show", read_only=True),
    "tenants_create": CommandInfo("admin tenants create", target="--name"),
    "tenants_delete": CommandInfo("admin tenants delete", target="--name", revokes=True),
    "tenants_disable": CommandInfo("admin tenants disable", target="--name", revokes=True, works_in_cuts=True),
    "tenants_enable": CommandInfo("admin tenants enable", target="--name"),
    "tenants_list": CommandInfo("admin tenants list", read_only=True),
    "tenants_set_quota": CommandInfo("admin tenants set-quota", target="--name"),
    "tenants_set_rates": CommandInfo("admin tenants set-rates", target="--name"),
    "tenants_set_regions": CommandInfo("admin tenants set-regions", target="--name", revokes=True),
    "tenants_show": CommandInfo("admin tenants show", target="--name", read_only=True),
    "tiers_create": CommandInfo("admin tiers create", target="--name"),
    "tiers_delete": CommandInfo("admin tiers delete", target="--name"),
    "tiers_list": CommandInfo("admin tiers list", read_only=True),
    "tiers_pause": CommandInfo("admin tiers pause", target="--name"),
    "tiers_resume": CommandInfo("admin tiers resume", target="--name"),
    "tiers_test": CommandInfo("admin tiers test", target="--name"),
    "tiers_update": CommandInfo("admin tiers update", target="--name"),
    "tokens_create": CommandInfo("admin tokens create", target="--name"),
    "tokens_list": CommandInfo("admin tokens list"),
    "tokens_revoke": CommandInfo("admin tokens revoke", target="--name"),
    "trace": CommandInfo("trace", works_in_cuts=True, any_region=True),
    "usage_show": CommandInfo("admin usage show", read_only=True),
    "users_create": CommandInfo("admin users create", target="--username"),
    "users_delete": CommandInfo("admin users delete", target="--username", revokes=True),
    "users_end_access": CommandInfo("admin users end-access", target="--username", revokes=True),
    "users_list": CommandInfo("admin users list", read_only=True),
    "users_reset_otp": CommandInfo("admin users reset-otp", target="--username"),
    "users_reset_password": CommandInfo("admin users reset-password", target="--username", revokes=True),
    "users_show": CommandInfo("admin users show", target="--username", read_only=True),
    "verify": CommandInfo("verify", parse_early=False, works_in_cuts=True),
    "watch": CommandInfo("watch", database=False),
    "webhooks_create": CommandInfo("admin webhooks create", target="--webhook-name"),
    "webhooks_delete": CommandInfo("admin webhooks delete", target="--webhook-name", revokes=True),
    "webhooks_disable": CommandInfo("admin webhooks disable", target="--webhook-name", revokes=True),
    "webhooks_enable": CommandInfo("admin webhooks enable", target="--webhook-name"),
    "webhooks_list": CommandInfo("admin webhooks list", read_only=True),
    "webhooks_pause": CommandInfo("admin webhooks pause", target="--webhook-name", revokes=True),
    "webhooks_reset_secret": CommandInfo("admin webhooks reset-secret", target="--webhook-name"),
    "webhooks_resume": CommandInfo("admin webhooks resume", target="--webhook-name"),
    "webhooks_set_credential": CommandInfo("admin webhooks set-credential", target="--webhook-name"),
    "webhooks_set_url": CommandInfo("admin webhooks set-url", target="--webhook-name", revokes=True),
    "webhooks_show": CommandInfo("admin webhooks show", target="--webhook-name", read_only=True, runs_alone=True),
    "webhooks_test": CommandInfo("admin webhooks test", target="--webhook-name"),
    "changepassword": CommandInfo("changepassword", own=False),
    "check": CommandInfo("check", own=False, database=False),
    "clearsessions": CommandInfo("clearsessions", own=False),
    "collectstatic": CommandInfo("collectstatic", own=False, database=False),
    "compilemessages": CommandInfo("compilemessages", own=False, database=False),
    "createcachetable": CommandInfo("createcachetable", own=False),
    "createsuperuser": CommandInfo("createsuperuser", own=False),
    "dbshell": CommandInfo("dbshell", own=False),
    "diffsettings": CommandInfo("diffsettings", own=False, database=False),
    "drf_create_token": CommandInfo("drf_create_token", own=False),
    "dumpdata": CommandInfo("dumpdata", own=False),
    "findstatic": CommandInfo("findstatic", own=False, database=False),
    "flush": CommandInfo("flush", own=False),
    "generateschema": CommandInfo("generateschema", own=False, database=False),
    "help": CommandInfo("help", own=False, database=False),
    "inspectdb": CommandInfo("inspectdb", own=False),
    "loaddata": CommandInfo("loaddata", own=False),
    "makemessages": CommandInfo("makemessages", own=False, database=False),
    "makemigrations": CommandInfo("makemigrations", own=False, database=False),
    "migrate": CommandInfo("migrate", own=False),
    "optimizemigration": CommandInfo("optimizemigration", own=False, database=False),
    "remove_stale_contenttypes": CommandInfo("remove_stale_contenttypes", own=False),
    "runserver": CommandInfo("runserver", own=False),
    "sendtestemail": CommandInfo("sendtestemail", own=False, database=False),
    "shell": CommandInfo("shell", own=False),
    "showmigrations": CommandInfo("showmigrations", own=False),
    "spectacular": CommandInfo("spectacular", own=False, database=False),
    "sqlflush": CommandInfo("sqlflush", own=False),
    "sqlmigrate": CommandInfo("sqlmigrate", own=False),
    "sqlsequencereset": CommandInfo("sqlsequencereset", own=False),
    "squashmigrations": CommandInfo("squashmigrations", own=False, database=False),
    "startapp": CommandInfo("startapp", own=False, database=False),
    "startproject": CommandInfo("startproject", own=False, database=False),
    "test": CommandInfo("test", own=False, database=False),
    "testserver": CommandInfo("testserver", own=False, database=False),
}
"""The commands by their Django name. A new command needs a row here."""
