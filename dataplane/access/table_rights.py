"""The permissions that calls to the Iceberg catalog need, and the session policy of vended credentials."""

from __future__ import annotations

import json
from typing import Final, NamedTuple

from dataplane.access.actions import OBJECT_DELETE, OBJECT_LIST, OBJECT_READ, OBJECT_WRITE
from dataplane.access.policy.document import ARN_PREFIX


class TableRight(NamedTuple):
    policy_actions: tuple[str, ...]
    """The actions that an identity policy must allow. The first one identifies the call."""
    grant_action: str
    """The action of a grant that can replace such a policy."""


def _right(grant_action: str, *names: str) -> TableRight:
    return TableRight(tuple(f"s3tables:{name}" for name in names), grant_action)


LIST_NAMESPACES: Final = _right(OBJECT_LIST, "ListNamespaces")
GET_NAMESPACE: Final = _right(OBJECT_LIST, "GetNamespace")
PUT_NAMESPACE: Final = _right(OBJECT_WRITE, "CreateNamespace")
DROP_NAMESPACE: Final = _right(OBJECT_DELETE, "DeleteNamespace")
LIST_TABLES: Final = _right(OBJECT_LIST, "ListTables")
EXISTS: Final = _right(OBJECT_READ, "GetTable")
READ: Final = _right(OBJECT_READ, "GetTableData", "GetTableMetadataLocation")
WRITE: Final = _right(OBJECT_WRITE, "PutTableData", "UpdateTableMetadataLocation", "GetTableData")
CREATE: Final = _right(OBJECT_WRITE, "CreateTable", "PutTableData")
RENAME: Final = _right(OBJECT_WRITE, "RenameTable")
DROP: Final = _right(OBJECT_DELETE, "DeleteTable")

NAMESPACE_RIGHTS: Final = (LIST_NAMESPACES, GET_NAMESPACE, PUT_NAMESPACE, DROP_NAMESPACE, LIST_TABLES)
TABLE_RIGHTS: Final = (EXISTS, READ, WRITE, CREATE, RENAME, DROP)

_READING: Final = ("s3:GetObject", "s3:ListBucket", "s3:GetBucketLocation")
_WRITING: Final = ("s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts")


def confine_to_table(policies: tuple[str, ...] | None, bucket: str, prefix: str, *, writable: bool) -> tuple[str, ...]:
    """Return session policies that allow only the part of `policies` that concerns the objects below `prefix`.

    The limit consists of Deny statements, because the policies of a session add up, and because a bucket policy can
    allow what a session policy merely omits.
    """
    arn = ARN_PREFIX + bucket
    other_prefix = {"StringNotLike": {"s3:prefix": f"{prefix}*"}}
    statements: list[dict[str, object]] = [
        {"Effect": "Deny", "NotAction": _READING + _WRITING if writable else _READING, "Resource": "*"},
        {"Effect": "Deny", "Action": "*", "NotResource": [arn, f"{arn}/{prefix}*"]},
        {"Effect": "Deny", "Action": "s3:ListBucket", "Resource": "*", "Condition": other_prefix},
    ]
    if policies is None:
        statements.append({"Effect": "Allow", "Action": "s3:*", "Resource": "*"})
    return (*(policies or ()), json.dumps({"Version": "2012-10-17", "Statement": statements}, separators=(",", ":")))
