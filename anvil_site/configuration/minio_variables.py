"""Lists MinIO's variables and what `anvil server` does with each. The warnings and the manual use this table.

Variables that are only another name for an option are in that option's `aliases` instead.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Final, NamedTuple

SERVER_MODE_VARIABLE: Final = "ANVIL_INTERNAL_MINIO_VARIABLES"
"""The variable that tells child processes and commands that MinIO's variables have been translated."""
ANY_REGION_VARIABLE: Final = "ANVIL_INTERNAL_ANY_REGION"
"""The variable that lets clients sign for any region, because no setting names the node's own."""

ON: Final = ("on", "true", "t", "1", "enabled")
OFF: Final = ("off", "false", "f", "0", "disabled")


class Handling(Enum):
    COPIED = auto()
    """The value becomes that of the option. An invalid one stops the start."""
    COMMAND_LINE = auto()
    """It is read together with the flags. An invalid value stops the start."""
    CONVERTED = auto()
    """`minio_settings.py` converts the value. An unusable one causes a warning."""
    SIGN_IN = auto()
    """`sign_in_setup.py` applies it to the other variables of its provider."""
    EVENTS = auto()
    """`dataplane.notifications.minio_variables` reads it, or reports why it has no effect."""
    PROVISIONING = auto()
    """A starting node applies it together with the root user."""
    KEY = auto()
    """`wrapped_keys.py` reads it."""
    IGNORED = auto()


class MinioVariable(NamedTuple):
    suffixes: str
    """The names without `MINIO_`, separated by spaces. A trailing `*` matches the rest of a name."""
    handling: Handling
    option: str = ""
    note: str = ""
    protects: bool = False
    """Whether it can restrict access or protect data."""
    accepted: tuple[str, ...] = ()
    """The values that need no warning, because Anvil behaves in this way anyway."""

    @property
    def names(self) -> list[str]:
        return [f"MINIO_{suffix}" for suffix in self.suffixes.split()]


def _copied(suffixes: str, option: str, note: str = "") -> MinioVariable:
    return MinioVariable(suffixes, Handling.COPIED, option, note)


def _converted(suffixes: str, option: str, note: str = "") -> MinioVariable:
    return MinioVariable(suffixes, Handling.CONVERTED, option, note)


def _ignored(suffixes: str, note: str, accepted: tuple[str, ...] = ()) -> MinioVariable:
    return MinioVariable(suffixes, Handling.IGNORED, note=note, accepted=accepted)


def _unenforced(suffixes: str, note: str, accepted: tuple[str, ...] = ()) -> MinioVariable:
    return MinioVariable(suffixes, Handling.IGNORED, note=note, protects=True, accepted=accepted)


