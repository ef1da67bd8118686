"""The errors that end a request, a transfer or a command, each with a message for the user."""

from __future__ import annotations

from typing import Final

EXIT_FAILURE: Final = 1
EXIT_USAGE: Final = 2
_TRANSIENT_CODES: Final = frozenset(("InternalError", "RequestTimeout", "ServiceUnavailable", "SlowDown"))


def is_transient(status: int, code: str) -> bool:
    """Return whether a request may succeed if it is repeated after this error response.

    An error in the body of a successful response means that the store failed after it had sent the status.
    """
    return status < 300 or status in (408, 429) or (status >= 500 and status != 501) or code in _TRANSIENT_CODES


class CommandFailed(Exception):
    """The base class for errors shown to the user. The message gives the problem, the value and the remedy."""

    status = EXIT_FAILURE


class UsageError(CommandFailed):
    """The command line, an alias or the environment is wrong."""

    status = EXIT_USAGE


class FatalError(CommandFailed):
    """A fatal error that would make every other transfer of the command fail in the same way."""


class MalformedResponse(CommandFailed):
    """A response body is not a valid S3 document."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"the endpoint does not answer as S3 does ({reason}): check its URL")
        self.reason = reason


class S3ResponseError(CommandFailed):
    """The store replied with an error."""

    def __init__(self, status: int, code: str, message: str, region: str = "") -> None:
        super().__init__(f"{code}: {message}" if message else code)
        self.http_status = status
        self.code = code
        self.message = message
        self.region = region
        """The bucket's region, if the store named it."""


class FatalResponseError(S3ResponseError, FatalError):
    """The store rejects the credential or the bucket, and so every request."""


class NotFoundError(S3ResponseError):
    """There is no such object, bucket or upload."""
