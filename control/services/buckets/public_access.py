"""Loads the stored access rules of buckets to report which of them are public."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Final

from django.db import DatabaseError, InterfaceError, transaction
from django.db.models import Exists, F, OuterRef, Prefetch, Q, QuerySet, Subquery

from control.compiled_query import CompiledQuery
from control.deployment import get_deployment_or_none
from control.models import Bucket, BucketDocument, Region
from dataplane.access.acl import Ownership, read_acl
from dataplane.access.policy.parse import parse_policy
from dataplane.access.public_status import PublicSource, public_sources
from dataplane.access.rules import NO_BLOCK, BucketRules, read_public_access
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import MalformedPolicy
from dataplane.metadata.models import BucketStateRow, ObjectVersionRow
from dataplane.metadata.models.object_version import PUBLIC_ACL_PATTERN

logger = logging.getLogger("control.services.buckets.public_access")

BATCH_SIZE: Final = 200
"""The number of buckets whose documents are held in memory at a time."""
_KINDS: Final = (DocumentKind.POLICY, DocumentKind.ACL, DocumentKind.PUBLIC_ACCESS_BLOCK, DocumentKind.OWNERSHIP)
_PREFETCHED: Final = "access_documents"
_HAS_PUBLIC_OBJECTS: Final = "has_public_objects"
_SOURCE_NAMES: Final = {
    PublicSource.PUBLIC_READ: "its public read setting",
    PublicSource.POLICY: "its bucket policy",
    PublicSource.ACL: "its ACL",
    PublicSource.OBJECTS: "the ACLs of some of its objects",
}


def with_access_documents(buckets: QuerySet[Bucket]) -> QuerySet[Bucket]:
    """Prefetch what `sources_of` needs, so that a list costs one more query instead of one per bucket."""
    documents = BucketDocument.objects.filter(kind__in=_KINDS).order_by()
    return buckets.prefetch_related(Prefetch("documents", documents, to_attr=_PREFETCHED))


def attach_public_objects(buckets: Iterable[Bucket]) -> None:
    """Find for `sources_of` which buckets have public objects, with one regional query instead of one per bucket."""
    rows = list(buckets)
    found = set(_with_public_objects(BucketStateRow.objects.filter(pk__in=[row.pk for row in rows])))
    for row in rows:
        is_reported = row.had_public_objects and row.region.name != _own_region()
        setattr(row, _HAS_PUBLIC_OBJECTS, is_reported or row.pk in found)


def report_public_objects(region: str) -> None:
    """Tell the other regions which of this one's buckets have public objects."""
    if not Region.objects.exclude(name=region).exists():
        return
    own, found = Bucket.objects.filter(region__name=region), set(_public_states(BucketStateRow.objects.all()))
    changed = sorted(found.symmetric_difference(own.filter(had_public_objects=True).values_list("pk", flat=True)))
    for start in range(0, len(changed), BATCH_SIZE):
        batch = changed[start : start + BATCH_SIZE]
        own.filter(pk__in=batch).update(had_public_objects=Q(pk__in=[0, *found.intersection(batch)]))


def _own_region() -> str:
    deployment = get_deployment_or_none()
    return "" if deployment is None else deployment.regional.region


def _public_states(states: QuerySet[BucketStateRow]) -> list[int]:
    versions = ObjectVersionRow.objects.filter(bucket_id=OuterRef("pk"), acl__regex=PUBLIC_ACL_PATTERN)
    # As a scalar subquery, it stops at the first version of each bucket.
    public = states.alias(found=Subquery(versions.values("id")[:1])).filter(found__isnull=False)
    return list(public.values_list("pk", flat=True))


def _with_public_objects(states: QuerySet[BucketStateRow]) -> list[int]:
    """Return the IDs of those of this region's buckets in which a version has a public ACL."""
    try:
        return _public_states(states)
    except DatabaseError, InterfaceError:
        logger.warning("The regional database cannot say which buckets have public objects.", exc_info=True)
        return []


def sources_of(bucket: Bucket) -> tuple[PublicSource, ...]:
    """Return what makes the bucket public. For the objects in another region, its last report counts."""
    if not hasattr(bucket, _HAS_PUBLIC_OBJECTS):
        attach_public_objects([bucket])
    return public_settings(bucket, public_objects=getattr(bucket, _HAS_PUBLIC_OBJECTS))


@CompiledQuery
def _access_documents(bucket_id: int) -> QuerySet[BucketDocument]:
    return BucketDocument.objects.filter(bucket_id=bucket_id, kind__in=_KINDS).order_by()


