"""Maps errors to IAM and STS error codes. A test checks that every domain error has a code.

See https://docs.aws.amazon.com/IAM/latest/APIReference/CommonErrors.html and the errors of the individual operations.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from dataplane import errors
from s3gateway.http.errors import S3Error


class IamErrorInfo(NamedTuple):
    code: str
    status: int
    message: str


_DOMAIN_CODES: Final[Mapping[type[errors.DomainError], tuple[str, int]]] = {
    errors.NotFound: ("NoSuchEntity", 404),
    errors.AlreadyExists: ("EntityAlreadyExists", 409),
    errors.InUse: ("DeleteConflict", 409),
    errors.Conflict: ("ConcurrentModification", 409),
    errors.InvalidCredential: ("MissingAuthenticationToken", 403),
    errors.InvalidToken: ("InvalidIdentityToken", 400),
    errors.ExpiredToken: ("ExpiredTokenException", 400),
    errors.Refused: ("AccessDenied", 403),
    errors.Unmet: ("ValidationError", 400),
    errors.MalformedPolicy: ("MalformedPolicyDocument", 400),
    errors.UnknownAction: ("InvalidAction", 400),
    errors.BadInput: ("ValidationError", 400),
    errors.OverLimit: ("LimitExceeded", 409),
    errors.Overloaded: ("Throttling", 400),
    errors.IssuerUnreachable: ("IDPCommunicationError", 400),
    errors.Unavailable: ("ServiceUnavailable", 503),
}
_STS_CODES: Final = {"LimitExceeded": ("PackedPolicyTooLarge", 400)}
_SIGNATURE_CODES: Final = {
    "AuthorizationHeaderMalformed": ("IncompleteSignature", 400),
    "AuthorizationQueryParametersError": ("IncompleteSignature", 400),
    "ExpiredToken": ("ExpiredToken", 403),
    "InvalidAccessKeyId": ("InvalidClientTokenId", 403),
    "InvalidToken": ("InvalidClientTokenId", 403),
    "RequestTimeTooSkewed": ("SignatureDoesNotMatch", 403),
}


def to_iam_error(error: errors.DomainError | S3Error, service: str) -> IamErrorInfo:
    """Return the code, status and message for an error. An `S3Error` indicates an invalid request or signature."""
    if isinstance(error, S3Error):
        code, status = _SIGNATURE_CODES.get(error.code, (error.code, error.status))
        return IamErrorInfo(code, status, error.message)
    code, status = next(_DOMAIN_CODES[kind] for kind in type(error).__mro__ if kind in _DOMAIN_CODES)
    if service == "sts":
        code, status = _STS_CODES.get(code, (code, status))
    # The unavailable component is named only in the log.
    is_private = code == "ServiceUnavailable" and not isinstance(error, errors.RegionCutOff)
    return IamErrorInfo(code, status, "Try again later." if is_private else str(error))
