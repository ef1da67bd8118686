"""The page of S3 operations, from `s3gateway/routing/table.py`."""

from __future__ import annotations

from docs.generator.markdown import code, page, table
from s3gateway.routing.spec import Operation, ResourceScope, SupportLevel
from s3gateway.routing.table import OPERATIONS

STATE = {
    SupportLevel.SERVED: "served",
    SupportLevel.STORED_ONLY: "stored, not acted upon",
    SupportLevel.REFUSED: "`NotImplemented`",
}
PLACE = {ResourceScope.SERVICE: "/", ResourceScope.BUCKET: "/bucket", ResourceScope.OBJECT: "/bucket/key"}


DIFFERENCES = (
    (
        "`If-None-Match` with an ETag, `If-Match: *`, or both headers in a write",
        "501 `NotImplemented`",
        "served as HTTP defines them: the write happens where all conditions hold",
    ),
    (
        "CompleteMultipartUpload with `If-None-Match: *` for a key that was deleted since the upload began",
        "409 `ConditionalRequestConflict`",
        "the same where a delete marker says so; without versioning no trace of the delete is left, and the upload is "
        "completed",
    ),
    (
        "CopyObject of an object that was uploaded in several parts",
        "the ETag is the MD5 of all bytes",
        "the ETag stays that of the parts: copies share their bytes and read none. `x-amz-checksum-algorithm` has "
        "the copy read for a checksum of the whole",
    ),
    (
        "GetObject from `GLACIER` or `DEEP_ARCHIVE` without a restore",
        "403 `InvalidObjectState`",
        "200, since [classes are labels](../use/storage-classes.md); `ARCHIVES_NEED_RESTORE=true` answers as AWS",
    ),
    (
        "a `+` in `x-amz-copy-source` or `x-amz-rename-source`",
        "not documented",
        "a space, as Go's `url.QueryEscape` and Java's `URLEncoder` write it, or itself: the key that exists. If both "
        "do, itself, unless the source has `%2F` or `%2B` in it. `%20` and `%2B` are unambiguous",
    ),
    (
        "deleting a version that is gone",
        "not documented",
        "success, so that a delete can be repeated. An id that this store cannot have made is refused",
    ),
)
"""Where an answer is another one on purpose: the request, AWS's answer, ours and why."""


def _request(operation: Operation) -> str:
    place = operation.path.decode() or PLACE[operation.scope]
    if operation.of_control:
        place = "/v20180820/tags/arn:aws:s3:::bucket"
    names = [operation.subresource] if operation.subresource else []
    names += [name for name in operation.required if name != operation.subresource]
    names += [f"{name}={value}" for name, value in operation.equals]
    header = " with x-amz-copy-source" if operation.copy_source else ""
    return code(f"{operation.method} {place}{'?' + '&'.join(names) if names else ''}{header}")


def _right(operation: Operation) -> str:
    return " or ".join(map(code, (operation.action, *operation.other_actions)))


def s3_compatibility_page() -> str:
    by_name = sorted(OPERATIONS, key=lambda operation: operation.name)
    served = sum(operation.support is not SupportLevel.REFUSED for operation in by_name)
    rows = [
        (
            operation.name,
            f"as {operation.superseded_by}" if operation.superseded_by else STATE[operation.support],
            _request(operation),
            _right(operation),
        )
        for operation in by_name
    ]
    return page(
        "S3 operations",
        f"{served} of {len(by_name)} operations are served. One that is not answers 501 `NotImplemented` and names "
        "itself. A right is an action that one of the app's grants must allow on the bucket or key.",
        table(("operation", "state", "request", "right"), rows),
        "## Where answers differ from AWS's",
        table(("request", "AWS", "here"), DIFFERENCES),
    )
