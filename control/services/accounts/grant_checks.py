"""Rejects grants that no request could match, and suggests what was probably meant."""

from __future__ import annotations

import re
from typing import Final

from dataplane.errors import InvalidArgument
from dataplane.relations.relationship import TYPE_PATTERN

_BUCKET: Final = re.compile(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")
_BUCKET_PREFIX: Final = re.compile(r"([a-z0-9][a-z0-9.-]{0,62})?\*")
_OTHER_NOTATION: Final = re.compile(r"\A(s3a?://|arn:aws:s3:::|/+)", re.IGNORECASE)


def require_matchable(action: str, resource: str) -> None:
    """Raise `InvalidArgument` if the action never applies to the resource. The bucket does not have to exist yet."""
    if reason := _mismatch(action, resource):
        meant = _likely_meaning(action, resource)
        advice = "Write BUCKET, BUCKET/KEY, BUCKET/* or *." if _mismatch(action, meant) else f"Did you mean {meant!r}?"
        raise InvalidArgument("resource", resource[:100], f"this grant can never match, because {reason}. {advice}")


def caution(action: str, resource: str) -> str:
    """Return a warning for a valid grant that covers less than it seems to, or an empty string."""
    if action == "*" and _BUCKET.fullmatch(resource):
        return f"This grant covers the bucket itself, but not its objects. For those, also grant {resource + '/*'!r}."
    if resource.endswith("/"):
        return f"This grant covers the folder itself, but not its contents. For those, also grant {resource + '*'!r}."
    return ""


def _mismatch(action: str, resource: str) -> str:
    """Return the reason why the grant cannot match, or an empty string."""
    family = action.partition(":")[0]
    is_type = TYPE_PATTERN.fullmatch(resource.replace("*", "any")) is not None
    if resource == "*" or family == "policy" or (family == "*" and is_type):
        return ""
    if family == "relation":
        if action == "relation:schema":
            return "a tenant has only one schema"
        return "" if is_type else f"{action} applies to an object type"
    return _storage_mismatch(action, resource)


def _storage_mismatch(action: str, resource: str) -> str:
    bucket, slash, key = resource.partition("/")
    if _BUCKET_PREFIX.fullmatch(resource):
        return ""
    if not _BUCKET.fullmatch(bucket):
        return "it does not begin with a bucket name"
    if action.startswith("bucket:"):
        hint = " (object:list allows listing a folder)" if action == "bucket:list" else ""
        return f"{action} applies to a bucket, not to its objects{hint}" if slash else ""
    return "it names no objects" if not key and (slash or action != "*") else ""


def _likely_meaning(action: str, resource: str) -> str:
    if action.startswith("relation:"):
        object_type = resource.partition(":")[0]
        return "*" if _mismatch(action, object_type) else object_type
    bucket, slash, key = _OTHER_NOTATION.sub("", resource.strip(" '\"")).partition("/")
    bucket = bucket.lower()
    if action.startswith("bucket:") or (not slash and (action == "*" or bucket.endswith("*"))):
        return bucket
    return f"{bucket}/{key}*" if not key or key.endswith("/") else f"{bucket}/{key}"
