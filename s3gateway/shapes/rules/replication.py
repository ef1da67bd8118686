"""Parses `ReplicationConfiguration` into rules, with the same validation as S3.

Unsupported features are rejected, except for elements that make no difference in Anvil (`Role`, `Account`, `Metrics`
and `ReplicationTime`).
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from datetime import datetime
from itertools import pairwise
from typing import Final

from dataplane.contracts.minio_differences import MinioDifference
from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.lifecycle.rules import RuleFilter
from dataplane.replication.rules import ReplicationConfig, ReplicationRule
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.http.minio_clients import minio_refusal
from s3gateway.shapes.rules.lifecycle import MAX_ID_CHARACTERS, MAX_RULES, children_by_name, parse_filter, parse_prefix
from s3gateway.shapes.stored_only_config import ConfigSchema, normalize_config
from s3gateway.xml.reader import Element

_SCHEMA: Final = ConfigSchema("ReplicationConfiguration", ("Role", "Rule"), {})
_ARN: Final = re.compile(r"arn:aws:s3:::(?P<bucket>[^/]+)")
_REMOTE_ARN: Final = re.compile(
    r"arn:[a-z-]+:replication:[a-z0-9-]*:(?P<remote>[A-Za-z0-9][A-Za-z0-9._-]*):(?P<bucket>[A-Za-z0-9._-]+)"
)
"""Matches the ARN of a remote destination in MinIO's format."""
_FIELDS: Final = (
    "ID", "Priority", "Prefix", "Filter", "Status", "SourceSelectionCriteria", "ExistingObjectReplication",
    "Destination", "DeleteMarkerReplication",
)  # fmt: skip
_DESTINATION: Final = (
    "Bucket", "Account", "StorageClass", "AccessControlTranslation", "EncryptionConfiguration", "ReplicationTime",
    "Metrics",
)  # fmt: skip
_MAX_PRIORITY: Final = 2**31 - 1


def parse_replication(root: Element, since: datetime, new_id: Callable[[], str]) -> ReplicationConfig:
    """Parse rules that replicate versions from `since` onwards. `new_id` generates IDs for rules that have none."""
    document = normalize_config(_SCHEMA, root, "")
    children_by_name(root, _SCHEMA.required, repeated=("Rule",))
    rules = tuple(_rule(element, since, new_id) for element in root.all("Rule"))
    if len(rules) > MAX_RULES or len({rule.id for rule in rules}) < len(rules):
        raise S3Error("InvalidRequest", f"A configuration has at most {MAX_RULES} rules, each with an ID of its own.")
    _require_order(rules, ["Filter" not in children_by_name(element, _FIELDS) for element in root.all("Rule")])
    return ReplicationConfig(rules, document.decode())


def _require_order(rules: Sequence[ReplicationRule], old_forms: Sequence[bool]) -> None:
    """Refuse rules that could match one key with the same priority. Rules of the old form have no priority."""
    tied: dict[tuple[str, int], list[tuple[str, bool]]] = defaultdict(list)
    for rule, old_form in zip(rules, old_forms, strict=True):
        if rule.enabled:
            tied[rule.destination, rule.priority].append((rule.filter.prefix or "", old_form))
    for group in tied.values():
        for (prefix, old_form), (following, following_old_form) in pairwise(sorted(group)):
            if not (old_form and following_old_form):
                raise S3Error("InvalidRequest", "Rules with the same destination need different priorities.")
            if following.startswith(prefix):
                raise S3Error(
                    "InvalidRequest",
                    f"The prefixes '{prefix}' and '{following}' overlap. Use Filter and Priority for such rules.",
                )


