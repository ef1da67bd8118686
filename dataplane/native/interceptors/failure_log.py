"""Describes a failed native call for the log of failed requests."""

from __future__ import annotations

from dataplane.errors import DomainError
from dataplane.native.interceptors.metrics import http_status
from dataplane.native.interceptors.request_id import request_id
from dataplane.telemetry.current_client import current_address
from dataplane.telemetry.failed_requests import Failure, FailureLog, kind_of

_log = FailureLog()


def log_failed_call(method: str, code: str, error: BaseException) -> None:
    if not isinstance(error, Exception):
        return  # A cancellation is how a stream ends.
    status = http_status(code)
    kind = kind_of(status, is_anonymous=status == 401, code=type(error).__name__)
    if _log.admits(kind):
        failure = Failure.of(error, status) if isinstance(error, DomainError) else Failure(type(error).__name__)
        _log.add(kind, request_id.get(), failure, resource="", operation=method, status=code, client=current_address())
