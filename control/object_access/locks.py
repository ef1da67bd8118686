"""Reads and sets the Object Lock retention and legal hold of an object version through S3 requests."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from django.utils import timezone

from anvil.s3.protocol import legal_hold_body, retention_body
from control.object_access.client import BucketClient, GatewayError
from control.object_access.details import send_document
from control.time_zones import parse_form_time

MODES: Final = {
    "GOVERNANCE": "Governance: who may bypass it can shorten it",
    "COMPLIANCE": "Compliance: nobody can shorten or remove it",
}
_HEADER: Final = "x-amz-object-lock-"


@dataclass(frozen=True, slots=True)
class ObjectLockStatus:
    mode: str
    """The retention mode, or an empty string if there is no retention."""
    until: datetime | None
    is_held: bool

    @property
    def is_locked(self) -> bool:
        return self.is_held or (self.until is not None and self.until > datetime.now(UTC))

    @property
    def field_value(self) -> str:
        """The retain-until time in the browser's zone, formatted for an HTML date field.

        It is rounded up to a whole second so that submitting it does not shorten the retention.
        """
        if self.until is None:
            return ""
        whole = self.until + timedelta(seconds=1) if self.until.microsecond else self.until
        return timezone.localtime(whole).strftime("%Y-%m-%dT%H:%M:%S")


def parse_lock_headers(headers: Mapping[str, str]) -> ObjectLockStatus:
    """Parse the Object Lock headers of a HEAD response."""
    until = headers.get(f"{_HEADER}retain-until-date")
    return ObjectLockStatus(
        headers.get(f"{_HEADER}mode", ""),
        datetime.fromisoformat(until) if until else None,
        headers.get(f"{_HEADER}legal-hold") == "ON",
    )


def set_retention(
    objects: BucketClient, key: str, version: str, mode: str, until: str, *, zone: str, bypass: bool
) -> None:
    """Set a version's retention, or remove it if `mode` is empty.

    With `bypass`, a governance retention can be shortened if the identity has permission.
    """
    end = ""
    if mode:
        try:
            end = parse_form_time(until, zone).strftime("%Y-%m-%dT%H:%M:%SZ")
        except ValueError:
            raise GatewayError(400, "", f"A retention needs a date and a time; {until!r} is none.") from None
    headers = {"x-amz-bypass-governance-retention": "true"} if bypass else {}
    body = retention_body(mode, end)
    send_document(objects, "PUT", key, "retention", body, version=version, headers=headers)


def set_legal_hold(objects: BucketClient, key: str, version: str, *, on: bool) -> None:
    body = legal_hold_body(on=on)
    send_document(objects, "PUT", key, "legal-hold", body, version=version)
