"""Translates the gateway's S3 errors to domain errors for the native API."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Final

from dataplane import errors
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error
from s3gateway.operations.call import Call

_ARGUMENTS: Final[Mapping[str, str]] = {"InvalidTag": "tags", "InvalidStorageClass": "storage_class"}
"""The error codes that concern one field of a new object, mapped to that field."""


def _region(error: S3Error) -> errors.DomainError:
    endpoint = error.fields.get("Endpoint", "")
    return errors.WrongRegion(error.fields.get("Bucket", ""), error.fields.get("Region", ""), endpoint)


def _argument(error: S3Error) -> errors.DomainError:
    fields = error.fields
    return errors.InvalidArgument(fields.get("ArgumentName", "request"), fields.get("ArgumentValue", ""), error.message)


_TRANSLATIONS: Final[Mapping[str, Callable[[S3Error], errors.DomainError]]] = {
    "AccessDenied": lambda error: errors.AccessDenied(error.message),
    "NoSuchBucket": lambda error: errors.NoSuchBucket(error.fields.get("BucketName", "")),
    "NoSuchKey": lambda error: errors.NoSuchKey(error.fields.get("Key", "")),
    "NoSuchVersion": lambda error: errors.NoSuchVersion(error.fields.get("Key", ""), error.fields.get("VersionId", "")),
    "PreconditionFailed": lambda error: errors.PreconditionFailed(error.fields.get("Condition", "")),
    "PermanentRedirect": _region,
    "InvalidArgument": _argument,
    "InvalidBucketName": lambda error: errors.InvalidBucketName(
        error.fields.get("BucketName", ""), "use 3 to 63 lower-case letters, digits, dots and hyphens"
    ),
    "KeyTooLongError": lambda error: errors.KeyTooLong(
        int(error.fields.get("Size", 0)), int(error.fields.get("MaxSizeAllowed", 0))
    ),
    "SlowDown": lambda _error: errors.Overloaded("This node"),
}


def to_domain_error(error: S3Error, key: str = "") -> errors.DomainError:
    """Return the domain error for an S3 error. `key` is the key of the affected object."""
    translate = _TRANSLATIONS.get(error.code)
    if translate is not None:
        return translate(error)
    if error.code in _ARGUMENTS:
        value = ", ".join(error.fields.values())
        return errors.InvalidArgument(_ARGUMENTS[error.code], value, error.message)
    if error.code in ("InvalidURI", "UnauthorizedReservedNamespace"):
        return errors.InvalidKey(key, error.message)
    if error.code == "InvalidObjectState":
        return errors.NotRestored(key, error.fields.get("StorageClass", "an archive"))
    return errors.Unavailable(error.message) if error.status >= 500 else errors.BadInput(error.message)


def raise_domain_error(call: Call, error: Exception) -> None:
    """Raise the domain error for `error`, or return if it can propagate unchanged.

    A not-found error becomes `AccessDenied` if the caller may not learn which keys exist.
    """
    if not isinstance(error, (errors.DomainError, S3Error)):
        return
    failure = to_s3_error(error) if isinstance(error, errors.DomainError) else error
    try:
        call.authorization.mask_not_found(failure)
    except S3Error:
        raise errors.AccessDenied from None
    if isinstance(error, S3Error):
        raise to_domain_error(error, call.context.key) from error


@contextmanager
def translate_errors(call: Call) -> Iterator[None]:
    """Translate errors in the block with `raise_domain_error`.

    Hot paths use a plain `except`, which has no overhead.
    """
    try:
        yield
    except Exception as error:
        raise_domain_error(call, error)
        raise
