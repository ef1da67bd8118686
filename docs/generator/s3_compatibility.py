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
        "The headers work as HTTP defines them: the write succeeds if all conditions hold.",
    ),
    (
        "CompleteMultipartUpload with `If-None-Match: *` for a key that was deleted since the upload began",
        "409 `ConditionalRequestConflict`",
        "Anvil returns the same error if there is a delete marker. Without versioning, a delete leaves no record, so "
        "the upload completes.",
    ),
    (
        "CopyObject of an object that was uploaded in several parts",
        "the ETag is the MD5 of all bytes",
        "The copy keeps the multipart ETag, because it shares the source's data and parts. Send "
        "`x-amz-checksum-algorithm` to compute a checksum of the whole object.",
    ),
    (
        "GetObject from `GLACIER` or `DEEP_ARCHIVE` without a restore",
        "403 `InvalidObjectState`",
        "Anvil returns 200, because [all storage classes are readable](../use/storage-classes.md). Set "
        "`ARCHIVES_NEED_RESTORE=true` to get the AWS behaviour.",
    ),
    (
        "a `+` in `x-amz-copy-source` or `x-amz-rename-source`",
        "not documented",
        "Go's `url.QueryEscape` and Java's `URLEncoder` encode a space as `+`, so it is a space if the source also "
        "contains `%2B`. Otherwise, a copy takes the key that exists, and fails with 400 if both do. A rename reads it "
        "as a space only if the source contains `%2F`, and fails with 400 if the other key exists. `%20` and `%2B` "
        "are never ambiguous.",
    ),
    (
        "deleting a version that no longer exists",
        "not documented",
        "The request succeeds, so deletes can be retried. A version id that Anvil could not have generated is "
        "rejected.",
    ),
    (
        "an empty `<VersionId>` in DeleteObjects",
        "`NoSuchVersion` for that key",
        "It counts as no version id, so the current object is deleted. Some clients send it for unversioned objects.",
    ),
)
"""Where an answer is another one on purpose: the request, AWS's answer, ours and why."""

IGNORED = (
    ("x-amz-request-payer", "Nobody is charged for requests."),
    ("x-amz-mfa", "MFA delete cannot be enabled."),
    ("x-amz-bucket-object-lock-token", "Object Lock needs no token."),
    ("x-amz-confirm-remove-self-bucket-access", "A policy cannot lock the bucket's owner out of changing it."),
    ("x-amz-object-annotation-directive", "Objects have no annotations to copy."),
    ("AllowQuotedRecordDelimiter", "S3 Select always allows it."),
    ("DisplayName", "The ID identifies an owner or a grantee."),
    ("Description", "It is a comment on a restore."),
)
"""The headers and elements of S3 that have no effect, each with the reason why that does no harm. A test checks it."""
REFUSALS = """\
Anvil refuses what it does not understand, with the exceptions below.

- An unknown or repeated XML element gets 400 `MalformedXML`. An element or header of a missing feature, such as an
  event hold, gets 501.
- An unknown query parameter without a value gets 501, because it may name another operation. So does a write or delete
  with a nearly correct one, such as `?uploadid=3` or `?taging=true`. Other unknown parameters with a value, such as
  `x-id=PutObject`, are ignored. GetObject and HeadObject ignore all unknown parameters.
- `TargetGrants` of access logs get 501, unless they name only the target bucket's owner, who has full access anyway.
- A replication rule's `Role`, `Account`, `Metrics` and `ReplicationTime` are stored and returned, but have no effect.
  So are the configurations that the first table marks as *stored, not acted upon*, such as inventories.
- A notification rule may also name [events that are never sent](../use/events.md), such as those of reads.

These are accepted and ignored:"""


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
        f"Anvil serves {served} of the {len(by_name)} operations below. The others return 501 `NotImplemented` with "
        "the operation's name. The *right* column shows the action that an app's "
        "[grants](../security/access.md) must allow on the bucket or key.",
        table(("operation", "state", "request", "right"), rows),
        "## Where answers differ from AWS's",
        table(("request", "AWS", "here"), DIFFERENCES),
        "## Unknown and ignored parts of a request",
        REFUSALS,
        table(("header or element", "why it does no harm"), [(code(name), reason) for name, reason in IGNORED]),
    )
