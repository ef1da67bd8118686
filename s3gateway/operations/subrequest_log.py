"""Writes access log lines for objects that a request reads or writes without naming them in its URL."""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.objects import NULL_VERSION, ObjectVersion
from dataplane.errors import DomainError
from s3gateway.access_logs.lines import Subrequest, SubrequestKind
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error
from s3gateway.operations.call import Call

__all__ = ["Subrequest", "SubrequestKind", "failed_subrequest", "log_subrequests", "read_subrequest"]


async def log_subrequests(call: Call, bucket: BucketRecord, subrequests: Sequence[Subrequest]) -> None:
    """Add one line for each subrequest to the access log of `bucket`, if it has one.

    Raises S3Error if a change cannot be logged in journal mode, which records changes before the response is sent.
    """
    logs = call.services.access_logs
    if logs is not None and DocumentKind.LOGGING in bucket.documents:
        await logs.note_subrequests(call.context, bucket, subrequests)


def read_subrequest(kind: SubrequestKind, version: ObjectVersion) -> Subrequest:
    """Describe a successful read of `version`."""
    return Subrequest(
        kind, version.key, None if version.version_id == NULL_VERSION else version.version_id, version.size
    )


def failed_subrequest(kind: SubrequestKind, key: str, error: DomainError | S3Error) -> Subrequest:
    """Describe a subrequest that ended with `error`."""
    failure = to_s3_error(error) if isinstance(error, DomainError) else error
    return Subrequest(kind, key, status=failure.status, error_code=failure.code)
