"""Finds the replication rules that name a remote."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from django.db.models import QuerySet

from control.models import Bucket, BucketDocument, Remote
from dataplane.contracts.buckets import DocumentKind
from dataplane.replication.rules import ReplicationRule, read_replication


class RemoteRule(NamedTuple):
    tenant_id: int
    bucket_id: int
    bucket_name: str
    rule: ReplicationRule


def rules_naming(remote: Remote) -> list[RemoteRule]:
    """Return the enabled rules with the remote's name, including those that were saved for a deleted namesake."""
    found = _remote_rules(Bucket.objects.filter(tenant_id=remote.tenant_id))
    return [each for each in found if each.rule.remote == remote.name]


def buckets_using(remote: Remote) -> QuerySet[Bucket]:
    return Bucket.objects.filter(pk__in={each.bucket_id for each in rules_naming(remote)}).order_by("name")


def orphan_problems(buckets: QuerySet[Bucket]) -> list[str]:
    """Describe the buckets that replicate nothing because their remote was deleted."""
    rules = list(_remote_rules(buckets))
    remotes = Remote.objects.filter(tenant_id__in={each.tenant_id for each in rules})
    ids = {(tenant_id, name): pk for tenant_id, name, pk in remotes.values_list("tenant_id", "name", "pk")}
    problems = []
    for tenant_id, _, bucket, rule in rules:
        stopped = f"The bucket {bucket} does not replicate to the remote {rule.remote}"
        if (remote_id := ids.get((tenant_id, rule.remote))) is None:
            problems.append(f"{stopped}, which was deleted. Change or delete the bucket's replication rules.")
        elif rule.destination_id not in (None, remote_id):
            problems.append(
                f"{stopped}, because its rules were saved for a deleted remote of that name. Save them again to use "
                "the new one."
            )
    return list(dict.fromkeys(problems))


def _remote_rules(buckets: QuerySet[Bucket]) -> Iterator[RemoteRule]:
    documents = BucketDocument.objects.filter(
        kind=DocumentKind.REPLICATION, bucket__in=buckets, text__contains='"remote":'
    ).order_by("bucket__name")
    rows = documents.values_list("bucket__tenant_id", "bucket_id", "bucket__name", "text")
    for tenant_id, bucket_id, name, text in rows.iterator(200):
        if (replication := read_replication(text)) is not None:
            yield from (
                RemoteRule(tenant_id, bucket_id, name, rule)
                for rule in replication.rules
                if rule.enabled and rule.remote
            )