def public_settings(
    bucket: Bucket, *, policy: str | None = None, public_objects: bool = False
) -> tuple[PublicSource, ...]:
    """Return the settings that make the bucket public. Pass `policy` to preview a change."""
    rows = getattr(bucket, _PREFETCHED, None)
    if rows is None:
        rows = _access_documents(bucket.pk)
    documents = {row.kind: row.text for row in rows}
    if policy is not None:
        documents[DocumentKind.POLICY] = policy
    counts = public_objects and documents.get(DocumentKind.OWNERSHIP) != Ownership.ENFORCED
    return public_sources(_rules(bucket, documents), public_read=bucket.public_read, public_objects=counts)


def blocks_policy(bucket: Bucket, policy: str) -> bool:
    """Return whether the bucket's public access block forbids saving the policy."""
    block = bucket.documents.filter(kind=DocumentKind.PUBLIC_ACCESS_BLOCK).values_list("kind", "text")
    rules = _rules(bucket, {**dict(block), DocumentKind.POLICY: policy})
    return rules.block.block_public_policy and rules.policy is not None and rules.policy.is_public


def public_ids(buckets: QuerySet[Bucket]) -> Iterator[int]:
    """Yield the IDs of the public buckets among `buckets`."""
    by_settings = set(_public_by_settings(buckets))
    yield from by_settings
    with_objects = set(_with_public_objects(BucketStateRow.objects.all()))
    if (deployment := get_deployment_or_none()) is not None and deployment.other_regions:
        reported = buckets.filter(had_public_objects=True).exclude(region__name=deployment.regional.region)
        with_objects.update(reported.order_by().values_list("pk", flat=True))
    others = sorted(with_objects - by_settings)
    for start in range(0, len(others), BATCH_SIZE):
        batch = Bucket.objects.filter(pk__in=buckets.filter(pk__in=others[start : start + BATCH_SIZE]).values("pk"))
        yield from (row.pk for row in with_access_documents(batch) if public_settings(row, public_objects=True))


def _public_by_settings(buckets: QuerySet[Bucket]) -> Iterator[int]:
    """Yield the IDs of the buckets whose settings make them public.

    Documents are parsed only if the stored assessment is outdated, as after a change by a node of an earlier version.
    """
    has_rules = Exists(
        BucketDocument.objects.filter(bucket=OuterRef("pk"), kind__in=(DocumentKind.POLICY, DocumentKind.ACL))
    )
    is_current = Q(assessed_generation=F("generation"))
    candidates = buckets.filter(is_current & Q(assessed_public=True) | ~is_current & (Q(public_read=True) | has_rules))
    outdated = []
    for pk, generation, assessed in candidates.order_by().values_list("pk", "generation", "assessed_generation"):
        if generation == assessed:
            yield pk
        else:
            outdated.append(pk)
    for start in range(0, len(outdated), BATCH_SIZE):
        yield from _reassess(outdated[start : start + BATCH_SIZE])


def record_change(locked: Bucket, *fields: str) -> None:
    """Save a bucket's changed fields under a new generation, in the transaction that has changed its settings."""
    locked.generation += 1
    assess(locked, *fields, "generation")


def assess(locked: Bucket, *fields: str) -> None:
    """Store whether a bucket is public, together with the given fields."""
    locked.assessed_generation, locked.assessed_public = locked.generation, bool(public_settings(locked))
    locked.save(update_fields=[*fields, "assessed_generation", "assessed_public"])


def _reassess(ids: list[int]) -> list[int]:
    """Return the public buckets among `ids`, and store the result for all that nobody is changing."""
    results: dict[tuple[int, bool], list[int]] = {}
    for bucket in with_access_documents(Bucket.objects.filter(pk__in=ids)):
        results.setdefault((bucket.generation, bool(public_settings(bucket))), []).append(bucket.pk)
    with transaction.atomic():
        unlocked = Bucket.objects.select_for_update(no_key=True, skip_locked=True)
        for (generation, is_public), group in results.items():
            unchanged = Bucket.objects.filter(pk__in=unlocked.filter(pk__in=group, generation=generation))
            unchanged.update(assessed_generation=generation, assessed_public=is_public)
    return [pk for (_, is_public), group in results.items() if is_public for pk in group]


def describe(sources: tuple[PublicSource, ...]) -> str:
    """Name the settings for use in a sentence, such as "its bucket policy and its ACL"."""
    return " and ".join(_SOURCE_NAMES[source] for source in sources)


def _rules(bucket: Bucket, documents: Mapping[str, str]) -> BucketRules:
    policy = None
    if text := documents.get(DocumentKind.POLICY):
        with suppress(MalformedPolicy):  # The gateway grants nothing through a policy that it cannot parse.
            policy = parse_policy(text, bucket.name, accountless=True)
    block = documents.get(DocumentKind.PUBLIC_ACCESS_BLOCK)
    acl = None if documents.get(DocumentKind.OWNERSHIP) == Ownership.ENFORCED else documents.get(DocumentKind.ACL)
    return BucketRules(policy, read_public_access(block) if block else NO_BLOCK, read_acl(acl, "") if acl else ())
