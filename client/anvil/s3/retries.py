"""Decides when to retry a request, following botocore's standard retry mode. It is imported on the first failure."""

from __future__ import annotations

import random
from typing import Final

from botocore.awsrequest import AWSResponse
from botocore.exceptions import HTTPClientError
from botocore.model import OperationModel, ServiceModel
from botocore.retries import standard

from anvil.s3.backoff import Backoff
from anvil.s3.errors import S3ResponseError, is_transient

_OPERATION: Final = OperationModel({}, ServiceModel({}, "s3"))
"""An empty operation model. S3's retry rules apply to all operations, so the large service model is not needed."""
_FIRST_SECONDS: Final = 0.05
_FIRST_THROTTLED_SECONDS: Final = 1.0
_MAX_SECONDS: Final = 20.0


def retry_delay(error: Exception, attempt: int, max_attempts: int) -> float | None:
    """Return the seconds to wait after attempt number `attempt` failed, or None to give up."""
    if isinstance(error, S3ResponseError):
        response = AWSResponse("", error.http_status, {}, None)
        # The reply to HEAD has no error code, and a 503 of S3 means SlowDown.
        code = "SlowDown" if error.code.startswith("503 ") or error.http_status == 429 else error.code
        if error.http_status < 500 and is_transient(error.http_status, code):
            response.status_code = 500  # botocore does not know these statuses.
        context = standard.RetryContext(attempt, _OPERATION, {"Error": {"Code": code}}, response)
    else:
        context = standard.RetryContext(attempt, _OPERATION, caught_exception=HTTPClientError(error=error))
    if not standard.StandardRetryConditions(max_attempts).is_retryable(context):
        return None
    throttling = standard.ThrottlingErrorDetector(standard.RetryEventAdapter())
    first_seconds = _FIRST_THROTTLED_SECONDS if throttling.is_throttling_error_from_context(context) else _FIRST_SECONDS
    return random.random() * Backoff(first_seconds, 2.0, _MAX_SECONDS).delay_seconds(attempt)  # noqa: S311 - only jitter
