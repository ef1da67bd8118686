"""The names of the actions that grants can allow."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

BUCKET_CREATE = "bucket:create"
BUCKET_DELETE = "bucket:delete"
BUCKET_READ = "bucket:read"
BUCKET_WRITE = "bucket:write"
BUCKET_LIST = "bucket:list"
OBJECT_READ = "object:read"
OBJECT_WRITE = "object:write"
OBJECT_DELETE = "object:delete"
OBJECT_DELETE_VERSION = "object:delete-version"
OBJECT_LIST = "object:list"
OBJECT_ACL = "object:acl"
OBJECT_RETENTION = "object:retention"
OBJECT_LEGAL_HOLD = "object:legal-hold"
OBJECT_BYPASS_GOVERNANCE = "object:bypass-governance"
OBJECT_IMPORT = "object:import"
RELATION_READ = "relation:read"
RELATION_WRITE = "relation:write"
RELATION_SCHEMA = "relation:schema"
POLICY_GRANT = "policy:grant"
POLICY_REVOKE = "policy:revoke"

DESCRIPTIONS: Final[Mapping[str, str]] = {
    BUCKET_CREATE: "create buckets",
    BUCKET_DELETE: "delete buckets",
    BUCKET_READ: "read the configuration of buckets",
    BUCKET_WRITE: "change the configuration of buckets",
    BUCKET_LIST: "list buckets (on `*`) and the keys of a bucket",
    OBJECT_READ: "read objects",
    OBJECT_WRITE: "write objects",
    OBJECT_DELETE: "delete objects; a versioned bucket keeps their versions",
    OBJECT_DELETE_VERSION: "permanently delete versions and delete markers",
    OBJECT_LIST: "list the keys below a prefix, with `bucket/prefix*` as the resource",
    OBJECT_ACL: "change an object's ACL, or write an object with an ACL that gives others access",
    OBJECT_RETENTION: "set or extend a retention, also when writing an object",
    OBJECT_LEGAL_HOLD: "set and remove legal holds, also when writing an object",
    OBJECT_BYPASS_GOVERNANCE: "shorten or ignore a `GOVERNANCE` retention",
    OBJECT_IMPORT: "with `object:write`, write versions that keep their id and date, as `anvil import s3` does",
    RELATION_READ: "check, look up and read relationships; on `*` also read the schema",
    RELATION_WRITE: "write and delete relationships",
    RELATION_SCHEMA: "replace the schema of relationships, on `*`",
    POLICY_GRANT: "nothing: no operation needs it",
    POLICY_REVOKE: "nothing: no operation needs it",
}
"""Each action, and what a grant of it allows."""

ACTIONS = frozenset(DESCRIPTIONS)

FAMILIES = frozenset(f"{action.partition(':')[0]}:*" for action in ACTIONS)
"""The wildcards that match all actions in a family, such as `bucket:*` and `object:*`."""

WILDCARD = "*"
"""The wildcard for all actions or all of a tenant's resources. It is also the resource of ListBuckets."""

CHOICES = ", ".join([*sorted(ACTIONS), *sorted(FAMILIES), WILDCARD])
"""The valid actions for a grant or scope, formatted for error messages."""
