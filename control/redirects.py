"""Redirects requests whose path lacks the trailing slash."""

from __future__ import annotations

from http import HTTPStatus

from django.http import HttpResponsePermanentRedirect
from django.middleware.common import CommonMiddleware


class SameMethodRedirect(HttpResponsePermanentRedirect):
    status_code = HTTPStatus.PERMANENT_REDIRECT


class SlashMiddleware(CommonMiddleware):
    """Middleware that appends a missing slash with a 308 redirect, which preserves the method and body.

    Django responds to `POST /api/v1/tenants` with 301. Clients follow that with a GET, receive a list, and wrongly
    conclude that the tenant was created.
    """

    response_redirect_class = SameMethodRedirect
