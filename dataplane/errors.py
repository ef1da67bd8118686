"""Every way the object store can refuse or fail, as one tree of exceptions with fields.

Raised inside `dataplane` and `control`; translated once per wire: `s3gateway/error_map.py`,
`dataplane/native/error_map.py`, `control/api/problems.py`. Knows no wire code and no status.

    DomainError
    |- NotFound            NoSuchBucket NoSuchKey NoSuchVersion NoSuchUpload NoSuchResource
    |- Refused             AccessDenied InvalidCredential InvalidToken ExpiredToken WrongCustomerKey
    |- Conflict            BucketAlreadyExists BucketAlreadyOwnedByYou BucketNotEmpty OperationAborted ChangedSince
    |                      VersioningImmutable VersioningRequired VersioningUnwanted ObjectLockDisabled
    |                      AlreadyExists RelationshipExists InUse NodeNotEmpty NodeRemoved WrongRegion NotRestored
    |                      NoTextIndex
    |- Unmet               PreconditionFailed NotModified InvalidRange
    |- BadInput            InvalidArgument InvalidBucketName InvalidKey KeyTooLong MetadataTooLarge
    |                      BadDigest ChecksumMismatch IncompleteBody EntityTooLarge EntityTooSmall
    |                      InvalidPart InvalidPartOrder MarkerNotAllowed InvalidContinuationToken
    |                      MalformedPolicy CustomerKeyNeeded NamedKeyMissing NamedKeyDisabled UnknownAction
    |                      TokenReused
    |- OverLimit           QuotaExceeded StorageQuotaExceeded TooManyBuckets TooManyDocuments ObjectLocked
    `- Unavailable         Overloaded QuorumNotReached StorageFull ObjectDamaged MetadataUnavailable
                           EncryptionKeyMissing IssuerUnreachable IndexNotReady
"""

from __future__ import annotations


class DomainError(Exception):
    """Base of the tree. `str()` is a sentence for a person: what, with which value, what to do."""


class NotFound(DomainError):
    """The named thing does not exist (or is hidden from the caller)."""


class NoSuchBucket(NotFound):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"The bucket {bucket!r} does not exist.")
        self.bucket = bucket


class NoSuchKey(NotFound):
    """No current version. `delete_marker_version_id` is set where a delete marker hides the key."""

    def __init__(self, key: str, *, delete_marker_version_id: str | None = None) -> None:
        super().__init__(f"The key {key!r} does not exist.")
        self.key = key
        self.delete_marker_version_id = delete_marker_version_id


class NoSuchVersion(NotFound):
    def __init__(self, key: str, version_id: str) -> None:
        super().__init__(f"The key {key!r} has no version {version_id!r}.")
        self.key = key
        self.version_id = version_id


class BrokenLink(NotFound):
    """An object that is read points to another one, which cannot be read in its place."""

    def __init__(self, key: str, target: str, reason: str) -> None:
        super().__init__(f"The key {key!r} is a link to {target!r}, which {reason}.")
        self.key = key


class NoSuchUpload(NotFound):
    def __init__(self, upload_id: str) -> None:
        super().__init__(f"The multipart upload {upload_id!r} does not exist; it may have been completed or aborted.")
        self.upload_id = upload_id


class NoSuchResource(NotFound):
    """A thing of the control plane that is not there: region, tenant, app, credential, grant, node, user."""

    def __init__(self, kind: str, name: str) -> None:
        super().__init__(f"There is no {kind} {name!r}.")
        self.kind = kind
        self.name = name


class Refused(DomainError):
    """The caller may not do this."""


class AccessDenied(Refused):
    def __init__(self, reason: str = "Access Denied") -> None:
        super().__init__(reason)


class InvalidCredential(Refused):
    """Unknown or disabled access key, or a secret that does not match."""

    def __init__(self, access_key: str) -> None:
        super().__init__(f"The access key {access_key!r} is unknown or disabled, or its secret does not match.")
        self.access_key = access_key


class InvalidToken(Refused):
    def __init__(self, reason: str) -> None:
        super().__init__(f"The bearer token was rejected: {reason}.")
        self.reason = reason


class WrongCustomerKey(Refused):
    """The client's key is not the one that the object was sealed with."""

    def __init__(self, key: str) -> None:
        super().__init__(f"The key given for {key!r} is not the one it was encrypted with.")
        self.key = key


class ExpiredToken(Refused):
    def __init__(self) -> None:
        super().__init__("The provided token has expired; get a new one.")


class Conflict(DomainError):
    """The state of the store does not allow this now."""


class BucketAlreadyExists(Conflict):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"The bucket name {bucket!r} is taken by another tenant; choose another name.")
        self.bucket = bucket


class BucketAlreadyOwnedByYou(Conflict):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"Your tenant already owns the bucket {bucket!r}.")
        self.bucket = bucket