VARIABLES: Final = (
    MinioVariable("VOLUMES", Handling.COMMAND_LINE, "STORAGE_PATH", "Several pools become one set of drives."),
    MinioVariable(
        "ROOT_USER ROOT_PASSWORD ACCESS_KEY SECRET_KEY "
        "ROOT_USER_FILE ROOT_PASSWORD_FILE ACCESS_KEY_FILE SECRET_KEY_FILE",
        Handling.COMMAND_LINE,
        "ROOT_USER and ROOT_PASSWORD",
        "The access key and the secret key are the fallback. A file may be a secret in `/run/secrets`.",
    ),
    MinioVariable("OPTS", Handling.COMMAND_LINE, note="It holds additional flags."),
    MinioVariable("CONFIG_ENV_FILE", Handling.COMMAND_LINE, note="MinIO's variables in it override the environment."),
    MinioVariable("BROWSER", Handling.COMMAND_LINE, note="With `off`, the console listens on `127.0.0.1:50052`."),
    _copied("ADDRESS API_PORT_NUMBER", "API_LISTEN_ADDR"),
    _copied("CONSOLE_ADDRESS CONSOLE_PORT_NUMBER", "ADMIN_LISTEN_ADDR"),
    _copied("BROWSER_REDIRECT_URL", "ADMIN_TRUSTED_ORIGINS", "It may have a path."),
    _copied("DEFAULT_BUCKETS", "DEFAULT_BUCKETS"),
    _copied("DOMAIN", "S3_DOMAINS"),
    _copied("SERVER_URL", "PUBLIC_API_ADDR"),
    _copied(
        "SITE_REGION REGION REGION_NAME",
        "REGION",
        "The first start fixes the region. While this names it, clients must sign for it or for `us-east-1`.",
    ),
    _converted(
        "API_CORS_ALLOW_ORIGIN",
        "CORS_ALLOW_ORIGINS",
        "The default is `*`. `none` or an unusable value allows no origin. A bucket's own CORS rules replace it.",
    ),
    _converted("API_REQUESTS_MAX", "MAX_REQUESTS", "The limit applies to each worker."),
    _converted("API_STALE_UPLOADS_EXPIRY", "ABANDONED_UPLOAD_SECONDS", "The time counts from an upload's last part."),
    _converted(
        "COMPRESSION_ENABLE COMPRESS_ENABLE COMPRESS COMPRESSION_EXTENSIONS COMPRESS_EXTENSIONS "
        "COMPRESSION_MIME_TYPES COMPRESS_MIME_TYPES COMPRESS_MIMETYPES",
        "COMPRESS_OBJECTS",
        "The two lists have MinIO's defaults. A bucket's own setting takes precedence.",
    ),
    _converted(
        "COMPRESSION_ALLOW_ENCRYPTION COMPRESS_ALLOW_ENCRYPTION",
        "COMPRESS_SSE_S3",
        "SSE-C and SSE-KMS objects are never compressed.",
    ),
    _converted("IDLE_TIMEOUT", "IDLE_TIMEOUT_SECONDS"),
    _converted("READ_HEADER_TIMEOUT", "HEADER_TIMEOUT_SECONDS"),
    _converted("SHUTDOWN_TIMEOUT", "DRAIN_SECONDS"),
    _converted("HEAL_BITROTSCAN", "SCRUB_INTERVAL_SECONDS", "`on` keeps the default. Scrubs cannot be turned off."),
    _converted("KMS_AUTO_ENCRYPTION", "ENCRYPT_AT_REST", "Objects are encrypted with the server key, even with `off`."),
    _converted(
        "STORAGE_CLASS_STANDARD",
        "STORAGE_CLASS_PROFILES",
        "It applies to a single node, if it asks for more parity than the default for the number of drives.",
    ),
    _converted("STORAGE_CLASS_RRS", "STORAGE_CLASS_PROFILES", "It applies to a single node, and needs some parity."),
    MinioVariable(
        "IDENTITY_LDAP_ENABLE IDENTITY_OPENID_ENABLE",
        Handling.SIGN_IN,
        note="`off` disables the provider, unless one of Anvil's own options, such as `LDAP_STS_ROLES` or "
        "`OIDC_ISSUER`, needs it.",
        protects=True,
        accepted=ON,
    ),
    MinioVariable(
        "IDENTITY_LDAP_SERVER_STARTTLS IDENTITY_LDAP_SERVER_INSECURE",
        Handling.SIGN_IN,
        note="It applies to a server address without a scheme whose port ends in 389. Otherwise, write "
        "`ldap://HOST:PORT` for StartTLS, and add `LDAP_TLS_REQUIRED=false` for no encryption.",
        accepted=OFF,
    ),
    MinioVariable(
        "NOTIFY_WEBHOOK_* NOTIFY_KAFKA_* NOTIFY_AMQP_* NOTIFY_NATS_* NOTIFY_MQTT_*",
        Handling.EVENTS,
        note="Each target becomes a webhook. A setting that has no effect causes a warning.",
    ),
    MinioVariable(
        "API_ROOT_ACCESS",
        Handling.PROVISIONING,
        note="`off` disables the root user's key, console account and service accounts until a start with `on`. "
        "An upgraded deployment that has ignored it only warns until it has started once with `on`.",
        protects=True,
        accepted=ON,
    ),
    _unenforced(
        "POLICY_PLUGIN_* POLICY_OPA_* IAM_OPA_*",
        "No external service is asked for decisions. Express its rules as IAM policies and bucket policies.",
    ),
    _converted("PROMETHEUS_AUTH_TYPE", "PROMETHEUS_AUTH_TYPE", "Also applies to the names in `/metrics`."),
    _unenforced("STS_DURATION", "Clients choose the duration. Limit it with the `MaxSessionDuration` of each role."),
    _unenforced(
        "BROWSER_SESSION_DURATION",
        "The length of console sessions is fixed. An administrator can end a person's access in the console.",
    ),
    _unenforced(
        "BROWSER_CONTENT_SECURITY_POLICY BROWSER_CSP_POLICY BROWSER_REFERRER_POLICY BROWSER_HSTS_*",
        "The console's security headers are fixed and do not include HSTS. Set others in a proxy.",
    ),
    _unenforced(
        "INTERFACE", "Ports are not bound to a device. Put its address in `API_LISTEN_ADDR` and `ADMIN_LISTEN_ADDR`."
    ),
    MinioVariable(
        "KMS_SECRET_KEY KMS_SECRET_KEY_FILE",
        Handling.KEY,
        note="It wraps the generated server key. Every later start needs it, as do exports, backups and recoveries.",
        protects=True,
    ),
    _unenforced(
        "KMS_KES_* KMS_SERVER KMS_ENCLAVE KMS_API_KEY KMS_SSE_KEY KMS_REPLICATE_KEYID",
        "Objects are encrypted with the server key, not with KES or MinIO's KMS. To keep that key off the drives, "
        "set `MINIO_KMS_SECRET_KEY` or `ANVIL_SECRET_ENCRYPTION_KEY`, or use Vault (`ANVIL_VAULT_AUTH`).",
    ),
    _unenforced("WORM", "Objects can be overwritten and deleted. Use Object Lock with a default retention.", OFF),
    _unenforced(
        "AUDIT_WEBHOOK_* AUDIT_KAFKA_* AUDIT_LOGGER_*",
        "No audit events are sent. Use `ACCESS_LOG=true` for requests, and `anvil admin audit list` for changes.",
    ),
    _unenforced(
        "API_OBJECT_MAX_VERSIONS",
        "Versions are not limited by key. Use a quota, or a lifecycle rule with `NewerNoncurrentVersions`.",
    ),
    _unenforced(
        "ROOTDRIVE_THRESHOLD_SIZE ROOTDISK_THRESHOLD_SIZE",
        "Directories on the root drive are accepted. Mount all drives of `STORAGE_PATH` before the first start.",
    ),
    _unenforced("CONFIG", "No setting in MinIO's YAML file is read. Use flags or `ANVIL_ENV_FILE`."),
    _unenforced("LAMBDA_WEBHOOK_*", "Objects are not transformed or redacted on reads. Do that in your application."),
    _ignored(
        "IDENTITY_OPENID_ROLE_POLICY IDENTITY_OPENID_CLAIM_PREFIX", "Give groups their roles with `SIGN_IN_ROLES`."
    ),
    _ignored(
        "IDENTITY_OPENID_REDIRECT_URI IDENTITY_OPENID_REDIRECT_URI_DYNAMIC",
        "The redirect URI follows from `ADMIN_TRUSTED_ORIGINS`, and `anvil config` prints it.",
    ),
    _ignored("IDENTITY_OPENID_CLAIM_USERINFO", "Name the claim that lists the groups with `OIDC_GROUPS_CLAIM`."),
    _unenforced(
        "IDENTITY_OPENID_VENDOR IDENTITY_OPENID_KEYCLOAK_REALM IDENTITY_OPENID_KEYCLOAK_ADMIN_URL",
        "Anvil checks people with their refresh tokens, so allow the client the scope `offline_access`.",
    ),
    _ignored("IDENTITY_OPENID_*", "The console has one provider. Set `OIDC_ISSUER` and `OIDC_CLIENT_ID`."),
    _ignored(
        "IDENTITY_LDAP_TLS_SKIP_VERIFY",
        "Certificates are always verified. Put the authority into the folder `CAs` of `TLS_DIRECTORY`.",
        OFF,
    ),
    _ignored("IDENTITY_LDAP_SRV_RECORD_NAME", "List the servers in `LDAP_URL`."),
    _ignored(
        "IDENTITY_LDAP_USER_DN_ATTRIBUTES IDENTITY_LDAP_USERNAME_FORMAT",
        "Users are found with `LDAP_USER_FILTER`, and their groups determine their access.",
    ),
    _unenforced("IDENTITY_PLUGIN_*", "No plugin identifies users. Use AssumeRoleWithWebIdentity or `LDAP_STS_ROLES`."),
    _ignored(
        "IDENTITY_TLS_*", "Client certificates give no credentials. Use AssumeRoleWithWebIdentity or `LDAP_STS_ROLES`."
    ),
    _ignored(
        "NOTIFY_REDIS_* NOTIFY_NSQ_* NOTIFY_ELASTICSEARCH_* NOTIFY_MYSQL_* NOTIFY_POSTGRES_*",
        "Send the events to a webhook, Kafka, AMQP, NATS or MQTT instead.",
    ),
    _ignored("API_SYNC_EVENTS", "Events are recorded together with their change, and are sent afterwards.", OFF),
    _ignored("API_SECURE_CIPHERS", "Weak ciphers are always disabled. Serve older clients through a proxy.", ON),
    _ignored("API_SELECT_PARQUET", "S3 Select has no switch for Parquet. It needs the extra `select`.", ON),
    _ignored("API_LIST_QUORUM", "Listings come from the database and are always consistent."),
    _ignored("FS_OSYNC API_ODIRECT API_DISABLE_ODIRECT", "Writes are always synced before they are acknowledged."),
    _ignored("API_REQUESTS_DEADLINE", "Requests beyond `MAX_REQUESTS` get 503 without waiting."),
    _ignored("API_DELETE_CLEANUP_INTERVAL DELETE_CLEANUP_INTERVAL", "Space is freed after `DELETE_GRACE_SECONDS`."),
    _ignored("API_STALE_UPLOADS_CLEANUP_INTERVAL", "Uploads are removed after `ABANDONED_UPLOAD_SECONDS`."),
    _ignored(
        "API_REPLICATION_* ILM_EXPIRATION_WORKERS",
        "The concurrency of replication and lifecycle rules is not configurable.",
    ),
    _ignored(
        "API_TRANSITION_WORKERS ILM_TRANSITION_WORKERS",
        "Each node runs four transitions at a time.",
    ),
    _ignored("BATCH_*", "Anvil has no batch jobs. Use replication rules, lifecycle rules or `anvil sync`."),
    _ignored("API_GZIP_OBJECTS", "Responses are not compressed. Do that in a proxy.", OFF),
    _ignored("HEAL_MAX_IO HEAL_MAX_SLEEP HEAL_DRIVE_WORKERS", "Limit repairs with `REPAIR_BYTES_PER_SECOND`."),
    _ignored("SCANNER_* CRAWLER_*", "Tune the scans with `SWEEP_INTERVAL_SECONDS` and `SCRUB_BYTES_PER_SECOND`."),
    _ignored("STORAGE_CLASS_INLINE_BLOCK", "Objects up to `INLINE_OBJECT_BYTES` are stored in the database."),
    _ignored("STORAGE_CLASS_OPTIMIZE", "`MIN_PROFILE` sets the least redundancy of writes while drives are down."),
    _ignored("ERASURE_SET_DRIVE_COUNT", "There are no erasure sets. `STORAGE_CLASS_PROFILES` sets the stripe width."),
    _ignored("ARGS ENDPOINTS", "Give the directories as arguments or in `MINIO_VOLUMES`."),
    _ignored(
        "ETCD_* PUBLIC_IPS DNS_WEBHOOK_ENDPOINT",
        "Buckets get no DNS records. Regions share them through `GLOBAL_DATABASE_URL`.",
    ),
    _ignored(
        "API_CLUSTER_DEADLINE API_REMOTE_TRANSPORT_DEADLINE DRIVE_MAX_TIMEOUT",
        "The timeouts of drives and peers are fixed. `REPAIR_GRACE_SECONDS` sets when their shards are rebuilt.",
    ),
    _ignored("CONN_USER_TIMEOUT", "Stalled clients are disconnected after `STALL_TIMEOUT_SECONDS`."),
    _ignored("LISTENERS MAX_IDLE_CONNS_PER_HOST", "Size the node with `WORKERS` and `MAX_CONNECTIONS`."),
    _ignored("MEMLIMIT", "Limit memory with `WORKERS` and `TRANSFER_MEMORY`."),
    _ignored("RECV_BUF_SIZE SEND_BUF_SIZE DNS_CACHE_TTL NTP_SERVER", "Configure this in the operating system."),
    _ignored("SYNC_BOOT", "Wait for `/minio/health/ready` or `anvil healthcheck`."),
    _ignored("CROSSDOMAIN_XML", "No `crossdomain.xml` is served. Browsers follow `CORS_ALLOW_ORIGINS`."),
    _ignored("BROWSER_REDIRECT BROWSER_LOGIN_ANIMATION", "The console at `ADMIN_LISTEN_ADDR` has no such setting."),
    _ignored("SITE_NAME", "A site is identified by its `REGION`."),
    _ignored("PROMETHEUS_*", "The console does not query Prometheus, because it keeps its own statistics."),
    _ignored(
        "LOGGER_WEBHOOK_* LOGGER_HTTP_* LOG_DIR LOG_SIZE LOG_PREFIX LOG_COMPRESS LOG_QUERY_*",
        "Collect the node's output with a log shipper, in the format of `LOG_FORMAT`.",
    ),
    _ignored("SERVER_DEBUG CONSOLE_DEBUG_LOGLEVEL DSYNC_TRACE", "Use `ANVIL_LOG_LEVEL=debug` or `anvil trace`.", OFF),
    _ignored("UPDATE UPDATE_MINISIGN_PUBKEY", "Anvil never updates itself. Install a new package or image.", OFF),
    _ignored("CALLHOME_* SUBNET_*", "Anvil contacts no vendor. `anvil debug bundle` collects diagnostics.", OFF),
    _ignored(
        "CI_CD OPERATOR_VERSION VSPHERE_PLUGIN_VERSION PCF_TILE_VERSION",
        "Anvil behaves the same on all platforms. Remove the variable.",
    ),
)
COMMENT: Final = _ignored("*_COMMENT", "A comment has no effect in MinIO either.")

_BY_NAME: Final = {name: row for row in VARIABLES for name in row.names}

EQUIVALENTS: Final = {name: row.option for name, row in _BY_NAME.items() if row.handling is Handling.COPIED}
"""The option for each variable. If several variables set one option, the first one listed is used."""
STRICT: Final = frozenset(
    name for name, row in _BY_NAME.items() if row.handling in (Handling.COPIED, Handling.COMMAND_LINE)
)
"""The variables that can stop a start. Adding one would break deployments in which it was ignored until now."""
ROOT_PAIRS: Final = (("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"))


def find_variable(name: str) -> MinioVariable | None:
    """Return the row that has this name, or else the first row with a matching wildcard."""
    families = (row for pattern, row in _BY_NAME.items() if pattern.endswith("*") and name.startswith(pattern[:-1]))
    is_comment = name.startswith("MINIO_") and name.endswith("_COMMENT")
    return _BY_NAME.get(name) or next(families, COMMENT if is_comment else None)
