"""Validates and lists the erasure coding profiles set on individual buckets."""

from __future__ import annotations

from django.db.models import QuerySet

from control.compiled_query import CompiledQuery
from control.models import Bucket
from control.services.topology.failure_tolerance import stripe_policy
from dataplane.contracts.storage import ErasureProfile
from dataplane.erasure.profile import parse_profile
from dataplane.errors import InvalidArgument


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
    policy = stripe_policy(region, None)
    if not policy.allows(profile):
        domains = policy.topology.domains
        reason = (
            f"it needs {profile.shards} nodes, or as many stores of one node alone; the region {region} has {domains}."
        )
        if policy.is_wide and policy.target is not None:
            reason = (
                f"its {profile.shards} shards cannot be placed on {len(policy.topology.stores)} stores of "
                f"{domains} nodes so that they survive the loss of {policy.goal}. The default profile is "
                f"{policy.target.profile}."
            )
        raise InvalidArgument("profile", text, reason)
    return profile


def bucket_profiles(region: str) -> dict[int, str]:
    """Return the explicit profiles of the region's buckets, by bucket ID."""
    return dict(_own_profiles(region))


@CompiledQuery
def _own_profiles(region: str) -> QuerySet[Bucket, tuple[int, str]]:
    return Bucket.objects.filter(region__name=region).exclude(profile="").values_list("id", "profile")
