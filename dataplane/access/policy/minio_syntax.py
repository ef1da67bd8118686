"""Rewrites a bucket policy that only MinIO accepts into one that follows AWS's rules.

MinIO decodes policies with Go's `encoding/json`, which matches field names in any case, ignores unknown fields and
nulls, and stops after the first value. It also has actions of its own, and accepts other conditions.
"""

from __future__ import annotations

import difflib
import json
from collections.abc import Collection
from typing import Any, Final

from dataplane.access.policy.document import ARN_PREFIX
from dataplane.access.policy.minio import (
    MINIO_ONLY_ACTIONS,
    POLICY_VERSION,
    RawStatement,
    as_list,
    effective_bucket_statement,
)
from dataplane.access.policy.parse import STATEMENT_FIELDS, load_document, parse_policy
from dataplane.access.policy.principals import parse_principals
from dataplane.errors import MalformedPolicy

_NOT_IN_BUCKET_POLICIES: Final = MINIO_ONLY_ACTIONS | {"s3:ListAllMyBuckets", "s3:CreateBucket"}


def rewrite_bucket_policy(text: str, bucket: str) -> str | None:
    """Return the policy in AWS's form, or None if none of its statements has an effect. Raises `MalformedPolicy`.

    A statement that AWS accepts stays as it is. Any other gets the effect that it has in MinIO.
    """
    text = text.strip()
    try:
        text = json.dumps(json.JSONDecoder().raw_decode(text)[0], ensure_ascii=False)
    except ValueError, RecursionError:
        load_document(text)  # It says what is wrong.
    document = _fields(load_document(text), ("Version", "Id", "Statement"))
    if document.get("Version") != POLICY_VERSION:
        raise MalformedPolicy("The policy must contain a valid version string")
    statements = [each for item in as_list(document.get("Statement")) for each in _statements(item, bucket)]
    return json.dumps(document | {"Statement": statements}, ensure_ascii=False) if statements else None


def _fields(given: Any, known: Collection[str]) -> dict[str, Any]:
    """Return the known fields that have a value. Unlike MinIO, refuse a misspelling, which could drop a restriction."""
    if not isinstance(given, dict):
        raise MalformedPolicy("Invalid policy syntax.")
    names, fields = {name.lower(): name for name in known}, {}
    for name, value in given.items():
        if name.lower() in names:
            if value not in (None, "", [], {}):
                fields[names[name.lower()]] = value
        elif value and difflib.get_close_matches(name.lower()[:100], names, n=1, cutoff=0.75):
            raise MalformedPolicy(f"Unknown field {name[:100]}")
    return fields


def _statements(given: Any, bucket: str) -> list[RawStatement]:
    item = _fields(given, STATEMENT_FIELDS)
    if isinstance(principal := item.get("Principal"), dict):
        kinds = {kind: "AWS" if kind.lower() == "aws" else kind for kind in principal}
        item["Principal"] = {kinds[kind]: names for kind, names in principal.items() if names is not None}
    for name in item.keys() & {"Resource", "NotResource"}:
        if "*" in (resources := as_list(item[name])):
            item[name] = [f"{ARN_PREFIX}*" if each == "*" else each for each in resources]
    try:
        _check(item, bucket)
    except MalformedPolicy:
        if not _is_for_minio(item, bucket):
            raise
        return effective_bucket_statement(item).statements
    return [item]


def _is_for_minio(item: RawStatement, bucket: str) -> bool:
    """Return whether an invalid statement can be given MinIO's effect. Raise `MalformedPolicy` for other mistakes.

    In MinIO, a statement for named principals has no effect. It is dropped only if it cannot have been meant to have
    one here: it allows, and its principal is not one of Anvil's.
    """
    element = "NotAction" if "NotAction" in item else "Action"
    actions = [name for name in as_list(item.get(element)) if str(name) not in _NOT_IN_BUCKET_POLICIES]
    plain = {name: value for name, value in item.items() if name != "Condition"} | {"Principal": "*"}
    _check(plain | {element: actions or ["s3:*" if element == "Action" else "s3:DeleteBucket"]}, bucket)
    principal = item.get("Principal")
    names = as_list(principal.get("AWS")) if isinstance(principal, dict) else [principal] * (principal == "*")
    if element not in item or not names or "*" in names:
        return element in item and bool(names)
    try:
        parse_principals(principal)
    except MalformedPolicy:
        return bool(item["Effect"] == "Allow")
    return False


def _check(item: RawStatement, bucket: str) -> None:
    text = json.dumps({"Version": POLICY_VERSION, "Statement": [item]}, ensure_ascii=False)
    parse_policy(text, bucket, accountless=True)
