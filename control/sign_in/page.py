"""The console's sign-in page, with the limit on failed attempts."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any

from django.contrib import admin
from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse
from unfold.forms import AuthenticationForm

from control.sign_in.attempts import TooManyAttempts, sign_in_attempt


class SignInForm(AuthenticationForm):  # type: ignore[misc]
    wait_seconds = 0
    """The time until the next attempt is allowed. It is set if the rate limit rejected this one."""

    def clean(self) -> Any:
        if self.errors:  # A field is missing, so no password is checked.
            return self.cleaned_data
        try:
            with sign_in_attempt(self.request, self.cleaned_data["username"]):
                return super().clean()
        except TooManyAttempts as error:
            self.wait_seconds = error.wait_seconds
            raise ValidationError(str(error), code="too_many_attempts") from None


def sign_in_page(request: HttpRequest) -> HttpResponse:
    """Serve Django's page, with the status 429 for an attempt that is over the limit."""
    response = admin.site.login(request)
    form = (getattr(response, "context_data", None) or {}).get("form")
    if isinstance(form, SignInForm) and form.wait_seconds:
        response.status_code = HTTPStatus.TOO_MANY_REQUESTS
        response["Retry-After"] = str(form.wait_seconds)
    return response
