"""Which versions replication rules are about."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.lifecycle.rules import RuleFilter
from dataplane.replication.rules import (
    ReplicationConfig,
    ReplicationRule,
    adds_existing,
    carry_over_start_times,
    read_replication,
    write_replication,
)

NOW = datetime(2026, 1, 1, tzinfo=UTC)
HOUR = timedelta(hours=1)


def rule(name: str, bucket: str = "copy", *, enabled: bool = True, **given: object) -> ReplicationRule:
    which = RuleFilter(str(given.pop("prefix", "")), tuple(given.pop("tags", ())))  # type: ignore[arg-type]
    return ReplicationRule(name, enabled, which, bucket, given.pop("since", NOW), **given)  # type: ignore[arg-type]


def chosen(rules: list[ReplicationRule], key: str, *, marker: bool = False, **tags: str) -> list[str]:
    return [each.id for each in ReplicationConfig(tuple(rules), "").rules_for(key, NOW, tags, marker=marker)]


def test_prefix_and_tags_choose() -> None:
    rules = [rule("a", prefix="a/"), rule("red", "reds", tags=[("colour", "red")]), rule("off", "x", enabled=False)]
    assert chosen(rules, "a/1") == ["a"]
    assert chosen(rules, "b/1", colour="red") == ["red"]
    assert chosen(rules, "a/1", colour="red", size="s") == ["a", "red"]
    assert chosen(rules, "b/1", colour="blue") == []


def test_the_highest_priority_counts_for_a_destination() -> None:
    rules = [rule("high", priority=2, storage_class="GLACIER"), rule("low", priority=1, markers=True)]
    assert chosen(rules, "a") == ["high"]
    assert chosen(rules, "a", marker=True) == []
    assert chosen([rule("one", markers=True), rule("other", "elsewhere")], "a", marker=True) == ["one"]


def test_what_was_written_before_is_left_out() -> None:
    replication = ReplicationConfig((rule("a", since=NOW + HOUR),), "")
    assert not replication.rules_for("a", NOW, {})
    assert replication.rules_for("a", NOW + HOUR, {})


def test_a_new_configuration_goes_on_where_the_former_one_was() -> None:
    former = ReplicationConfig((rule("a", prefix="a/"), rule("b", "other")), "")
    fresh = ReplicationConfig(tuple(rule(name, prefix=name, since=NOW + HOUR) for name in ("a/", "b/")), "")
    assert [each.since for each in carry_over_start_times(former, fresh).rules] == [NOW, NOW + HOUR]
    assert carry_over_start_times(None, fresh) == fresh


def test_rules_come_back_as_they_were_stored() -> None:
    rules = (rule("ä", prefix="a", tags=[("k", "v")], priority=3, markers=True, storage_class="GLACIER"), rule("b"))
    replication = ReplicationConfig(rules, "<ReplicationConfiguration/>")
    assert read_replication(write_replication(replication)) == replication


def test_documents_that_nobody_checked_have_no_rules() -> None:
    assert read_replication("<?xml version='1.0'?><ReplicationConfiguration/>") is None


def test_older_nodes_can_read_rules_with_a_mandate_and_ids_and_the_reverse() -> None:
    replication = ReplicationConfig((rule("a", destination_id=7),), "", {"actor": "app:acme/copier"})
    stored = json.loads(write_replication(replication))
    assert read_replication(json.dumps(stored)) == replication
    # Older nodes pass the fields of a rule to a constructor, and read only these two fields of the document.
    assert set(stored["rules"][0]) == {
        "id",
        "enabled",
        "filter",
        "bucket",
        "since",
        "priority",
        "markers",
        "storage_class",
    }
    old = json.dumps({name: stored[name] for name in ("rules", "document")})
    assert read_replication(old) == ReplicationConfig((rule("a"),), "")


@pytest.mark.parametrize(
    ("destination_id", "tenant_id", "created", "accepted"),
    [
        (7, 2, NOW - HOUR, True),
        (6, 1, NOW - HOUR, False),
        (None, 1, NOW + HOUR, True),
        (None, 2, NOW - HOUR, True),
        (None, 2, NOW + HOUR, False),
    ],
)
def test_which_bucket_of_the_name_is_the_destination(
    destination_id: int | None, tenant_id: int, created: datetime, accepted: bool
) -> None:
    source, candidate = BucketRecord(1, "source", 1, "", "", NOW), BucketRecord(7, "copy", tenant_id, "", "", created)
    assert rule("a", destination_id=destination_id).is_destination(candidate, source) == accepted


def test_only_a_new_destination_for_existing_objects_needs_completed_versions_checked() -> None:
    former = ReplicationConfig((rule("a", existing=True, destination_id=1),), "")
    assert not adds_existing(ReplicationConfig((rule("a", existing=True),), ""), former)
    assert not adds_existing(former, ReplicationConfig((*former.rules, rule("b", "other")), ""))
    assert adds_existing(former, ReplicationConfig((*former.rules, rule("b", "other", existing=True)), ""))
    assert adds_existing(former, ReplicationConfig((rule("a", existing=True, destination_id=2),), ""))
