"""Maps S3 operations to the action names used in policies.

Most actions have the name of their operation. HEAD requires the same action as GET, and deleting a configuration
usually requires the same action as putting it. See
https://docs.aws.amazon.com/AmazonS3/latest/userguide/using-with-s3-policy-actions.html.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from s3gateway.http.request import S3Request
from s3gateway.routing.spec import Operation

_ACTION_OVERRIDES: Final[Mapping[str, str]] = {
    "CompleteMultipartUpload": "s3:PutObject",
    "CopyObject": "s3:PutObject",
    "CreateBucketMetadataConfiguration": "s3:CreateBucketMetadataTableConfiguration",
    "CreateMultipartUpload": "s3:PutObject",
    "CreatePersonalDb": "s3:PutObject",
    "CreateSession": "s3express:CreateSession",
    "DeleteBucketAnalyticsConfiguration": "s3:PutAnalyticsConfiguration",
    "DeleteBucketCors": "s3:PutBucketCORS",
    "DeleteBucketEncryption": "s3:PutEncryptionConfiguration",
    "DeleteBucketIntelligentTieringConfiguration": "s3:PutIntelligentTieringConfiguration",
    "DeleteBucketInventoryConfiguration": "s3:PutInventoryConfiguration",
    "DeleteBucketLifecycle": "s3:PutLifecycleConfiguration",
    "DeleteBucketMetadataConfiguration": "s3:DeleteBucketMetadataTableConfiguration",
    "DeleteBucketMetricsConfiguration": "s3:PutMetricsConfiguration",
    "DeleteBucketOwnershipControls": "s3:PutBucketOwnershipControls",
    "DeleteBucketReplication": "s3:PutReplicationConfiguration",
    "DeleteBucketTagging": "s3:PutBucketTagging",
    "DeleteObjects": "s3:DeleteObject",
    "DeleteSearchIndex": "s3:DeleteBucketMetadataTableConfiguration",
    "DeletePersonalDb": "s3:DeleteObject",
    "DeletePublicAccessBlock": "s3:PutBucketPublicAccessBlock",
    "GetBucketAccelerateConfiguration": "s3:GetAccelerateConfiguration",
    "GetBucketAnalyticsConfiguration": "s3:GetAnalyticsConfiguration",
    "GetBucketCors": "s3:GetBucketCORS",
    "GetBucketEncryption": "s3:GetEncryptionConfiguration",
    "GetBucketIntelligentTieringConfiguration": "s3:GetIntelligentTieringConfiguration",
    "GetBucketInventoryConfiguration": "s3:GetInventoryConfiguration",
    "GetBucketLifecycle": "s3:GetLifecycleConfiguration",
    "GetBucketLifecycleConfiguration": "s3:GetLifecycleConfiguration",
    "GetBucketMetadataConfiguration": "s3:GetBucketMetadataTableConfiguration",
    "GetBucketMetricsConfiguration": "s3:GetMetricsConfiguration",
    "GetBucketNotificationConfiguration": "s3:GetBucketNotification",
    "GetBucketReplication": "s3:GetReplicationConfiguration",
    "GetObjectLockConfiguration": "s3:GetBucketObjectLockConfiguration",
    "GetSearchIndex": "s3:GetBucketMetadataTableConfiguration",
    "GetPersonalDb": "s3:GetObject",
    "GetPersonalDbProjections": "s3:GetObject",
    "GetPublicAccessBlock": "s3:GetBucketPublicAccessBlock",
    "HeadBucket": "s3:ListBucket",
    "HeadObject": "s3:GetObject",
    "ListBucketAnalyticsConfigurations": "s3:GetAnalyticsConfiguration",
    "ListBucketIntelligentTieringConfigurations": "s3:GetIntelligentTieringConfiguration",
    "ListBucketInventoryConfigurations": "s3:GetInventoryConfiguration",
    "ListBucketMetricsConfigurations": "s3:GetMetricsConfiguration",
    "ListBuckets": "s3:ListAllMyBuckets",
    "ListDirectoryBuckets": "s3express:ListAllMyDirectoryBuckets",
    "ListenAllBuckets": "s3:ListAllMyBuckets",
    "ListenNotification": "s3:ListBucket",
    "ListMultipartUploads": "s3:ListBucketMultipartUploads",
    "ListObjects": "s3:ListBucket",
    "ListObjectsV2": "s3:ListBucket",
    "ListObjectVersions": "s3:ListBucketVersions",
    "GetPart": "s3:GetObject",
    "ListParts": "s3:ListMultipartUploadParts",
    "PostBucketLogging": "s3:PutBucketLogging",
    "PostObject": "s3:PutObject",
    "PutBucketAccelerateConfiguration": "s3:PutAccelerateConfiguration",
    "PutBucketAnalyticsConfiguration": "s3:PutAnalyticsConfiguration",
    "PutBucketCors": "s3:PutBucketCORS",
    "PutBucketEncryption": "s3:PutEncryptionConfiguration",
    "PutBucketIntelligentTieringConfiguration": "s3:PutIntelligentTieringConfiguration",
    "PutBucketInventoryConfiguration": "s3:PutInventoryConfiguration",
    "PutBucketLifecycle": "s3:PutLifecycleConfiguration",
    "PutBucketLifecycleConfiguration": "s3:PutLifecycleConfiguration",
    "PutBucketMetricsConfiguration": "s3:PutMetricsConfiguration",
    "PutBucketNotificationConfiguration": "s3:PutBucketNotification",
    "PutBucketReplication": "s3:PutReplicationConfiguration",
    "PutObjectLockConfiguration": "s3:PutBucketObjectLockConfiguration",
    "PutSearchIndex": "s3:CreateBucketMetadataTableConfiguration",
    "PutPersonalDbProjections": "s3:PutObject",
    "PutPublicAccessBlock": "s3:PutBucketPublicAccessBlock",
    "RenameObject": "s3:PutObject",
    "SearchObjects": "s3:ListBucket",
    "SelectObjectContent": "s3:GetObject",
    "SubmitPersonalDb": "s3:PutObject",
    "UploadPart": "s3:PutObject",
    "UploadPartCopy": "s3:PutObject",
    "WriteGetObjectResponse": "s3-object-lambda:WriteGetObjectResponse",
}
_EXTRA_ACTIONS: Final[Mapping[str, tuple[str, ...]]] = {"GetObjectAttributes": ("s3:GetObject",)}
_VERSION_ACTIONS: Final[Mapping[str, str]] = {
    f"s3:{verb}Object{what}": f"s3:{verb}ObjectVersion{what}"
    for verb, what in (
        ("Get", ""),
        ("Delete", ""),
        ("Get", "Acl"),
        ("Put", "Acl"),
        ("Get", "Attributes"),
        ("Get", "Tagging"),
        ("Put", "Tagging"),
        ("Delete", "Tagging"),
        ("Get", "Torrent"),
    )
}
_CREATE_OPERATIONS: Final = frozenset(("PutObject", "CopyObject", "CreateMultipartUpload", "PostObject"))
"""The operations whose headers set the attributes of a new object."""
_HEADER_ACTIONS: Final[Mapping[bytes, str]] = {
    b"x-amz-tagging": "s3:PutObjectTagging",
    b"x-amz-acl": "s3:PutObjectAcl",
    b"x-amz-grant-": "s3:PutObjectAcl",
    b"x-amz-object-lock-mode": "s3:PutObjectRetention",
    b"x-amz-object-lock-legal-hold": "s3:PutObjectLegalHold",
}
"""The header prefixes that require an additional policy action."""
_HEADER_PREFIXES: Final = tuple(_HEADER_ACTIONS)


def operation_actions(operation: Operation) -> tuple[str, ...]:
    """Return the policy actions of an operation, regardless of the request's parameters."""
    return (_ACTION_OVERRIDES.get(operation.name, f"s3:{operation.name}"), *_EXTRA_ACTIONS.get(operation.name, ()))


def versioned_action(action: str) -> str:
    """Return the variant of an action that applies when the request names a version."""
    return _VERSION_ACTIONS.get(action, action)


def lock_actions(request: S3Request) -> tuple[str, ...]:
    """Return the additional actions that MinIO requires if a CreateBucket request enables object lock."""
    is_locked = (request.header(b"x-amz-bucket-object-lock-enabled") or "").lower() == "true"
    return ("s3:PutBucketObjectLockConfiguration", "s3:PutBucketVersioning") if is_locked else ()


def required_actions(operation: Operation, request: S3Request) -> tuple[str, ...]:
    """Return all policy actions that a request needs. Each must be allowed, and none may be denied."""
    actions = operation_actions(operation)
    if "versionId" in request.query:
        actions = tuple(map(versioned_action, actions))
    if operation.name not in _CREATE_OPERATIONS:
        return actions
    relevant_headers = [name for name in request.headers if name.startswith(_HEADER_PREFIXES)]
    if not relevant_headers:
        return actions
    more = [
        action for start, action in _HEADER_ACTIONS.items() if any(name.startswith(start) for name in relevant_headers)
    ]
    return tuple(dict.fromkeys((*actions, *more)))
