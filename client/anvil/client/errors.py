"""What a call can fail with: one class for each gRPC status, so that programs catch what they can act on."""

from __future__ import annotations

from collections.abc import Mapping


class AnvilError(Exception):
    """Base of all errors that the store answers with, or that reaching it failed with."""

    def __init__(self, message: str, *, reason: str = "", request_id: str = "") -> None:
        super().__init__(message)
        self.reason = reason
        """The error's name in the store, for programs: `NoSuchKey`, `BucketNotEmpty`. Empty where none answered."""
        self.request_id = request_id
        """Under which the node's log has the request."""
        self.safe_to_repeat = False
        """The store did nothing and may do it later: the call can be made again, whatever it was."""

    @property
    def temporary(self) -> bool:
        """Whether the same call may succeed later. Unless `safe_to_repeat`, it may also have succeeded unheard."""
        return self.safe_to_repeat or isinstance(self, Unavailable | Aborted)

    def __str__(self) -> str:
        about = ", ".join(part for part in (self.reason, self.request_id and f"request {self.request_id}") if part)
        return f"{super().__str__()} [{about}]" if about else super().__str__()


class NotFound(AnvilError):
    """The bucket, object or version does not exist."""


class AlreadyExists(AnvilError):
    """The name of the bucket is taken."""


class PreconditionFailed(AnvilError):
    """A condition does not hold, or the state does not allow this: the object is another one, the bucket not empty."""


class LeaseHeld(PreconditionFailed):
    """Somebody else has the lease."""


class LeaseLost(PreconditionFailed):
    """The lease has expired, was released, or has a newer holder. Nothing was changed."""


class StreamSealed(PreconditionFailed):
    """The append stream has become an object: read that one."""


class DeclarationNeeded(PreconditionFailed):
    """A PersonalDB sync has stopped because a change is ambiguous. The message names the argument that resolves it."""


class ConfirmationNeeded(DeclarationNeeded):
    """A PersonalDB sync would delete most rows or undo the group's changes. `allow_deletions=True` confirms that."""


class PermissionDenied(AnvilError):
    """The app may not do this."""


class Unauthenticated(AnvilError):
    """The credential or token is unknown, disabled or expired."""


class InvalidArgument(AnvilError):
    """The request itself is wrong."""


class OutOfRange(AnvilError):
    """The range begins behind the object's end."""


class WatchExpired(OutOfRange):
    """The changes behind this token are no longer kept. List the objects again, or go on from `oldest_token`."""

    oldest_token = ""


class LimitExceeded(AnvilError):
    """A quota, a rate limit or a full store. Overload is retried before this is raised."""


class Aborted(AnvilError):
    """Another operation on the same thing was faster."""


class Unavailable(AnvilError):
    """The store cannot be reached or cannot answer now. Raised after retries, or where they would not be safe."""


class TimedOut(AnvilError):
    """No answer, or no progress, within `timeout`."""


class DataLoss(AnvilError):
    """More of the object's shards are damaged or missing than can be reconstructed."""


class Unsupported(AnvilError):
    """The node does not know this operation: it is of an older version, or the address is not Anvil's."""


_KINDS: Mapping[str, type[AnvilError]] = {
    "NOT_FOUND": NotFound,
    "ALREADY_EXISTS": AlreadyExists,
    "FAILED_PRECONDITION": PreconditionFailed,
    "PERMISSION_DENIED": PermissionDenied,
    "UNAUTHENTICATED": Unauthenticated,
    "INVALID_ARGUMENT": InvalidArgument,
    "OUT_OF_RANGE": OutOfRange,
    "RESOURCE_EXHAUSTED": LimitExceeded,
    "ABORTED": Aborted,
    "UNAVAILABLE": Unavailable,
    "DEADLINE_EXCEEDED": TimedOut,
    "DATA_LOSS": DataLoss,
    "UNIMPLEMENTED": Unsupported,
}
_KINDS_OF_REASONS: Mapping[str, type[AnvilError]] = {
    "WatchCursorExpired": WatchExpired,
    "LeaseHeld": LeaseHeld,
    "LeaseLost": LeaseLost,
    "StreamSealed": StreamSealed,
}
_KINDS_OF_FAILURES: Mapping[str, type[AnvilError]] = {
    "NoSuchKey": NotFound,
    "NoSuchVersion": NotFound,
    "AccessDenied": PermissionDenied,
    "ObjectLocked": PermissionDenied,
    "EntityTooLarge": InvalidArgument,
    "InvalidKey": InvalidArgument,
    "KeyTooLong": InvalidArgument,
    "NotRestored": PreconditionFailed,
    "ObjectDamaged": DataLoss,
    "MetadataUnavailable": Unavailable,
    "QuorumNotReached": Unavailable,
}
_REASON, _REQUEST_ID, _OLDEST_TOKEN = "anvil-error", "x-request-id", "anvil-oldest-token"
_REFUSED_FIRST = frozenset(("Overloaded", "OperationAborted"))
"""Reasons of refusals that come before anything is done."""
_NOT_CONNECTED = "failed to connect to all addresses"
"""gRPC's own words; there is no status for it."""


def error_of_status(status: str, message: str, trailers: Mapping[str, str], request_id: str = "") -> AnvilError:
    """`status`: the name of a gRPC status. `request_id`: the one that was sent, should none have come back."""
    reason = trailers.get(_REASON, "")
    kind = _KINDS_OF_REASONS.get(reason) or _KINDS.get(status, AnvilError)
    error = kind(message or status, reason=reason, request_id=trailers.get(_REQUEST_ID) or request_id)
    error.safe_to_repeat = reason in _REFUSED_FIRST or (not reason and message.startswith(_NOT_CONNECTED))
    if isinstance(error, WatchExpired):
        error.oldest_token = trailers.get(_OLDEST_TOKEN, "")
    return error


def error_of_failure(reason: str, message: str) -> AnvilError:
    """Of one object among many: there the store names the reason and no status."""
    return _KINDS_OF_FAILURES.get(reason, AnvilError)(message, reason=reason)