class BucketNotEmpty(Conflict):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"The bucket {bucket!r} still holds objects, versions or delete markers; delete them first.")
        self.bucket = bucket


class NoTextIndex(Conflict):
    def __init__(self, bucket: str, *, has_fields: bool = False) -> None:
        how = " without --fields-only" if has_fields else ""
        super().__init__(f"The bucket {bucket!r} has no text index; `anvil index create s3://{bucket}`{how} makes one.")
        self.bucket = bucket


class OperationAborted(Conflict):
    """A concurrent operation on the same thing won; the caller may try again."""

    def __init__(self, what: str) -> None:
        super().__init__(f"A conflicting operation is in progress on {what}; try again.")
        self.what = what


class ChangedSince(Conflict):
    """The condition of a completion holds, but of another object than the one that was there when the upload began."""

    def __init__(self, key: str, condition: str) -> None:
        super().__init__(f"The key {key!r} was overwritten since the upload began; restart the upload.")
        self.key = key
        self.condition = condition


class VersioningImmutable(Conflict):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"The bucket {bucket!r} has object lock enabled: its versioning cannot be suspended.")
        self.bucket = bucket


class VersioningRequired(Conflict):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"Object lock needs versions, and versioning is not enabled on {bucket!r}; enable it first.")
        self.bucket = bucket


class VersioningUnwanted(Conflict):
    def __init__(self, bucket: str) -> None:
        super().__init__(
            f"The bucket {bucket!r} has versioning, so its objects cannot be renamed; copy the object and delete it."
        )
        self.bucket = bucket


class ObjectLockDisabled(Conflict):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"The bucket {bucket!r} has no object lock; enable it in the bucket's configuration first.")
        self.bucket = bucket


class AlreadyExists(Conflict):
    """A thing of the control plane whose name is taken."""

    def __init__(self, kind: str, name: str) -> None:
        super().__init__(f"The {kind} {name!r} exists already; choose another name.")
        self.kind = kind
        self.name = name


class RelationshipExists(Conflict):
    def __init__(self, relationships: str) -> None:
        super().__init__(f"{relationships} exists already: touch it, to change it or to leave it as it is.")


class InUse(Conflict):
    """A thing of the control plane that others still depend on. `dependents` says which, for a person."""

    def __init__(self, kind: str, name: str, dependents: str) -> None:
        super().__init__(f"The {kind} {name!r} still has {dependents}; delete them first.")
        self.kind = kind
        self.name = name
        self.dependents = dependents


class NodeNotEmpty(Conflict):
    """A node cannot be removed yet. `left` says what is on it, `advice` what to do."""

    def __init__(self, node: str, left: str, advice: str) -> None:
        super().__init__(f"The node {node!r} still holds {left}. {advice}")
        self.node = node
        self.left = left


class NodeRemoved(Conflict):
    """A node that was removed wants to be one again."""

    def __init__(self, node: str) -> None:
        super().__init__(
            f"The node {node} was removed from its cluster, and does not join it again by itself. To take it back as "
            f"it was, run on another node: anvil admin nodes drain --node {node} --cancel. To have it join as a "
            "new one, empty all its storage paths first."
        )
        self.node = node


class WrongRegion(Conflict):
    def __init__(self, bucket: str, region: str, endpoint: str = "") -> None:
        """`endpoint`: a URL of a node there, where one is known."""
        where = f" at {endpoint}" if endpoint else ""
        super().__init__(f"The bucket {bucket!r} belongs to the region {region!r}; call a node of that region{where}.")
        self.bucket = bucket
        self.region = region
        self.endpoint = endpoint


class NotRestored(Conflict):
    """An archived object is read, on a node that wants it to be restored first."""

    def __init__(self, key: str, storage_class: str) -> None:
        super().__init__(f"The object {key!r} is archived in {storage_class}; restore it by S3's RestoreObject first.")
        self.key = key
        self.storage_class = storage_class


class LeaseHeld(Conflict):
    """A lease is asked for that somebody else has."""

    def __init__(self, name: str, owner: str, seconds: float) -> None:
        super().__init__(f"The lease {name!r} is held by {owner!r} for another {seconds:.1f} s, unless renewed.")
        self.name = name
        self.owner = owner
        self.seconds = seconds


class StreamSealed(Conflict):
    """Nothing can be appended any more, and the records are gone."""

    def __init__(self, stream: str) -> None:
        super().__init__(
            f"The stream {stream!r} was sealed into the object of this name. To use the name for a new stream, delete "
            f"that object and the keys below {stream + '.records/'!r}."
        )
        self.stream = stream


class Unmet(DomainError):
    """A condition or a range that the caller sent does not hold."""


class PreconditionFailed(Unmet):
    def __init__(self, condition: str) -> None:
        super().__init__(f"The condition {condition!r} does not hold.")
        self.condition = condition


