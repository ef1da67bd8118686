"""Makes single folders public or private through statements of the bucket's policy, and reports which are public."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from fnmatch import fnmatchcase
from typing import Any, Final

from control.models import Bucket
from control.services.buckets import bucket_documents, public_access
from control.services.origin import AuditOrigin
from dataplane.access.policy.parse import MAX_TEXT_BYTES, parse_policy
from dataplane.access.policy.public_check import may_publish
from dataplane.access.public_status import PublicSource
from dataplane.access.rules import read_public_access
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import InvalidArgument

Statement = dict[str, Any]

_READ: Final = "s3:GetObject"
_VERSION: Final = "2012-10-17"
_SPECIAL: Final = re.compile(r"[*?$]")
_ESCAPED: Final = re.compile(r"\$\{([*?$])\}")


def public_places(bucket: Bucket) -> list[str]:
    """Return the prefixes below which anyone may download without a condition. "" is the whole bucket.

    As for a public bucket, a Deny is not considered, because it may cover only some requests.
    """
    sources = public_access.public_settings(bucket)
    places = {""} if PublicSource.PUBLIC_READ in sources else set()
    if PublicSource.POLICY in sources:
        for statement in filter(_lets_anyone_read, _statements(_stored(bucket))):
            found = (_prefix_of(bucket, resource) for resource in _listed(statement.get("Resource", [])))
            places.update(prefix for prefix in found if prefix is not None)
    return sorted(places)


def policy_may_publish(bucket: Bucket, path: str) -> bool:
    """Return whether the policy may let anyone download an object, or anything in a folder. "" is the whole bucket.

    Unlike `public_places`, this considers every pattern, and conditions that anyone can meet.
    """
    if PublicSource.POLICY not in public_access.public_settings(bucket) or not (text := _stored(bucket)):
        return False
    return may_publish(parse_policy(text, bucket.name, accountless=True).statements, f"{bucket.name}/{path}")


def has_denials(bucket: Bucket) -> bool:
    return any(statement.get("Effect") == "Deny" for statement in _statements(_stored(bucket)))


def check_publishing(bucket: Bucket, folder: str) -> None:
    """Raise the `DomainError` with which `publish` would refuse."""
    _published(bucket, folder, _stored(bucket))


def publish(bucket: Bucket, folder: str, *, origin: AuditOrigin) -> None:
    """Let anyone download the objects in a folder, which ends with a slash. Nobody gains the right to list it."""
    bucket_documents.change(bucket, DocumentKind.POLICY, lambda text: _published(bucket, folder, text), origin=origin)


def unpublish(bucket: Bucket, folder: str, *, origin: AuditOrigin) -> None:
    """Take a folder out of the statements that allow anyone to download and nothing else. Raises `InvalidArgument`."""

    def without_folder(statements: list[Statement]) -> list[Statement]:
        kept = []
        for statement in statements:
            resources = _listed(statement.get("Resource", []))
            others = [each for each in resources if _prefix_of(bucket, each) != folder]
            if others == resources or not _lets_anyone_read(statement):
                kept.append(statement)
            elif _listed(statement["Action"]) != [_READ]:
                reason = "the statement that makes it public allows more than downloads. Edit the bucket's policy."
                raise InvalidArgument("folder", folder, reason)
            elif others:
                kept.append(statement | {"Resource": others})
        return kept

    bucket_documents.change(bucket, DocumentKind.POLICY, lambda text: _edited(text, without_folder), origin=origin)


def _published(bucket: Bucket, folder: str, text: str | None) -> str | None:
    if not folder.strip("/") or not folder.endswith("/"):
        raise InvalidArgument("folder", folder, "name a folder, such as reports/2026/.")
    stored_block = bucket_documents.get(bucket.pk, DocumentKind.PUBLIC_ACCESS_BLOCK)
    if stored_block and (
        (block := read_public_access(stored_block)).block_public_policy or block.restrict_public_buckets
    ):
        raise InvalidArgument("folder", folder, "the bucket's public access block forbids public folders.")
    resource = f"arn:aws:s3:::{bucket.name}/" + _SPECIAL.sub(r"${\g<0>}", folder) + "*"
    wanted = {"Effect": "Allow", "Principal": "*", "Action": _READ, "Resource": resource}
    edited = _edited(text, lambda statements: statements if wanted in statements else [*statements, wanted])
    assert edited is not None
    if len(edited.encode()) > MAX_TEXT_BYTES:
        raise InvalidArgument("folder", folder, "the bucket's policy is full. Make another folder private first.")
    parse_policy(edited, bucket.name, accountless=True)
    return edited


def _edited(text: str | None, edit: Callable[[list[Statement]], list[Statement]]) -> str | None:
    """Return the policy with edited statements, or None if none is left. An unchanged policy keeps its text."""
    before = _statements(text)
    after = edit(before)
    if after == before:
        return text
    document = json.loads(text or "{}") | {"Version": _VERSION, "Statement": after}
    return json.dumps(document, ensure_ascii=False) if after else None


def _stored(bucket: Bucket) -> str | None:
    return bucket_documents.get(bucket.pk, DocumentKind.POLICY)


def _statements(text: str | None) -> list[Statement]:
    return _listed(json.loads(text).get("Statement", [])) if text else []


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _lets_anyone_read(statement: Statement) -> bool:
    principal = statement.get("Principal")
    return (
        statement.get("Effect") == "Allow"
        and "*" in _listed(principal.get("AWS") if isinstance(principal, dict) else principal)
        and any(fnmatchcase(_READ.lower(), action.lower()) for action in _listed(statement.get("Action", [])))
        and not statement.get("Condition")
    )


def _prefix_of(bucket: Bucket, resource: str) -> str | None:
    """Return the prefix of the keys that a resource stands for, or None if it is another kind of pattern."""
    start = f"arn:aws:s3:::{bucket.name}/"
    if not resource.endswith("*"):
        return None
    if start.startswith(resource[:-1]):
        return ""
    if not resource.startswith(start) or re.search(r"[*?]|\$\{", _ESCAPED.sub("", resource[:-1])):
        return None
    return _ESCAPED.sub(r"\1", resource[len(start) : -1])
