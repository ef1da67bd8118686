"""Handles the Object Lock headers and the `Retention`, `LegalHold` and `ObjectLockConfiguration` documents."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Final

from dataplane.contracts.buckets import DefaultRetention, LockMode, Retention
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.headers import iso_date, parse_http_date
from s3gateway.http.request import header_text
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

MODE_HEADER: Final = b"x-amz-object-lock-mode"
UNTIL_HEADER: Final = b"x-amz-object-lock-retain-until-date"
HOLD_HEADER: Final = b"x-amz-object-lock-legal-hold"

MAX_DEFAULT_RETENTION: Final = {"Days": 36_500, "Years": 100}
"""S3's limits on the default retention period."""
_NUMBER: Final = re.compile(r"[+-]?[0-9]{1,9}", re.ASCII)


def parse_retention(root: Element, now: datetime) -> Retention | None:
    """Parse a `Retention` document. Return None for an empty one, which removes the retention."""
    mode, until = root.text_of("Mode"), root.text_of("RetainUntilDate")
    root.require_name("Retention")
    if (mode is None) != (until is None):
        raise root.malformed("needs both <Mode> and <RetainUntilDate>, or neither")
    if mode is None or until is None:
        return None
    end = _parse_retain_until(until)
    if end is None:
        raise root.malformed("needs a time such as 2030-01-31T00:00:00Z in <RetainUntilDate>")
    retention = Retention(_parse_mode(root), end)
    if end <= now:
        raise _past_date_error("RetainUntilDate", until)
    return retention


def retention_document(mode: str, until: datetime) -> bytes:
    xml = XmlWriter("Retention")
    xml.text("Mode", mode)
    xml.text("RetainUntilDate", iso_date(until))
    return xml.document()


def parse_retention_headers(headers: Mapping[bytes, bytes], now: datetime | None) -> Retention | None:
    """Parse the retention headers, or return None if absent. If `now` is given, the date must be later."""
    mode, until = headers.get(MODE_HEADER), headers.get(UNTIL_HEADER)
    if mode is None and until is None:
        return None
    if mode is None or until is None:
        raise S3Error(
            "InvalidArgument",
            "x-amz-object-lock-retain-until-date and x-amz-object-lock-mode must both be supplied",
            fields={"ArgumentName": (MODE_HEADER if mode is None else UNTIL_HEADER).decode()},
        )
    mode_text, until_text = header_text(mode), header_text(until)
    lock_mode = _mode(mode_text)
    if lock_mode is None:
        raise invalid_argument(MODE_HEADER.decode(), mode_text, "Unknown wormMode directive.")
    end = _parse_retain_until(until_text)
    if end is None or (now is not None and end <= now):
        raise _past_date_error(UNTIL_HEADER.decode(), until_text)
    return Retention(lock_mode, end)


def parse_hold_header(headers: Mapping[bytes, bytes]) -> bool | None:
    raw = headers.get(HOLD_HEADER)
    if raw is None:
        return None
    value = header_text(raw)
    if value not in ("ON", "OFF"):
        raise invalid_argument(HOLD_HEADER.decode(), value, "Legal Hold must be either of 'ON' or 'OFF'")
    return value == "ON"


def parse_legal_hold(root: Element) -> bool:
    status = root.text_of("Status")
    root.require_name("LegalHold")
    if status not in ("ON", "OFF"):
        raise root.malformed("needs ON or OFF in <Status>")
    return status == "ON"


def legal_hold_document(*, on: bool) -> bytes:
    xml = XmlWriter("LegalHold")
    xml.text("Status", "ON" if on else "OFF")
    return xml.document()


def parse_lock_configuration(root: Element) -> DefaultRetention | None:
    """Parse an `ObjectLockConfiguration` and return its default retention, or None if it has no rule."""
    root.require_name("ObjectLockConfiguration")
    if root.text_of("ObjectLockEnabled") != "Enabled":
        raise root.malformed("needs Enabled in <ObjectLockEnabled>")
    rule = root.child("Rule")
    if rule is None:
        return None
    default = rule.child("DefaultRetention")
    if default is None:
        raise rule.malformed("needs <DefaultRetention>")
    mode = _parse_mode(default)
    days, years = default.text_of("Days"), default.text_of("Years")
    if (days is None) == (years is None):
        raise default.malformed("needs either <Days> or <Years>")
    return DefaultRetention(mode, _period(default, "Days", days), _period(default, "Years", years))


def lock_configuration_document(default: DefaultRetention | None) -> bytes:
    xml = XmlWriter("ObjectLockConfiguration")
    xml.text("ObjectLockEnabled", "Enabled")
    if default is not None:
        xml.open("Rule")
        xml.open("DefaultRetention")
        xml.text("Mode", default.mode)
        if default.days:
            xml.text("Days", str(default.days))
        else:
            xml.text("Years", str(default.years))
        xml.close("DefaultRetention")
        xml.close("Rule")
    return xml.document()


def _mode(value: str) -> LockMode | None:
    try:
        return LockMode(value)
    except ValueError:
        return None


def _parse_mode(parent: Element) -> LockMode:
    mode = _mode(parent.text_of("Mode") or "")
    if mode is None:
        raise parent.malformed("needs GOVERNANCE or COMPLIANCE in <Mode>")
    return mode


def _parse_retain_until(value: str) -> datetime | None:
    """Parse a retain-until date, rounding up to a millisecond.

    Responses have millisecond precision, and resubmitting a returned date must not shorten the retention.
    """
    moment = parse_http_date(value)
    try:
        return None if moment is None else moment + timedelta(microseconds=-moment.microsecond % 1000)
    except OverflowError:
        return None


def _past_date_error(name: str, value: str) -> S3Error:
    return invalid_argument(name, value, "The retain until date must be in the future!")


def _period(parent: Element, unit: str, value: str | None) -> int:
    """Parse a retention period in days or years, or return 0 if it is absent."""
    if value is None:
        return 0
    if _NUMBER.fullmatch(value) is None:
        raise parent.malformed(f"needs a whole number in <{unit}>")
    number = int(value)
    if number <= 0:
        raise S3Error("InvalidRetentionPeriod", fields={"ArgumentName": unit, "ArgumentValue": value})
    if number > MAX_DEFAULT_RETENTION[unit]:
        raise invalid_argument(
            unit, value, f"Default retention period is too large: at most {MAX_DEFAULT_RETENTION[unit]}."
        )
    return number