class LeaseLost(Unmet):
    """Work under a lease has to stop: it has expired, was released, or is held by a newer holder."""

    def __init__(self, name: str, token: int) -> None:
        super().__init__(f"The lease {name!r} is no longer held with the token {token}; nothing was changed.")
        self.name = name
        self.token = token


class NotModified(Unmet):
    """A conditional read whose answer is: unchanged. Carries what the reply's headers need."""

    def __init__(self, etag: str, last_modified_epoch_seconds: float) -> None:
        super().__init__("Not modified.")
        self.etag = etag
        self.last_modified_epoch_seconds = last_modified_epoch_seconds


class InvalidRange(Unmet):
    def __init__(self, requested: str, actual_size_bytes: int) -> None:
        super().__init__(f"The range {requested!r} is not satisfiable: the object has {actual_size_bytes} bytes.")
        self.requested = requested
        self.actual_size_bytes = actual_size_bytes


class BadInput(DomainError):
    """The request itself is wrong; nothing was stored."""


class InvalidArgument(BadInput):
    def __init__(self, name: str, value: object, reason: str) -> None:
        super().__init__(f"{name} = {value!r}: {reason}")
        self.name = name
        self.value = value
        self.reason = reason


class InvalidBucketName(BadInput):
    def __init__(self, bucket: str, reason: str) -> None:
        super().__init__(f"{bucket!r} is not a bucket name: {reason}")
        self.bucket = bucket
        self.reason = reason


class InvalidKey(BadInput):
    def __init__(self, key: str, reason: str) -> None:
        super().__init__(f"{key!r} is not an object key: {reason}")
        self.key = key
        self.reason = reason


class KeyTooLong(BadInput):
    def __init__(self, size_bytes: int, limit_bytes: int) -> None:
        super().__init__(f"The key has {size_bytes} bytes of UTF-8; at most {limit_bytes} are allowed.")
        self.size_bytes = size_bytes
        self.limit_bytes = limit_bytes


class MetadataTooLarge(BadInput):
    def __init__(self, size_bytes: int, limit_bytes: int) -> None:
        super().__init__(f"The user metadata has {size_bytes} bytes; at most {limit_bytes} are allowed.")
        self.size_bytes = size_bytes
        self.limit_bytes = limit_bytes


class BadDigest(BadInput):
    """Content-MD5 or x-amz-content-sha256 does not match the body. `header` names which."""

    def __init__(self, header: str, expected: str, computed: str) -> None:
        super().__init__(f"{header} says {expected}, but the body received has {computed}.")
        self.header = header
        self.expected = expected
        self.computed = computed


class ChecksumMismatch(BadInput):
    def __init__(self, algorithm: str, expected: str, computed: str) -> None:
        super().__init__(
            f"Value for x-amz-checksum-{algorithm} header is invalid: sent {expected}, computed {computed}."
        )
        self.algorithm = algorithm
        self.expected = expected
        self.computed = computed


class IncompleteBody(BadInput):
    def __init__(self, expected_bytes: int | None, received_bytes: int) -> None:
        expected = "its end was not announced" if expected_bytes is None else f"{expected_bytes} were announced"
        super().__init__(f"The body ended after {received_bytes} bytes; {expected}.")
        self.expected_bytes = expected_bytes
        self.received_bytes = received_bytes


class EntityTooLarge(BadInput):
    def __init__(self, size_bytes: int, limit_bytes: int) -> None:
        super().__init__(f"The body has {size_bytes} bytes; at most {limit_bytes} are allowed in one request.")
        self.size_bytes = size_bytes
        self.limit_bytes = limit_bytes


class EntityTooSmall(BadInput):
    def __init__(self, part_number: int, size_bytes: int, minimum_bytes: int) -> None:
        super().__init__(f"Part {part_number} has {size_bytes} bytes; every part but the last needs {minimum_bytes}.")
        self.part_number = part_number
        self.size_bytes = size_bytes
        self.minimum_bytes = minimum_bytes


class InvalidPart(BadInput):
    def __init__(self, part_number: int, reason: str) -> None:
        super().__init__(f"Part {part_number} cannot be used: {reason}")
        self.part_number = part_number
        self.reason = reason


class InvalidPartOrder(BadInput):
    def __init__(self) -> None:
        super().__init__("The list of parts was not in ascending order of part number.")


class MarkerNotAllowed(BadInput):
    """The named version is a delete marker, which has no body."""

    def __init__(self, key: str, version_id: str, last_modified_epoch_seconds: float) -> None:
        super().__init__(f"Version {version_id!r} of {key!r} is a delete marker; it can only be deleted.")
        self.key = key
        self.version_id = version_id
        self.last_modified_epoch_seconds = last_modified_epoch_seconds


