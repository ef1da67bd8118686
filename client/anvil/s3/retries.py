"""Decides when to retry a request, following botocore's standard retry mode. It is imported on the first failure."""

from __future__ import annotations

from typing import Final

from botocore.awsrequest import AWSResponse
from botocore.exceptions import HTTPClientError
from botocore.model import OperationModel, ServiceModel
from botocore.retries import standard

from anvil.s3.failures import Refused

_OPERATION: Final = OperationModel({}, ServiceModel({}, "s3"))
"""An empty operation model. S3's retry rules apply to all operations, so the large service model is not needed."""


def retry_delay(error: Exception, attempt: int, max_attempts: int) -> float | None:
    """Return the seconds to wait after attempt number `attempt` failed, or None to give up."""
    if isinstance(error, Refused):
        response = AWSResponse("", error.http_status, {}, None)
        # The reply to HEAD has no error code, and a 503 of S3 means SlowDown.
        code = "SlowDown" if error.code.startswith("503 ") else error.code
        context = standard.RetryContext(attempt, _OPERATION, {"Error": {"Code": code}}, response)
    else:
        context = standard.RetryContext(attempt, _OPERATION, caught_exception=HTTPClientError(error=error))
    if not standard.StandardRetryConditions(max_attempts).is_retryable(context):
        return None
    throttling = standard.ThrottlingErrorDetector(standard.RetryEventAdapter())
    return float(standard.ExponentialBackoff(throttling_detector=throttling).delay_amount(context))