def _rule(element: Element, since: datetime, new_id: Callable[[], str]) -> ReplicationRule:
    if element.child("DeleteReplication") is not None:
        raise minio_refusal(MinioDifference.REPLICATION_RULES)
    fields = children_by_name(element, _FIELDS)
    if "Destination" not in fields or ("Prefix" in fields and "Filter" in fields):
        raise element.malformed("needs <Destination>, and cannot have both <Prefix> and <Filter>")
    name = fields["ID"].text if "ID" in fields else ""
    if len(name) > MAX_ID_CHARACTERS:
        raise invalid_argument("ID", name, f"ID length should not exceed allowed limit of {MAX_ID_CHARACTERS}")
    old_form = "Filter" not in fields
    rule_filter = _filter(fields)
    for criterion in (each for criteria in element.all("SourceSelectionCriteria") for each in criteria.children):
        if _is_on(criterion):
            raise not_implemented(f"The replication criterion {criterion.name}", "Disable or omit it.")
    # As on AWS, rules in the legacy format replicate delete markers by default.
    markers = _is_enabled(fields, "DeleteMarkerReplication") or (old_form and "DeleteMarkerReplication" not in fields)
    if markers and rule_filter.tags:
        raise S3Error("InvalidRequest", "Delete marker replication is not supported if any Tag filter is specified.")
    destination = children_by_name(fields["Destination"], _DESTINATION)
    if "EncryptionConfiguration" in destination:
        raise not_implemented("Replication with another key of KMS")
    remote, bucket = _parse_destination(destination)
    if "AccessControlTranslation" in destination and not remote:  # A remote replica belongs to the remote's key.
        raise not_implemented(
            "Destination/AccessControlTranslation",
            "A replica in this store keeps its owner, unless the destination's ownership is BucketOwnerEnforced.",
        )
    return ReplicationRule(
        name or new_id(),
        _status(element) == "Enabled",
        rule_filter,
        bucket,
        since,
        _priority(fields),
        markers,
        _storage_class(destination),
        remote,
        _is_enabled(fields, "ExistingObjectReplication"),
    )


def _filter(fields: dict[str, Element]) -> RuleFilter:
    if "Filter" not in fields:
        return RuleFilter(parse_prefix(fields["Prefix"])) if "Prefix" in fields else RuleFilter()
    rule_filter = parse_filter(fields["Filter"])
    if rule_filter.has_size_condition:
        raise fields["Filter"].malformed("cannot select objects by size in a replication rule")
    return rule_filter


def _status(parent: Element) -> str:
    status = parent.text_of("Status") or ""
    if status not in ("Enabled", "Disabled"):
        raise parent.malformed("needs Enabled or Disabled in <Status>")
    return status


def _is_enabled(fields: dict[str, Element], name: str) -> bool:
    return name in fields and _is_on(fields[name])


def _is_on(element: Element) -> bool:
    children_by_name(element, ("Status",))  # Rejects any other child.
    return _status(element) == "Enabled"


def _priority(fields: dict[str, Element]) -> int:
    text = fields["Priority"].text.strip() if "Priority" in fields else "0"
    if not text.isascii() or not text.isdecimal() or len(text) > 20 or int(text) > _MAX_PRIORITY:
        raise fields["Priority"].malformed(f"must be a whole number up to {_MAX_PRIORITY}")
    return int(text)


def _parse_destination(destination: dict[str, Element]) -> tuple[str, str]:
    """Return the destination's remote name ("" for this deployment) and bucket."""
    arn = destination["Bucket"].text.strip() if "Bucket" in destination else ""
    found = _ARN.fullmatch(arn) or _REMOTE_ARN.fullmatch(arn)
    if found is None:
        raise invalid_argument(
            "Bucket",
            arn,
            "Name the destination as arn:aws:s3:::BUCKET, or elsewhere as arn:minio:replication::REMOTE:BUCKET.",
        )
    return found.groupdict().get("remote", ""), found["bucket"]


def _storage_class(destination: dict[str, Element]) -> str:
    storage_class = destination["StorageClass"].text.strip() if "StorageClass" in destination else ""
    if storage_class and storage_class not in STORAGE_CLASSES:
        raise destination["StorageClass"].malformed(f"must be one of {', '.join(STORAGE_CLASSES)}")
    return storage_class
