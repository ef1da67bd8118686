"""Merges the buckets of a superseded database, and their settings. A bucket that is new there stays unclaimed."""

from __future__ import annotations

from typing import Final

from django.db.models import F

from anvil_durability.promotion import policy_texts, row_edits, row_merge
from anvil_durability.promotion.comparison import Change, former_rows
from anvil_durability.promotion.row_merge import Outcome, outcome_of
from anvil_durability.promotion.subjects import Aspect, Fate, Rule
from control.models import Bucket, BucketDocument, Region
from control.services.buckets import bucket_phases
from control.services.buckets.unclaimed_buckets import PRIVATE_SETTINGS
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.metadata.models import BucketStateRow

_OPENING: Final = (DocumentKind.ACL, DocumentKind.CORS, DocumentKind.RELATIONS, DocumentKind.WEBSITE)
"""The settings without which a bucket is closed."""
_PROTECTING: Final = (*PRIVATE_SETTINGS, DocumentKind.ENCRYPTION)


def merge_bucket(change: Change, region: str, origin: AuditOrigin) -> Outcome:
    """Delete a bucket only if its region confirms that it is empty. `region` is this node's."""
    if change.theirs is not None:
        return _mark_changed(change.row["id"], row_merge.merge(change))
    bucket = Bucket.objects.select_for_update(of=("self",)).get(pk=change.row["id"])
    if bucket.region.name != region:
        if not former_rows(Region, id=bucket.region_id):  # The bucket went with a region that was given up.
            return Outcome.NOT_APPLIED
        bucket_phases.begin_delete(bucket, origin=origin)  # Its region finishes that.
        return Outcome.APPLIED
    if not BucketStateRow.objects.filter(pk=bucket.pk, deleted=True).exists():
        return Outcome.NOT_APPLIED
    bucket_phases.forget(bucket, origin=origin)
    return Outcome.APPLIED


def merge_document(change: Change) -> Outcome:
    bucket_id = change.row["bucket_id"]
    if not former_rows(Bucket, id=bucket_id) or not Bucket.objects.filter(pk=bucket_id).exists():
        return Outcome.SAME  # The bucket itself is listed.
    return _mark_changed(bucket_id, _merge_setting(change, change.row["kind"]))


def merge_access(change: Change) -> Outcome:
    """Keep the entries of a bucket whose region the former database has given up, because the bucket stays."""
    regions = Bucket.objects.filter(pk=change.row["bucket_id"]).values_list("region_id", flat=True)
    if change.theirs is None and any(not former_rows(Region, id=pk) for pk in regions):
        return Outcome.NOT_APPLIED
    return row_merge.merge(change)


def _merge_setting(change: Change, kind: str) -> Outcome:
    subject, theirs = change.subject, change.theirs
    if theirs is not None and change.ours is None:
        if kind == DocumentKind.POLICY and (text := policy_texts.denials([theirs["text"]])):
            row_edits.insert(BucketDocument, theirs | {"text": text})
            return Outcome.RESTRICTED
        return outcome_of(kind in _PROTECTING and row_edits.insert(BucketDocument, theirs))
    if kind == DocumentKind.POLICY:
        subject = subject._replace(aspects=(Aspect(Rule.POLICY, ("text",)),))
    elif kind in _PROTECTING:
        subject = subject._replace(deleted=Fate.LIST)
    if kind in PRIVATE_SETTINGS:
        subject = subject._replace(disabled={"text": PRIVATE_SETTINGS[DocumentKind(kind)]})
    elif kind not in (DocumentKind.POLICY, *_OPENING):
        deleted = Fate.LIST if change.changed_here else subject.deleted
        subject = subject._replace(aspects=(Aspect(Rule.FOLLOW, ("text",)),), deleted=deleted)
    return row_merge.merge(change._replace(subject=subject))


def _mark_changed(bucket_id: int, outcome: Outcome) -> Outcome:
    if outcome is not Outcome.SAME:
        Bucket.objects.filter(pk=bucket_id).update(generation=F("generation") + 1)
    return outcome
