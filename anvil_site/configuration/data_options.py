"""The options for a node's storage, databases and secrets. The remaining options are in `options`."""

from __future__ import annotations

import dataclasses
from pathlib import Path
from typing import Literal

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.option_definition import option as _option
from anvil_site.configuration.wrapped_keys import PREVIOUS_KEY, SERVER_KEY, ServerKey
from dataplane.contracts.storage import ErasureProfile


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class DataOptions:
    storage_paths: tuple[Path, ...] = _option(
        "STORAGE_PATH",
        kinds.STORAGE_PATHS,
        "./anvil-data",
        "Data directories, one for each drive, comma separated. One of them, the primary store, also holds the "
        "node's identity, the embedded database and generated secrets: the first one, or the first SSD if that is an "
        "HDD, until its drive fails. A range such as /mnt/disk{1...6} stands for several directories.",
    )
    embedded_database_mirrors: Literal["auto", "off"] | tuple[Path, ...] = _option(
        "EMBEDDED_DATABASE_MIRRORS",
        kinds.MIRRORS,
        "auto",
        "Where the embedded database is mirrored. auto: on as many other stores as objects have parity shards, or on "
        "one other store of each database node in a cluster. Paths of STORAGE_PATH, comma separated, such as those of "
        "SSDs: each holds a mirror or the database itself. off: nowhere, so that the loss of a single node's primary "
        "store loses the changes since the last metadata snapshot.",
    )
    storage_class_drives: tuple[tuple[str, str], ...] = _option(
        "STORAGE_CLASS_DRIVES",
        kinds.list_of(kinds.CLASS_DRIVES),
        "",
        "Drive types by storage class, comma separated: STANDARD=ssd,STANDARD_IA=hdd. Existing objects move there. "
        "Other classes use all drives. Use the same value on all nodes.",
    )
    storage_class_profiles: tuple[tuple[str, ErasureProfile], ...] = _option(
        "STORAGE_CLASS_PROFILES",
        kinds.list_of(kinds.CLASS_PROFILE),
        "",
        "Erasure coding profiles by storage class, comma separated: REDUCED_REDUNDANCY=2+1,STANDARD_IA=8+3. They "
        "take precedence over a bucket's profile. Use the same value on all nodes.",
    )
    encrypt_at_rest: bool = _option(
        "ENCRYPT_AT_REST", kinds.BOOLEAN, "true", "Encryption at rest: encrypt new objects with AES-256-GCM."
    )
    archives_need_restore: bool = _option(
        "ARCHIVES_NEED_RESTORE",
        kinds.BOOLEAN,
        "false",
        "Refuse to read objects of the storage classes GLACIER and DEEP_ARCHIVE that are not restored, as AWS does. "
        "Use the same value on all nodes.",
    )
    region: str = _option("REGION", kinds.REGION, "us-east-1", "The region this node serves.")
    global_database_url: str | None = _option(
        "GLOBAL_DATABASE_URL",
        kinds.DATABASE_URL,
        "",
        "The global database, shared by all regions: tenants, apps, buckets. Without any database URL the node runs "
        "an embedded PostgreSQL.",
        secret=True,
    )
    global_database_direct_url: str | None = _option(
        "GLOBAL_DATABASE_DIRECT_URL",
        kinds.DATABASE_URL,
        "",
        "The global database without the pooler, where GLOBAL_DATABASE_URL is a PgBouncer in transaction mode: each "
        "worker opens one connection for cache invalidation (LISTEN). Without it cached permissions expire after a "
        "second.",
        secret=True,
    )
    regional_database_url: str | None = _option(
        "REGIONAL_DATABASE_URL", kinds.DATABASE_URL, "", "The regional database: object metadata.", secret=True
    )
    global_database_replica_url: str | None = _option(
        "GLOBAL_DATABASE_REPLICA_URL",
        kinds.DATABASE_URL,
        "",
        "A replica of the global database for searches of the audit trail by `anvil admin audit list` and the REST "
        "API. While it is behind or away, GLOBAL_DATABASE_URL answers. Access decisions never use it.",
        secret=True,
    )
    global_copy_seconds: float = _option(
        "GLOBAL_COPY_SECONDS",
        kinds.seconds(60, 30 * 86400),
        "86400",
        "How long one of several regions keeps serving without the global database, and so how long access that was "
        "revoked elsewhere can last there. A change takes effect only while that database is reachable.",
    )
    regional_database_replica_url: str | None = _option(
        "REGIONAL_DATABASE_REPLICA_URL",
        kinds.DATABASE_URL,
        "",
        "A replica of the regional database for listings, searches and statistics. They are never older than without "
        "it: while the replica is behind or away, REGIONAL_DATABASE_URL answers.",
        aliases=("DATABASE_REPLICA_URL",),
        secret=True,
    )
    database_pool_size: int | None = _option(
        "DATABASE_POOL_SIZE",
        kinds.integer(1, 100),
        "",
        "Pool size: connections of each worker to the regional database. By default 8, and down to 4 on a cluster's "
        "node with many workers. More connections lower the throughput of a small machine.",
        unit="connections",
    )
    prepared_statements: bool = _option(
        "DATABASE_PREPARED_STATEMENTS",
        kinds.BOOLEAN,
        "true",
        "Use prepared statements. Turned off automatically behind a PgBouncer; set false for another pooler in "
        "transaction mode that passes on the process ids of its sessions.",
    )
    jwt_secret: str | None = _option(
        "JWT_SECRET",
        kinds.TEXT,
        "",
        "Key that signs access tokens (HS256); the same on every node. Generated if no database URL is set.",
        secret=True,
    )
    secret_encryption_key: bytes | str | None = _option(
        "ANVIL_SECRET_ENCRYPTION_KEY",
        SERVER_KEY,
        "",
        "The server key: encrypts secrets in the database and wraps the data keys of objects; the same on every "
        "node. Generated if no database URL is set. `anvil admin server-key wrap` prints it as a Vault ciphertext.",
        secret=True,
    )
    secret_encryption_key_id: str = _option(
        "ANVIL_SECRET_ENCRYPTION_KEY_ID",
        kinds.KEY_ID,
        "primary",
        "Name of the server key, stored with everything that it encrypts; a new key needs a new name.",
    )
    secret_encryption_previous_keys: tuple[tuple[str, ServerKey], ...] = _option(
        "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS",
        kinds.list_of(PREVIOUS_KEY),
        "",
        "Earlier server keys as ID:KEY, comma separated, for decrypting what they encrypted (key rotation).",
        secret=True,
    )
    cluster_secret: str | None = _option(
        "CLUSTER_SECRET",
        kinds.TEXT,
        "",
        "Shared secret with which the nodes of a cluster authenticate to each other. Without one a node runs alone.",
        secret=True,
    )
    cluster_secret_previous: str | None = _option(
        "CLUSTER_SECRET_PREVIOUS",
        kinds.TEXT,
        "",
        "The previous cluster secret, accepted while the secret is rotated node by node.",
        secret=True,
    )
