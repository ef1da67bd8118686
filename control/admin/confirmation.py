"""Asks for confirmation before a risky change, on a page that submits the same form again."""

from __future__ import annotations

from typing import Final, NamedTuple

from django.contrib import admin
from django.http import HttpRequest
from django.template.response import TemplateResponse

CONFIRMED_FIELD: Final = "sure"


class Confirmation(NamedTuple):
    question: str
    consequence: str
    button: str
    document: str = ""
    """The configuration that is about to be saved or deleted."""


class ConfirmationRequired(Exception):
    """A form's change must be confirmed. The view responds with `confirmation_page`."""

    def __init__(self, confirmation: Confirmation) -> None:
        super().__init__(confirmation.question)
        self.confirmation = confirmation


def is_confirmed(request: HttpRequest) -> bool:
    return CONFIRMED_FIELD in request.POST


def require_confirmation(request: HttpRequest, confirmation: Confirmation) -> None:
    """Raise `ConfirmationRequired` unless the request was submitted from the confirmation page."""
    if not is_confirmed(request):
        raise ConfirmationRequired(confirmation)


def confirmation_page(
    request: HttpRequest, confirmation: Confirmation, template: str = "control/admin/confirmation.html", **extra: object
) -> TemplateResponse:
    """Render the question with the submitted fields as hidden inputs, so do not use it for forms with secrets."""
    fields = [
        (name, value) for name in request.POST for value in request.POST.getlist(name) if name != "csrfmiddlewaretoken"
    ]
    context = {
        **admin.site.each_context(request),
        "title": "Confirm",
        "confirmation": confirmation,
        "submitted_fields": [*fields, (CONFIRMED_FIELD, "yes")],
        **extra,
    }
    return TemplateResponse(request, template, context)
