"""Maps domain errors to gRPC status codes for the native API.

Every class in `dataplane/errors.py` is listed explicitly. A test checks this, so each new error gets a deliberate
status.
"""

from __future__ import annotations

from grpc import StatusCode

from dataplane import errors
from dataplane.contracts.standby import BucketSwitching, HasStandby

STATUSES: dict[type[errors.DomainError], StatusCode] = {
    errors.DomainError: StatusCode.UNKNOWN,
    # Missing or hidden resources
    errors.NotFound: StatusCode.NOT_FOUND,
    errors.NoSuchBucket: StatusCode.NOT_FOUND,
    errors.NoSuchKey: StatusCode.NOT_FOUND,
    errors.NoSuchVersion: StatusCode.NOT_FOUND,
    errors.BrokenLink: StatusCode.NOT_FOUND,
    errors.NoSuchUpload: StatusCode.NOT_FOUND,
    errors.NoSuchResource: StatusCode.NOT_FOUND,
    # Authentication and authorization
    errors.Refused: StatusCode.PERMISSION_DENIED,
    errors.AccessDenied: StatusCode.PERMISSION_DENIED,
    errors.InvalidCredential: StatusCode.UNAUTHENTICATED,
    errors.InvalidToken: StatusCode.UNAUTHENTICATED,
    errors.WrongCustomerKey: StatusCode.PERMISSION_DENIED,
    errors.ExpiredToken: StatusCode.UNAUTHENTICATED,
    # State conflicts. ABORTED can be retried, and FAILED_PRECONDITION only after the state has changed.
    errors.Conflict: StatusCode.FAILED_PRECONDITION,
    errors.BucketAlreadyExists: StatusCode.ALREADY_EXISTS,
    errors.BucketAlreadyOwnedByYou: StatusCode.ALREADY_EXISTS,
    errors.BucketNotEmpty: StatusCode.FAILED_PRECONDITION,
    errors.OperationAborted: StatusCode.ABORTED,
    errors.ChangedSince: StatusCode.ABORTED,
    HasStandby: StatusCode.FAILED_PRECONDITION,
    errors.VersioningImmutable: StatusCode.FAILED_PRECONDITION,
    errors.VersioningRequired: StatusCode.FAILED_PRECONDITION,
    errors.VersioningUnwanted: StatusCode.FAILED_PRECONDITION,
    errors.ObjectLockDisabled: StatusCode.FAILED_PRECONDITION,
    errors.AlreadyExists: StatusCode.ALREADY_EXISTS,
    errors.RelationshipExists: StatusCode.ALREADY_EXISTS,
    errors.InUse: StatusCode.FAILED_PRECONDITION,
    errors.NodeNotEmpty: StatusCode.FAILED_PRECONDITION,
    errors.NodeRemoved: StatusCode.FAILED_PRECONDITION,
    errors.WrongRegion: StatusCode.FAILED_PRECONDITION,
    errors.NoTextIndex: StatusCode.FAILED_PRECONDITION,
    errors.NotRestored: StatusCode.FAILED_PRECONDITION,
    errors.LeaseHeld: StatusCode.FAILED_PRECONDITION,
    errors.StreamSealed: StatusCode.FAILED_PRECONDITION,
    # Conditions
    errors.Unmet: StatusCode.FAILED_PRECONDITION,
    errors.PreconditionFailed: StatusCode.FAILED_PRECONDITION,
    errors.LeaseLost: StatusCode.FAILED_PRECONDITION,
    errors.NotModified: StatusCode.FAILED_PRECONDITION,
    errors.InvalidRange: StatusCode.OUT_OF_RANGE,
    # Invalid requests
    errors.BadInput: StatusCode.INVALID_ARGUMENT,
    errors.InvalidArgument: StatusCode.INVALID_ARGUMENT,
    errors.InvalidBucketName: StatusCode.INVALID_ARGUMENT,
    errors.InvalidKey: StatusCode.INVALID_ARGUMENT,
    errors.KeyTooLong: StatusCode.INVALID_ARGUMENT,
    errors.MetadataTooLarge: StatusCode.INVALID_ARGUMENT,
    errors.BadDigest: StatusCode.INVALID_ARGUMENT,
    errors.ChecksumMismatch: StatusCode.INVALID_ARGUMENT,
    errors.IncompleteBody: StatusCode.INVALID_ARGUMENT,
    errors.EntityTooLarge: StatusCode.INVALID_ARGUMENT,
    errors.EntityTooSmall: StatusCode.INVALID_ARGUMENT,
    errors.InvalidPart: StatusCode.INVALID_ARGUMENT,
    errors.InvalidPartOrder: StatusCode.INVALID_ARGUMENT,
    errors.MarkerNotAllowed: StatusCode.INVALID_ARGUMENT,
    errors.InvalidContinuationToken: StatusCode.INVALID_ARGUMENT,
    errors.MalformedPolicy: StatusCode.INVALID_ARGUMENT,
    errors.CustomerKeyNeeded: StatusCode.INVALID_ARGUMENT,
    errors.NamedKeyMissing: StatusCode.FAILED_PRECONDITION,
    errors.NamedKeyDisabled: StatusCode.FAILED_PRECONDITION,
    errors.UnknownAction: StatusCode.INVALID_ARGUMENT,
    errors.TokenReused: StatusCode.INVALID_ARGUMENT,
    # Limits and locks
    errors.OverLimit: StatusCode.RESOURCE_EXHAUSTED,
    errors.QuotaExceeded: StatusCode.RESOURCE_EXHAUSTED,
    errors.StorageQuotaExceeded: StatusCode.RESOURCE_EXHAUSTED,
    errors.TooManyBuckets: StatusCode.RESOURCE_EXHAUSTED,
    errors.TooManyDocuments: StatusCode.RESOURCE_EXHAUSTED,
    errors.ObjectLocked: StatusCode.PERMISSION_DENIED,
    # Availability
    errors.Unavailable: StatusCode.UNAVAILABLE,
    errors.Overloaded: StatusCode.RESOURCE_EXHAUSTED,
    errors.QuorumNotReached: StatusCode.UNAVAILABLE,
    errors.StorageFull: StatusCode.RESOURCE_EXHAUSTED,
    errors.ObjectDamaged: StatusCode.DATA_LOSS,
    errors.ReadTimedOut: StatusCode.UNAVAILABLE,
    errors.TierUnavailable: StatusCode.UNAVAILABLE,
    errors.TierCopyDamaged: StatusCode.DATA_LOSS,
    errors.TierInUse: StatusCode.FAILED_PRECONDITION,
    errors.MetadataUnavailable: StatusCode.UNAVAILABLE,
    BucketSwitching: StatusCode.UNAVAILABLE,
    errors.RegionCutOff: StatusCode.UNAVAILABLE,
    errors.EncryptionKeyMissing: StatusCode.FAILED_PRECONDITION,
    errors.VaultUnavailable: StatusCode.UNAVAILABLE,
    errors.IssuerUnreachable: StatusCode.UNAVAILABLE,
    errors.IndexNotReady: StatusCode.UNAVAILABLE,
}

ERROR_NAME_KEY = "anvil-error"
"""The trailing metadata key of the machine-readable error name. The status details are meant for humans."""


def status_of(error: errors.DomainError) -> StatusCode:
    """Return the status of the error's class, or of its nearest mapped ancestor."""
    for kind in type(error).__mro__:
        if kind in STATUSES:
            return STATUSES[kind]
    return StatusCode.UNKNOWN
