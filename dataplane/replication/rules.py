"""The replication rules of a bucket, which select versions and destinations, and their stored form.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/replication-add-config.html
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from typing import Any, Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.lifecycle.rules import RuleFilter
from dataplane.runtime.parsed_documents import cached_parser

REPLICA_OF: Final = "x-anvil-replica-of"
"""The header in which a cluster sends the id of the version that it replicates to another cluster."""
IMPORT_OF: Final = "x-anvil-import-of"
"""The header with the original version id of an imported object. Imports are replicated like local writes."""
REPLICA_CHECKSUM: Final = "x-anvil-replica-checksum"
"""The header with `ALGORITHM:VALUE` of a multipart replica whose checksum cannot be derived from its parts."""
FORMAT: Final = 2
"""The version of the stored format.

Format 2 added the mandate and the destination ids as top-level fields, which older nodes ignore.
"""
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_OPTIONAL_FIELDS: Final = ("remote", "existing")
"""Fields of a rule that older nodes reject. They are written only if they are set."""


@dataclass(frozen=True, slots=True)
class ReplicationRule:
    id: str
    enabled: bool
    filter: RuleFilter
    bucket: str
    """The name of the destination bucket."""
    since: datetime
    """The time at which the rule took effect. Versions written earlier are copied only if `existing` is set."""
    priority: int = 0
    markers: bool = False
    """Whether delete markers are copied too."""
    storage_class: str = ""
    """The storage class of the replicas. "" keeps that of the original."""
    remote: str = ""
    """The name of the remote that has the bucket. "" means this deployment."""
    existing: bool = False
    """Whether versions from before the rule are copied too."""
    destination_id: int | None = None
    """The id of the remote, or of the bucket if it is in this deployment. Rules of format 1 have none."""

    @property
    def begin(self) -> datetime:
        return _EPOCH if self.existing else self.since

    @property
    def destination(self) -> str:
        """Return `BUCKET` or `REMOTE:BUCKET`, the name under which the state of a version records its replica."""
        return f"{self.remote}:{self.bucket}" if self.remote else self.bucket

    def is_destination(self, candidate: BucketRecord, source: BucketRecord) -> bool:
        """Return whether `candidate` is the rule's original destination, and not a later bucket with the same name.

        A rule stored in the older format 1 has no destination ID. It accepts a bucket of another tenant only if that
        bucket is older than the rule.
        """
        if self.destination_id is not None:
            return candidate.id == self.destination_id
        return candidate.tenant_id == source.tenant_id or candidate.created_at <= self.since


@dataclass(frozen=True, slots=True)
class ReplicationConfig:
    rules: tuple[ReplicationRule, ...]
    document: str
    """The XML document that the client sent, normalized."""
    mandate: Mapping[str, Any] | None = None
    """The principal that put the rules, in the format of `dataplane.access.mandates`. Format 1 has none."""

    @property
    def since(self) -> datetime:
        return min(rule.begin for rule in self.rules)

    def rules_for(
        self, key: str, written: datetime, tags: Mapping[str, str], *, marker: bool = False
    ) -> list[ReplicationRule]:
        """Return the rules that copy a version: for each destination the matching rule with the highest priority."""
        found: dict[str, ReplicationRule] = {}
        for rule in sorted(self.rules, key=lambda rule: rule.priority):
            if rule.enabled and written >= rule.begin and rule.filter.matches(key, 0, tags):
                found[rule.destination] = rule
        return [rule for rule in found.values() if rule.markers or not marker]

    def rules_of_key(self, key: str) -> list[ReplicationRule]:
        """Return a rule for each destination that may have versions of the key, whatever their tags and ages are."""
        ordered = sorted(self.rules, key=lambda rule: rule.priority)
        return list({rule.destination: rule for rule in ordered if _covers(rule, key)}.values())

    def concerns(self, key: str) -> bool:
        """Return whether a version of the key may have to be copied."""
        return any(_covers(rule, key) for rule in self.rules)


def _covers(rule: ReplicationRule, key: str) -> bool:
    return rule.enabled and key.startswith(rule.filter.prefix or "")


def carry_over_start_times(former: ReplicationConfig | None, fresh: ReplicationConfig) -> ReplicationConfig:
    """Return `fresh`, with the start time of each unchanged rule kept, so that waiting versions are still copied."""
    since = {(rule.destination, rule.filter): rule.since for rule in (former.rules if former else ()) if rule.enabled}
    rules = (replace(rule, since=since.get((rule.destination, rule.filter), rule.since)) for rule in fresh.rules)
    return replace(fresh, rules=tuple(rules))


def adds_existing(former: ReplicationConfig | None, fresh: ReplicationConfig) -> bool:
    """Return whether the new rules (`fresh`) replicate existing objects that the old rules (`former`) did not."""

    def backfill_targets(replication: ReplicationConfig | None) -> set[tuple[str, int | None, RuleFilter]]:
        rules = replication.rules if replication else ()
        return {
            (rule.destination, rule.destination_id, rule.filter) for rule in rules if rule.enabled and rule.existing
        }

    known = backfill_targets(former)  # Rules of format 1 have no destination ids.
    return any((name, None, which) not in known for name, _, which in backfill_targets(fresh) - known)


def write_replication(replication: ReplicationConfig) -> str:
    rules = [asdict(rule) for rule in replication.rules]
    ids = [rule.pop("destination_id") for rule in rules]
    stored = {
        "format": FORMAT,
        "rules": [{name: rule[name] for name in rule if rule[name] or name not in _OPTIONAL_FIELDS} for rule in rules],
        "destination_ids": ids,
        "mandate": replication.mandate,
        "document": replication.document,
    }
    return json.dumps(stored, default=datetime.isoformat, ensure_ascii=False)


@cached_parser
def read_replication(text: str) -> ReplicationConfig | None:
    """Parse stored replication rules. Return None for the XML that version 0.1.0 stored but never applied."""
    if text.startswith("<"):
        return None
    raw = json.loads(text)
    ids = raw.get("destination_ids") or [None] * len(raw["rules"])
    rules = tuple(_rule(**rule, destination_id=each) for rule, each in zip(raw["rules"], ids, strict=True))
    return ReplicationConfig(rules, raw["document"], raw.get("mandate"))


def _rule(*, filter: dict[str, Any], since: str, **others: Any) -> ReplicationRule:
    tags = tuple((name, value) for name, value in filter.pop("tags"))
    return ReplicationRule(filter=RuleFilter(tags=tags, **filter), since=datetime.fromisoformat(since), **others)
