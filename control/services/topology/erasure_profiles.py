"""Validates and lists the erasure coding profiles set on individual buckets."""

from __future__ import annotations

from control.models import Bucket, Store
from control.services.topology.stores import record_of
from dataplane.contracts.storage import ErasureProfile, StoreState
from dataplane.erasure.profile import parse_profile
from dataplane.errors import InvalidArgument
from dataplane.placement.domains import domain_count


def validate_profile(text: str, *, region: str) -> ErasureProfile:
    """Parse an erasure coding profile.

    Raises `InvalidArgument` if it is malformed, has no parity, or needs more failure domains than the region has.
    """
    try:
        profile = parse_profile(text)
    except ValueError as error:
        raise InvalidArgument("profile", text, f"{error}, or default.") from None
    if not profile.m:
        raise InvalidArgument(
            "profile", text, "no redundancy: the loss of one drive would lose objects. Add parity, for example 2+1."
        )
    rows = Store.objects.select_related("node__cell").filter(region__name=region, state=StoreState.ACTIVE.value)
    domains = domain_count([record_of(row) for row in rows])
    if profile.shards > domains:
        raise InvalidArgument(
            "profile",
            text,
            f"it needs {profile.shards} nodes, or as many stores of one node alone; the region {region} has {domains}.",
        )
    return profile


def bucket_profiles(region: str) -> dict[int, str]:
    """Return the explicit profiles of the region's buckets, by bucket ID."""
    rows = Bucket.objects.filter(region__name=region).exclude(profile="")
    return dict(rows.values_list("id", "profile"))
