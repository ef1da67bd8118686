"""Maps errors to the codes of MinIO's admin API."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from dataplane import errors
from dataplane.access.key_rules import ACCESS_KEY, SECRET_KEY
from dataplane.contracts.minio_admin import MinioAdminError
from s3gateway.http.errors import S3Error

_NOT_FOUND: Final = {
    "user": ("XMinioAdminNoSuchUser", "The specified user does not exist. (Specified user does not exist)"),
    "group": ("XMinioAdminNoSuchGroup", "The specified group does not exist. (Specified group does not exist)"),
    "policy": (
        "XMinioAdminNoSuchPolicy",
        "The canned policy does not exist. (Specified canned policy does not exist)",
    ),
    "tier": ("XMinioAdminTierNotFound", "Specified remote tier was not found"),
    "service account": (
        "XMinioInvalidIAMCredentials",
        "The specified service account is not found (Specified service account does not exist)",
    ),
}
"""The errors for missing resources. Their messages are part of the protocol, because clients compare them."""
_INVALID: Final = {ACCESS_KEY: "XMinioAdminInvalidAccessKey", SECRET_KEY: "XMinioAdminInvalidSecretKey"}
_CODES: Final[Mapping[type, tuple[int, str]]] = {
    errors.NoSuchBucket: (404, "NoSuchBucket"),
    errors.Refused: (403, "AccessDenied"),
    errors.MalformedPolicy: (400, "XMinioMalformedIAMPolicy"),
    errors.Overloaded: (503, "SlowDown"),
    errors.Unavailable: (503, "ServiceUnavailable"),
    errors.DomainError: (400, "XMinioAdminInvalidArgument"),
}


def to_admin_error(error: errors.DomainError | S3Error | MinioAdminError) -> MinioAdminError:
    if isinstance(error, MinioAdminError):
        return error
    if isinstance(error, S3Error):
        return MinioAdminError(error.status, error.code, error.message)
    if isinstance(error, errors.NoSuchResource) and error.kind in _NOT_FOUND:
        return MinioAdminError(404, *_NOT_FOUND[error.kind])
    if isinstance(error, errors.InvalidArgument) and error.name in _INVALID:
        return MinioAdminError(400, _INVALID[error.name], str(error))
    status, code = next(_CODES[kind] for kind in type(error).__mro__ if kind in _CODES)
    # The unavailable component is named only in the log.
    is_private = status == 503 and not isinstance(error, errors.RegionCutOff)
    return MinioAdminError(status, code, "Try again later." if is_private else str(error))
