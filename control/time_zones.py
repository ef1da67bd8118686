"""Shows the console's times in the browser's zone, which `time_zone.js` reports in a cookie. The REST API keeps UTC."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from typing import Final
from zoneinfo import ZoneInfo

from django.http import HttpRequest, HttpResponse
from django.utils import timezone
from django.utils.deprecation import MiddlewareMixin

COOKIE: Final = "anvil_time_zone"


class TimeZoneMiddleware(MiddlewareMixin):
    def process_request(self, request: HttpRequest) -> None:
        if request.path_info.startswith("/admin/") and COOKIE in request.COOKIES:
            with suppress(ValueError):
                timezone.activate(_zone(request.COOKIES[COOKIE]))

    def process_response(self, request: HttpRequest, response: HttpResponse) -> HttpResponse:
        timezone.deactivate()
        return response


def parse_form_time(text: str, zone: str) -> datetime:
    """Convert a time from a form to UTC. Raises `ValueError`.

    A form submits the zone in which it was displayed, so a link means the same time in every browser.
    """
    moment = datetime.fromisoformat(text)
    try:
        return moment.replace(tzinfo=moment.tzinfo or _zone(zone)).astimezone(UTC)
    except OverflowError:
        raise ValueError(f"{text!r} is out of range") from None


def _zone(name: str) -> tzinfo:
    try:
        return UTC if name in ("", "UTC") else ZoneInfo(name[:64])
    except KeyError, OSError, TypeError:
        raise ValueError(f"{name[:64]!r} is not a time zone") from None
