"""Tracks the people about whom their identity provider gives no definite answer, and reports them."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.utils import timezone

from control.deployment import get_deployment
from control.models import AdminUser, ExternalIdentity
from control.services.accounts import external_identities
from control.sign_in_config import LDAP_ISSUER

_WITHOUT_TOKEN: Final = Q(sealed_grant=None) & ~Q(issuer=LDAP_ISSUER)
_NAMES_SHOWN: Final = 5


def record_doubt(identity: ExternalIdentity) -> datetime:
    """Record that a check has not confirmed the person, and return the time of the first such check in a row."""
    rows, now = ExternalIdentity.objects.filter(pk=identity.pk), timezone.now()
    rows.filter(Q(unconfirmed_since=None) | Q(unconfirmed_since__lt=F("checked_at"))).update(unconfirmed_since=now)
    return rows.get().unconfirmed_since or now


def clear_doubt(issuer: str, subject: str) -> None:
    if (identity := external_identities.find(issuer, subject)) is not None and identity.unconfirmed_since is not None:
        ExternalIdentity.objects.filter(pk=identity.pk).update(unconfirmed_since=None)


def deadline(since: datetime) -> datetime:
    """Return the time at which a person who has been unconfirmed since then is suspended."""
    return since + timedelta(days=get_deployment().sign_in.unconfirmed_days)


def problems() -> list[str]:
    """Describe the people whose latest check failed."""
    rows = _with_problem().exclude(_WITHOUT_TOKEN)
    if (first := rows.first()) is None:
        return []
    since = first.unconfirmed_since
    ending = f" Unless they sign in, they are suspended, the first by {deadline(since):%Y-%m-%d}." if since else ""
    return [f"The identity provider has not confirmed {_names(rows)}. {first.problem}{ending}"]


def notices() -> list[str]:
    """Describe the people who cannot be checked, and must therefore sign in to keep their access."""
    rows = _with_problem().filter(_WITHOUT_TOKEN)
    if (first := rows.first()) is None or first.unconfirmed_since is None:
        return []
    return [
        f"There is no refresh token with which to check {_names(rows)}. Unless they sign in, they are suspended, "
        f"the first on {deadline(first.unconfirmed_since):%Y-%m-%d}."
    ]


def _with_problem() -> QuerySet[ExternalIdentity]:
    active = AdminUser.objects.filter(issuer=OuterRef("issuer"), subject=OuterRef("subject"), is_active=True)
    role_holders = Q() if get_deployment().sign_in.ldap is None else ~Q(ldap_role="")
    rows = ExternalIdentity.objects.filter(Q(Exists(active)) | role_holders)
    return rows.exclude(problem="").order_by("unconfirmed_since")


def _names(rows: QuerySet[ExternalIdentity]) -> str:
    names = [
        str(AdminUser.objects.filter(issuer=row.issuer, subject=row.subject).first() or row)
        for row in rows[:_NAMES_SHOWN]
    ]
    more = rows.count() - len(names)
    return ", ".join(names) + (f" and {more:,} more" if more > 0 else "")