class InvalidContinuationToken(BadInput):
    def __init__(self) -> None:
        super().__init__("The continuation token was not issued by this store; start the listing again.")


class MalformedPolicy(BadInput):
    """A bucket policy that S3 would refuse, or that says what this store cannot decide."""


class CustomerKeyNeeded(BadInput):
    """The object, or the upload, was sealed with a key of the client's, and none was given."""

    def __init__(self, key: str) -> None:
        super().__init__(f"{key!r} is encrypted with a key of the client's (SSE-C); read it by S3, with that key.")
        self.key = key


class NamedKeyMissing(BadInput):
    """An encryption key that a request or an object names, and that its tenant does not have."""

    def __init__(self, name: str) -> None:
        super().__init__(f"The encryption key {name!r} does not exist.")
        self.name = name


class NamedKeyDisabled(BadInput):
    def __init__(self, name: str) -> None:
        super().__init__(f"The encryption key {name!r} is disabled: nothing under it can be read or written.")
        self.name = name


class UnknownAction(BadInput):
    """An operation of IAM or STS that is not served."""

    def __init__(self, action: str, service: str) -> None:
        super().__init__(f"The action {action[:64]!r} of {service} is not served by this store.")
        self.action = action


class TokenReused(BadInput):
    """A token that makes a request happen once came again, with another request."""

    def __init__(self, token: str) -> None:
        super().__init__(f"The client token {token!r} was used for another request; use a new one for each.")
        self.token = token


class OverLimit(DomainError):
    """A limit set by an administrator or a lock forbids this."""


class QuotaExceeded(OverLimit):
    def __init__(self, what: str, limit: int) -> None:
        super().__init__(f"{what} is limited to {limit}.")
        self.what = what
        self.limit = limit


class StorageQuotaExceeded(OverLimit):
    def __init__(self, owner: str, unit: str, *, limit: int, used: int, asked: int) -> None:
        """`owner`: whose quota, as in "the bucket 'photos'"; `unit`: bytes or objects."""
        super().__init__(f"The quota of {owner} is {limit} {unit}: {used} are used, and {asked} more were asked for.")
        self.owner = owner
        self.unit = unit
        self.limit = limit
        self.used = used
        self.asked = asked


class TooManyBuckets(OverLimit):
    def __init__(self, limit: int) -> None:
        super().__init__(f"This tenant may have at most {limit} buckets.")
        self.limit = limit


class TooManyDocuments(OverLimit):
    def __init__(self, kind: str, limit: int) -> None:
        super().__init__(f"A bucket may have at most {limit} configurations of the kind {kind!r}.")
        self.limit = limit


class ObjectLocked(OverLimit):
    """`reason` explains a protection other than object lock."""

    def __init__(self, key: str, version_id: str, reason: str = "") -> None:
        super().__init__(reason or f"Version {version_id!r} of {key!r} is protected by object lock.")
        self.reason = reason
        self.key = key
        self.version_id = version_id


class Unavailable(DomainError):
    """The store cannot do this now; the caller should try again later."""


class Overloaded(Unavailable):
    def __init__(self, what: str) -> None:
        super().__init__(f"{what} is at its limit; slow down and try again.")
        self.what = what


class QuorumNotReached(Unavailable):
    def __init__(self, reached: int, needed: int, reason: str) -> None:
        super().__init__(f"Only {reached} of the {needed} shards needed are durable: {reason}")
        self.reached = reached
        self.needed = needed
        self.reason = reason


class StorageFull(Unavailable):
    def __init__(self, needed_bytes: int) -> None:
        super().__init__(f"No store has free space for another {needed_bytes} bytes; delete objects or add a store.")
        self.needed_bytes = needed_bytes


class ObjectDamaged(Unavailable):
    """Fewer good shards than the profile needs. Nothing is deleted: the missing ones may come back."""

    def __init__(self, blob_id: str, good: int, needed: int) -> None:
        super().__init__(f"Blob {blob_id} has {good} readable shards and needs {needed}.")
        self.blob_id = blob_id
        self.good = good
        self.needed = needed


class MetadataUnavailable(Unavailable):
    def __init__(self, reason: str) -> None:
        super().__init__(f"The metadata database is unreachable: {reason}")
        self.reason = reason


class EncryptionKeyMissing(Unavailable):
    """Something was sealed under a server key that this node was not given."""

    def __init__(self, key_id: str) -> None:
        super().__init__(
            f"The server key {key_id!r} is not configured; add it to ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS."
        )
        self.key_id = key_id


class IndexNotReady(Unavailable):
    """A text index is being built, or behind. The message says what to do."""


class IssuerUnreachable(Unavailable):
    """An identity provider does not hand out its keys."""

    def __init__(self, issuer: str, reason: str) -> None:
        super().__init__(f"The keys of {issuer!r} could not be fetched: {reason}.")
        self.issuer = issuer
