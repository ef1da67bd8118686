"""Represents the policies, groups, users and service accounts of both servers in one comparable form."""

from __future__ import annotations

import enum
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from anvil_cli.s3_import.policies import canonical_statement
from dataplane.access.policy.minio import POLICY_VERSION, as_list

Fields = dict[str, str]
"""The attributes of an entity. An absent field equals an empty one.

Each attached policy and each group membership is a separate field, so that changes from both sides can be merged.
"""
SET: Final = "yes"
ENABLED: Final = "status"
FINGERPRINT: Final = "secret key"
DOCUMENT: Final = "document"
PARENT: Final = "parent"
"""The user that owns a service account. It is empty for the root user."""
EXPIRATION: Final = "expiration"

_DENY_ALL: Final = {"Effect": "Deny", "Action": "*", "Resource": "arn:aws:s3:::*"}


class EntityKind(enum.StrEnum):
    """The kinds of entities. Each depends only on earlier ones."""

    POLICY = "policy"
    GROUP = "group"
    USER = "user"
    SERVICE_ACCOUNT = "service account"


class EntityName(NamedTuple):
    kind: EntityKind
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"

    @property
    def has_key(self) -> bool:
        return self.kind in (EntityKind.USER, EntityKind.SERVICE_ACCOUNT)


@dataclass(slots=True)
class SourceEntity:
    fields: Fields
    secret_key: str = field(default="", repr=False)
    refusal: str = ""
    """The reason why the entity cannot be imported, if any."""
    differences: list[str] = field(default_factory=list)
    is_expired: bool = False


@dataclass(slots=True)
class TargetEntity:
    fields: Fields
    id: str = ""
    """Distinguishes a user or service account from an earlier one of the same name."""
    secret_revision: str = ""
    has_other_access: bool = field(default=False, compare=False)
    """Whether a user has grants, inline policies or further keys."""


def in_dependency_order(names: Iterable[EntityName]) -> list[EntityName]:
    kinds = list(EntityKind)
    return sorted(names, key=lambda each: (kinds.index(each.kind), each.name))


def link_fields(kind: EntityKind, names: Iterable[str]) -> Fields:
    return {str(EntityName(kind, name)): SET for name in names if name}


def linked(fields: Fields) -> list[EntityName]:
    """Return the attached policies and the groups."""
    return [
        EntityName(kind, name.removeprefix(f"{kind} "))
        for kind in (EntityKind.POLICY, EntityKind.GROUP)
        for name, value in sorted(fields.items())
        if value and name.startswith(f"{kind} ")
    ]


def status_field(status: str) -> Fields:
    return {ENABLED: SET if status in ("enabled", "on") else ""}


def account_fields(account: Mapping[str, Any]) -> Fields:
    """Return the fields that an export and the admin API name alike for a service account."""
    expiration = datetime.fromisoformat(account.get("expiration") or "1970-01-01")
    return {
        "name": account.get("name") or "",
        "description": account.get("description") or "",
        EXPIRATION: f"{expiration.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}" if expiration.year > 1970 else "",
    }


def document_field(document: Mapping[str, Any], *, empty_denies: bool = False) -> Fields:
    statements = as_list(document.get("Statement")) or ([_DENY_ALL] if empty_denies else [])
    canonical = {"Version": POLICY_VERSION, "Statement": list(map(canonical_statement, statements))}
    return {DOCUMENT: json.dumps(canonical, ensure_ascii=False, separators=(",", ":"))}


def differing(first: Fields, second: Fields) -> set[str]:
    return {name for name in first.keys() | second.keys() if first.get(name, "") != second.get(name, "")}


class FieldMerge(NamedTuple):
    changes: Fields
    """The new values of the fields that changed only at the source."""
    kept: set[str]
    conflicts: set[str]


def merge_fields(imported: Fields, source: Fields, target: Fields) -> FieldMerge:
    """Compare both sides with what was last imported."""
    at_source, at_target, unequal = differing(imported, source), differing(imported, target), differing(source, target)
    changes = {name: source.get(name, "") for name in unequal - at_target}
    return FieldMerge(changes, unequal - at_source, unequal & at_source & at_target)
