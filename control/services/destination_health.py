"""The state, the last error and the test of a webhook, remote or tier, for the console, REST and the commands."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from enum import StrEnum
from typing import Final, NamedTuple

from django.db import DatabaseError, InterfaceError

from control.deployment import get_deployment
from control.models import Bucket, Remote, Tenant, Webhook
from control.services import tiers
from control.services.accounts import remotes, webhooks
from control.services.destinations import outcomes, remote_rules
from control.services.destinations.probes import probe_webhooks
from dataplane.errors import Conflict
from dataplane.metadata.models import TierRow

Destination = Webhook | Remote | TierRow

MAX_PROBLEMS: Final = 10
_TIER_ERROR_FOR_TENANTS: Final = "Its store does not accept requests. A super admin can see the reason"


class DestinationState(StrEnum):
    WORKING = "working"
    FAILING = "failing"
    UNTESTED = "untested"
    """Nothing has been sent with the current settings."""
    PAUSED = "paused"
    DISABLED = "disabled"


class Health(NamedTuple):
    state: DestinationState
    last_error: str
    last_error_at: datetime | None


def health_of(destination: Destination, *, for_tenant: bool = False) -> Health:
    """Return the state and the last error. Tenants share a tier, so they do not learn where it is."""
    is_failing: bool | None
    if isinstance(destination, TierRow):
        is_failing, error, moment = tiers.is_unavailable(destination), destination.problem, None
        if for_tenant:
            error = _TIER_ERROR_FOR_TENANTS if is_failing else ""
    else:
        is_failing, error, moment = destination.is_failing, destination.last_error, destination.last_error_at
    if isinstance(destination, Webhook) and not destination.enabled:
        state = DestinationState.DISABLED
    elif destination.paused and not (is_failing and isinstance(destination, TierRow)):  # A paused tier is still read.
        state = DestinationState.PAUSED
    elif is_failing is None:
        state = DestinationState.UNTESTED
    else:
        state = DestinationState.FAILING if is_failing else DestinationState.WORKING
    return Health(state, error, moment)


def check(destination: Destination, *, request_id: str = "") -> None:
    """Test the destination, even a paused one, and store the outcome. Raises `Conflict` if it fails."""
    if isinstance(destination, TierRow):
        error = tiers.recheck(destination)
    elif isinstance(destination, Remote):
        error = remotes.recheck(destination, key_ring=get_deployment().key_ring)
    else:
        [error] = check_webhooks([destination], request_id=request_id)
    destination.refresh_from_db()
    if error:
        raise Conflict(f"The test of the {destination._meta.verbose_name} {destination} failed: {error.rstrip('.')}.")


def check_webhooks(rows: Sequence[Webhook], *, request_id: str) -> list[str]:
    """Send each webhook a test event, and store the outcomes. Return the error of each, or "" for a success."""
    errors = probe_webhooks([webhooks.endpoint_of(row, key_ring=get_deployment().key_ring) for row in rows], request_id)
    for row, error in zip(rows, errors, strict=True):
        outcomes.record(Webhook.objects.filter(pk=row.pk), error)
    return errors


def problem_of(destination: Destination, *, for_tenant: bool = False) -> str:
    """Describe a failing destination in a sentence, or return "" for any other."""
    state, error, _ = health_of(destination, for_tenant=for_tenant)
    if state is not DestinationState.FAILING:
        return ""
    if isinstance(destination, TierRow) and not for_tenant:
        return error
    return f"The {destination._meta.verbose_name} {destination} is failing: {error.rstrip('.')}."


def remote_warnings(remote: Remote) -> list[str]:
    """Describe what keeps replication to the remote from working."""
    return [*filter(None, [problem_of(remote)]), *remote_rules.orphan_problems(remote_rules.buckets_using(remote))]


def problems(tenant: Tenant | None = None) -> list[str]:
    """Describe the failing webhooks and remotes, and the rules whose remote was deleted.

    With a `tenant`, describe only its own, and add the failing tiers that its lifecycle rules name. Operators get the
    problems of tiers from `tiers.problems`, because those endanger data.
    """
    owned = {} if tenant is None else {"tenant": tenant}
    failing: list[Destination] = [] if tenant is None else list(_failing_tiers(tenant))
    for rows in (Remote.objects.all(), Webhook.objects.filter(enabled=True)):
        failing += rows.filter(is_failing=True, paused=False, **owned).select_related("tenant")[: MAX_PROBLEMS + 1]
    found = [problem_of(each, for_tenant=tenant is not None) for each in failing]
    found += remote_rules.orphan_problems(Bucket.objects.filter(**owned))
    more = ["More webhooks, remotes or replication rules are failing."] if found[MAX_PROBLEMS:] else []
    return found[:MAX_PROBLEMS] + more


def _failing_tiers(tenant: Tenant) -> list[TierRow]:
    try:
        unavailable = [tier for tier in TierRow.objects.exclude(problem="") if tiers.is_unavailable(tier)]
    except DatabaseError, InterfaceError:
        return []
    return [
        tier for tier in unavailable if tenant.buckets.filter(name__in=tiers.buckets_with_rules(tier.name)).exists()
    ]
