"""Describes the objects that `anvil verify` has found lost, and that have not been repaired or deleted since."""

from __future__ import annotations

from control.models import Bucket
from dataplane.jobs.verify.verdicts import VerifyDepth
from dataplane.metadata.redundancy import lost_versions

_MAX_NAMED_BUCKETS = 10


def problem() -> str:
    """Return the message for the cluster's status, or "" if no such object is known."""
    lost = lost_versions.read_current()
    bucket_ids = {each.bucket_id for each in lost.listed.values()} | lost.unlisted.keys()
    if not bucket_ids:
        return ""
    names = list(Bucket.objects.filter(pk__in=bucket_ids).order_by("name").values_list("name", flat=True))
    shown = ", ".join(names[:_MAX_NAMED_BUCKETS]) + (" and others" if names[_MAX_NAMED_BUCKETS:] else "")
    depths = {each.depth for each in lost.listed.values()} | {*lost.unlisted.values()}
    command = "anvil verify --read" if VerifyDepth.READ in depths else "anvil verify"
    advice = "Repair them with `anvil backup restore PLACE --bucket NAME --repair`, or delete them"
    if lost.unlisted:
        return (
            f"`{command}` has found more lost objects than are tracked, in these buckets: {shown}. {advice}, and then "
            "run it again."
        )
    return f"Lost objects: {len(lost.listed):,}, in these buckets: {shown}. `{command}` names them. {advice}."
