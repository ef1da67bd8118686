"""Middleware that processes each submission of a console form once, and shows its result however often it is sent.

Forms need no code for this. Django masks the CSRF token anew for each page, so the token and the other fields identify
a submission. A repetition waits for the first request and gets its response. If that is a page, the browser is
redirected to a stored copy, so that Reload and Back send nothing again.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable
from datetime import timedelta
from http import HTTPStatus
from typing import Any, Final, NamedTuple

from django.contrib import messages
from django.db import DatabaseError, InterfaceError
from django.http import HttpRequest, HttpResponse, HttpResponseBase, HttpResponseRedirect
from django.middleware.csrf import CSRF_TOKEN_LENGTH
from django.template.response import TemplateResponse
from django.utils.cache import add_never_cache_headers
from django.utils.crypto import salted_hmac
from django.utils.deprecation import MiddlewareMixin

from control.services.accounts.rest_tokens import has_nodes_before_0_5
from control.services.form_submissions import Outcome, Submission
from control.sign_in.page import signed_in_user

logger = logging.getLogger("control.sign_in.submissions")

RECEIPT_PARAMETER: Final = "form-result"
DOUBLE_CLICK: Final = timedelta(seconds=10)
"""The time in which a repetition gets the same response. A later one must not report an old change as a new one."""


class _Result(NamedTuple):
    user_id: int
    status: int
    headers: dict[str, str]
    cookies: list[str]
    body: str

    @classmethod
    def of(cls, response: HttpResponse, user_id: int) -> _Result:
        cookies = [cookie.OutputString() for cookie in response.cookies.values()]
        return cls(user_id, response.status_code, dict(response.headers), cookies, response.content.decode("latin-1"))

    @property
    def is_page(self) -> bool:
        return "Location" not in self.headers

    def response(self) -> HttpResponse:
        """Return the response without its cookies."""
        if not self.is_page:
            return HttpResponseRedirect(self.headers["Location"], status=self.status)
        response = HttpResponse(self.body.encode("latin-1"), status=self.status, headers=self.headers)
        add_never_cache_headers(response)
        return response


class SubmissionGate(MiddlewareMixin):
    """Lets only the first request of a submission reach its view. It must follow the CSRF check."""

    def process_view(self, request: HttpRequest, view: Callable[..., Any], *_: Any) -> HttpResponse | None:
        if getattr(view, "csrf_exempt", False):  # The REST API
            return None
        receipt, cookie = _pop_receipt(request), request.META.get("CSRF_COOKIE", "")
        if request.method == "GET" and receipt:
            return _stored_page(request, _result_of(Submission(receipt, cookie).outcome())) or _expired(request)
        if request.method != "POST" or len(request.POST.get("csrfmiddlewaretoken", "")) != CSRF_TOKEN_LENGTH:
            return None
        content = json.dumps([request.get_full_path(), sorted(request.POST.lists())])
        submission = Submission(salted_hmac("anvil/form", content, algorithm="sha256").hexdigest()[:32], cookie)
        while not submission.begin():
            if (outcome := submission.outcome()) is not None:
                return _repeat(request, submission, outcome)
        request.anvil_submission = submission  # type: ignore[attr-defined]
        return None


class SubmissionRecorder(MiddlewareMixin):
    """Stores the response to a submission. It must precede all middleware that sets cookies.

    A browser drops the first response of a double click, which may carry a message or a new session.
    """

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        for cookie in getattr(request, "anvil_repeated_cookies", ()):
            response.cookies.load(cookie)
        if (submission := getattr(request, "anvil_submission", None)) is None:
            return response
        try:
            # A download changes nothing, and anonymous requests must not fill the table.
            if not isinstance(response, HttpResponse) or request.user.pk is None:
                submission.forget()
                return response
            result = _Result.of(response, request.user.pk)
            submission.finish(json.dumps(result).encode())
            if not _is_redirected(request, result):
                return response
        except (DatabaseError, InterfaceError) as error:
            logger.warning("The result of a form could not be stored: %s", error)
            return response
        redirect = _redirect_to_page(request, submission)
        redirect.cookies = response.cookies
        return redirect


def allow_repetition(request: HttpRequest) -> None:
    """Let the request's form be sent again, because it has not reached its view."""
    if (submission := vars(request).pop("anvil_submission", None)) is not None:
        submission.forget()


def _repeat(request: HttpRequest, submission: Submission, outcome: Outcome) -> HttpResponse:
    result = _result_of(outcome)
    if result is not None and outcome.age < DOUBLE_CLICK:
        request.anvil_repeated_cookies = result.cookies  # type: ignore[attr-defined]
        return _redirect_to_page(request, submission) if _is_redirected(request, result) else result.response()
    if result is not None and (page := _stored_page(request, result)) is not None:
        return _redirect_to_page(request, submission) if _is_redirected(request, result) else page
    context = {"is_finished": outcome.is_finished}
    response = TemplateResponse(request, "control/sign_in/submitted.html", context, status=HTTPStatus.CONFLICT)
    add_never_cache_headers(response)
    return response


def _result_of(outcome: Outcome | None) -> _Result | None:
    return _Result(*json.loads(outcome.result)) if outcome is not None and outcome.result else None


def _stored_page(request: HttpRequest, result: _Result | None) -> HttpResponse | None:
    """Return the page of a result, if its user is still signed in."""
    user = signed_in_user(request)
    return result.response() if result and result.is_page and user and user.pk == result.user_id else None


def _expired(request: HttpRequest) -> HttpResponse:
    messages.info(request, "The result of the form that you sent is no longer shown. Nothing was sent again.")
    return HttpResponseRedirect(request.get_full_path())


def _is_redirected(request: HttpRequest, result: _Result) -> bool:
    """Return whether to redirect to the stored page. A script has no history, and an old node cannot show the page."""
    return result.is_page and "text/html" in request.headers.get("Accept", "") and not has_nodes_before_0_5()


def _redirect_to_page(request: HttpRequest, submission: Submission) -> HttpResponse:
    url = f"{request.get_full_path()}{'&' if request.GET else '?'}{RECEIPT_PARAMETER}={submission.receipt}"
    return HttpResponseRedirect(url, status=HTTPStatus.SEE_OTHER)


def _pop_receipt(request: HttpRequest) -> str:
    """Remove the receipt from the request's URL, to which the forms of a stored page are sent, and return it."""
    receipt = request.GET.get(RECEIPT_PARAMETER, "")
    if receipt:
        query = request.GET.copy()
        del query[RECEIPT_PARAMETER]
        request.GET = query  # type: ignore[assignment]
        parts = request.META["QUERY_STRING"].split("&")
        request.META["QUERY_STRING"] = "&".join(part for part in parts if not part.startswith(f"{RECEIPT_PARAMETER}="))
    return receipt
