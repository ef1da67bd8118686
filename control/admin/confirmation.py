"""Asks for confirmation before a risky change, on a page that submits the same form again."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from django.contrib import admin, messages
from django.http import HttpRequest
from django.template.response import TemplateResponse
from django.utils.crypto import salted_hmac

CONFIRMED_FIELD: Final = "sure"
_ASKED_FIELD: Final = "asked"


def digest_of(values: object) -> str:
    """Return a digest of what a page shows. It is keyed, because a value such as a URL can contain a token."""
    return salted_hmac("console form", json.dumps(values, default=str), algorithm="sha256").hexdigest()


class Confirmation(NamedTuple):
    question: str
    consequence: str
    button: str
    document: str = ""
    """The configuration that is about to be saved or deleted."""
    state: str = ""
    """A value that is not shown, and whose change makes an earlier answer stale."""


class ConfirmationRequired(Exception):
    """A form's change must be confirmed. The view responds with `confirmation_page`."""

    def __init__(self, confirmation: Confirmation) -> None:
        super().__init__(confirmation.question)
        self.confirmation = confirmation


def is_confirmed(request: HttpRequest, confirmation: Confirmation | None = None) -> bool:
    """Return whether the user has agreed. An answer to another question than `confirmation` does not count."""
    if getattr(request, "anvil_assumes_consent", False):
        return True
    asked = request.POST.get(_ASKED_FIELD)
    return CONFIRMED_FIELD in request.POST and not (asked and confirmation and asked != digest_of(confirmation))


@contextmanager
def assuming_consent(request: HttpRequest) -> Iterator[None]:
    """Treat every question as answered, for the rehearsal of a change."""
    request.anvil_assumes_consent = True  # type: ignore[attr-defined]
    try:
        yield
    finally:
        del request.anvil_assumes_consent  # type: ignore[attr-defined]


def require_confirmation(request: HttpRequest, confirmation: Confirmation) -> None:
    """Raise `ConfirmationRequired` unless the request was submitted from the confirmation page."""
    if not is_confirmed(request, confirmation):
        raise ConfirmationRequired(confirmation)


def confirmation_page(
    request: HttpRequest, confirmation: Confirmation, template: str = "control/admin/confirmation.html", **extra: object
) -> TemplateResponse:
    """Render the question with the submitted fields as hidden inputs, so do not use it for forms with secrets."""
    if is_confirmed(request):
        messages.warning(request, "Nothing was done, because something has changed since you were asked.")
    own = ("csrfmiddlewaretoken", CONFIRMED_FIELD, _ASKED_FIELD)
    fields = [(name, value) for name in request.POST if name not in own for value in request.POST.getlist(name)]
    context = {
        **admin.site.each_context(request),
        "title": "Confirm",
        "confirmation": confirmation,
        "submitted_fields": [*fields, (CONFIRMED_FIELD, "yes"), (_ASKED_FIELD, digest_of(confirmation))],
        **extra,
    }
    return TemplateResponse(request, template, context)
