"""The forms that ask for a password or a second-factor code."""

from __future__ import annotations

from collections.abc import Callable
from http import HTTPStatus
from typing import Any

from django import forms
from django.contrib import admin
from django.contrib.auth.forms import UsernameField
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from unfold.widgets import UnfoldAdminPasswordWidget, UnfoldAdminTextInputWidget

from control.sign_in.attempts import TooManyAttempts, sign_in_attempt
from dataplane.errors import DomainError, Unavailable


class AttemptForm(forms.Form):
    """A form whose submission counts as an attempt to sign in."""

    def __init__(self, request: HttpRequest) -> None:
        super().__init__(request.POST if request.method == "POST" else None)
        self._request = request
        self._status = HTTPStatus.OK
        self._headers: dict[str, str] = {}

    def attempt(self, username: str, submit: Callable[[], HttpResponse]) -> HttpResponse | None:
        """Call `submit` if the form is valid and the limit allows it. Return None if the form must be shown."""
        if not self.is_valid():
            return None
        try:
            with sign_in_attempt(self._request, username):
                return submit()
        except TooManyAttempts as error:
            self._status, self._headers = HTTPStatus.TOO_MANY_REQUESTS, {"Retry-After": str(error.wait_seconds)}
            self.add_error(None, str(error))
        except DomainError as error:
            self._status = HTTPStatus.SERVICE_UNAVAILABLE if isinstance(error, Unavailable) else HTTPStatus.OK
            self.add_error(None, str(error))
        return None

    def response(self, template: str, title: str, **context: Any) -> HttpResponse:
        context = {**admin.site.each_context(self._request), "title": title, "form": self, **context}
        return TemplateResponse(
            self._request, f"control/sign_in/{template}", context, status=self._status, headers=self._headers
        )


def _password_field(label: str) -> forms.CharField:
    widget = UnfoldAdminPasswordWidget(attrs={"autocomplete": "current-password"})
    return forms.CharField(label=label, strip=False, widget=widget)


def _code_field(*, autofocus: bool) -> forms.CharField:
    attrs = {"autocomplete": "one-time-code", "autocapitalize": "none", "spellcheck": "false", "autofocus": autofocus}
    return forms.CharField(label="Code", max_length=64, widget=UnfoldAdminTextInputWidget(attrs=attrs))


class SignInForm(AttemptForm):
    username = UsernameField(
        label="User name or access key", max_length=256, widget=UnfoldAdminTextInputWidget(attrs={"autofocus": True})
    )
    password = _password_field("Password or secret key")


class CodeForm(AttemptForm):
    code = _code_field(autofocus=True)


class ConfirmationForm(AttemptForm):
    """Confirms a change to the second factor, for which a session alone is not enough."""

    password = _password_field("Your password")
    code = _code_field(autofocus=False)
