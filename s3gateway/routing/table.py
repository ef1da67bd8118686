"""The table of all S3 operations, with their routes, permissions and handlers.

A test checks that every operation in botocore's S3 model has an entry. Unsupported ones respond with a NotImplemented
error that names them. `spec.py` documents the fields, and docs/reference/s3-compatibility.md is generated from this
table.
"""

from __future__ import annotations

from typing import Any

from dataplane.access.actions import (
    BUCKET_CREATE,
    BUCKET_DELETE,
    BUCKET_LIST,
    BUCKET_READ,
    BUCKET_WRITE,
    OBJECT_ACL,
    OBJECT_DELETE,
    OBJECT_DELETE_VERSION,
    OBJECT_LEGAL_HOLD,
    OBJECT_READ,
    OBJECT_RETENTION,
    OBJECT_WRITE,
)
from dataplane.contracts.buckets import DocumentKind
from s3gateway.routing.spec import BodyKind, Operation, ResourceScope, SupportLevel

_SERVED, _XML, _STREAM = SupportLevel.SERVED, BodyKind.XML, BodyKind.STREAM


def _bucket(name: str, method: str, action: str, subresource: str = "", **rest: Any) -> Operation:
    return Operation(name, method, ResourceScope.BUCKET, action, subresource=subresource, **rest)


def _object(name: str, method: str, action: str, subresource: str = "", **rest: Any) -> Operation:
    return Operation(name, method, ResourceScope.OBJECT, action, subresource=subresource, **rest)


def _stored_only(document: DocumentKind) -> dict[str, Any]:
    return {"module": "stored_only_config", "support": SupportLevel.STORED_ONLY, "document": document}


_BUCKETS = (
    Operation(
        "ListBuckets",
        "GET",
        ResourceScope.SERVICE,
        BUCKET_LIST,
        module="buckets",
        support=_SERVED,
        needs_bucket=False,
        per_bucket=True,
    ),
    Operation(
        "ListenAllBuckets",
        "GET",
        ResourceScope.SERVICE,
        BUCKET_LIST,
        module="extensions.watch",
        support=_SERVED,
        required=("events",),
        needs_bucket=False,
        per_bucket=True,
    ),
    Operation(
        "ListDirectoryBuckets",
        "GET",
        ResourceScope.SERVICE,
        BUCKET_LIST,
        subresource="max-directory-buckets",
        needs_bucket=False,
    ),
    _bucket("CreateBucket", "PUT", BUCKET_CREATE, module="buckets", support=_SERVED, body=_XML, needs_bucket=False),
    _bucket("HeadBucket", "HEAD", BUCKET_LIST, module="buckets", support=_SERVED, other_actions=(BUCKET_READ,)),
    _bucket("DeleteBucket", "DELETE", BUCKET_DELETE, module="buckets", support=_SERVED),
    _bucket(
        "GetBucketLocation",
        "GET",
        BUCKET_READ,
        "location",
        module="buckets",
        support=_SERVED,
        other_actions=(BUCKET_LIST,),
        any_region=True,
    ),
    _bucket("CreateSession", "GET", BUCKET_READ, "session"),
)

_OBJECTS = (
    _object("GetObject", "GET", OBJECT_READ, module="object_read", support=_SERVED),
    _object("HeadObject", "HEAD", OBJECT_READ, module="object_read", support=_SERVED),
    _object("PutObject", "PUT", OBJECT_WRITE, module="object_write", support=_SERVED, body=_STREAM),
    _object("CopyObject", "PUT", OBJECT_WRITE, module="object_copy", support=_SERVED, copy_source=True),
    _object("DeleteObject", "DELETE", OBJECT_DELETE, module="object_delete", support=_SERVED),
    _object("GetObjectAttributes", "GET", OBJECT_READ, "attributes", module="object_attributes", support=_SERVED),
    _object("GetObjectTagging", "GET", OBJECT_READ, "tagging", module="object_tagging", support=_SERVED),
    _object(
        "PutObjectTagging",
        "PUT",
        OBJECT_WRITE,
        "tagging",
        module="object_tagging",
        support=_SERVED,
        body=_XML,
        tags_in_body=True,
    ),
    _object("DeleteObjectTagging", "DELETE", OBJECT_WRITE, "tagging", module="object_tagging", support=_SERVED),
    _object("GetObjectAcl", "GET", OBJECT_READ, "acl", module="acl", support=_SERVED),
    _object("PutObjectAcl", "PUT", OBJECT_ACL, "acl", module="acl", support=_SERVED, body=_XML),
    _object("GetObjectLegalHold", "GET", OBJECT_READ, "legal-hold", module="object_lock", support=_SERVED),
    _object(
        "PutObjectLegalHold", "PUT", OBJECT_LEGAL_HOLD, "legal-hold", module="object_lock", support=_SERVED, body=_XML
    ),
    _object("GetObjectRetention", "GET", OBJECT_READ, "retention", module="object_lock", support=_SERVED),
    _object(
        "PutObjectRetention", "PUT", OBJECT_RETENTION, "retention", module="object_lock", support=_SERVED, body=_XML
    ),
    _object("GetObjectTorrent", "GET", OBJECT_READ, "torrent"),
    _object("GetObjectAnnotation", "GET", OBJECT_READ, "annotation", required=("annotationName",)),
    _object("PutObjectAnnotation", "PUT", OBJECT_WRITE, "annotation", required=("annotationName",), body=_STREAM),
    _object("DeleteObjectAnnotation", "DELETE", OBJECT_WRITE, "annotation", required=("annotationName",)),
    _object("ListObjectAnnotations", "GET", OBJECT_READ, "annotation"),
    _object("RenameObject", "PUT", OBJECT_WRITE, "renameObject", module="object_rename", support=_SERVED),
    _object("RestoreObject", "POST", OBJECT_WRITE, "restore", module="object_restore", support=_SERVED, body=_XML),
    _object(
        "SelectObjectContent",
        "POST",
        OBJECT_READ,
        "select",
        equals=(("select-type", "2"),),
        module="object_select",
        support=_SERVED,
        body=_XML,
    ),
    # Anvil extensions
    _object(
        "CreatePersonalDb",
        "PUT",
        OBJECT_WRITE,
        "personaldb",
        module="extensions.personaldb",
        support=_SERVED,
        body=BodyKind.JSON,
    ),
    _object("GetPersonalDb", "GET", OBJECT_READ, "personaldb", module="extensions.personaldb", support=_SERVED),
    _object(
        "SubmitPersonalDb",
        "POST",
        OBJECT_WRITE,
        "personaldb",
        module="extensions.personaldb",
        support=_SERVED,
        body=_STREAM,
        per_key=True,
    ),
    _object(
        "PutPersonalDbProjections",
        "PUT",
        OBJECT_WRITE,
        "personaldb-projections",
        module="extensions.personaldb_projections",
        support=_SERVED,
        body=BodyKind.JSON,
    ),
    _object(
        "GetPersonalDbProjections",
        "GET",
        OBJECT_READ,
        "personaldb-projections",
        module="extensions.personaldb_projections",
        support=_SERVED,
    ),
    _object("DeletePersonalDb", "DELETE", OBJECT_DELETE, "personaldb", module="extensions.personaldb", support=_SERVED),
    _object("UpdateObjectEncryption", "PUT", OBJECT_WRITE, "encryption", body=_XML),
    Operation(
        "WriteGetObjectResponse",
        "POST",
        ResourceScope.SERVICE,
        OBJECT_WRITE,
        path=b"/WriteGetObjectResponse",
        body=_STREAM,
        needs_bucket=False,
    ),
)

_LISTINGS = (
    _bucket("ListObjects", "GET", BUCKET_LIST, module="object_list", support=_SERVED),
    _bucket("ListObjectsV2", "GET", BUCKET_LIST, module="object_list", support=_SERVED, equals=(("list-type", "2"),)),
    _bucket("ListObjectVersions", "GET", BUCKET_LIST, "versions", module="object_list", support=_SERVED),
    # MinIO extension
    _bucket("ListenNotification", "GET", BUCKET_LIST, module="extensions.watch", support=_SERVED, required=("events",)),
    # Anvil extensions
    _bucket(
        "SearchObjects", "POST", BUCKET_LIST, "search", module="extensions.search", support=_SERVED, body=BodyKind.JSON
    ),
    _bucket(
        "PutSearchIndex",
        "PUT",
        BUCKET_WRITE,
        "searchIndex",
        module="extensions.search_index",
        support=_SERVED,
        body=BodyKind.JSON,
    ),
    _bucket("GetSearchIndex", "GET", BUCKET_READ, "searchIndex", module="extensions.search_index", support=_SERVED),
    _bucket(
        "DeleteSearchIndex", "DELETE", BUCKET_WRITE, "searchIndex", module="extensions.search_index", support=_SERVED
    ),
    _bucket("ListMultipartUploads", "GET", BUCKET_LIST, "uploads", module="multipart_list", support=_SERVED),
    _bucket(
        "DeleteObjects",
        "POST",
        OBJECT_DELETE,
        "delete",
        module="object_delete",
        support=_SERVED,
        body=_XML,
        other_actions=(OBJECT_DELETE_VERSION,),
        per_key=True,
    ),
    # The browser form upload is part of S3, but not of botocore's model.
    _bucket(
        "PostObject", "POST", OBJECT_WRITE, module="post_object", support=_SERVED, body=_STREAM, signed_in_body=True
    ),
)

_MULTIPART = (
    _object("CreateMultipartUpload", "POST", OBJECT_WRITE, "uploads", module="multipart", support=_SERVED),
    _object(
        "UploadPart",
        "PUT",
        OBJECT_WRITE,
        module="multipart",
        support=_SERVED,
        required=("partNumber", "uploadId"),
        body=_STREAM,
    ),
    _object(
        "UploadPartCopy",
        "PUT",
        OBJECT_WRITE,
        module="multipart_copy",
        support=_SERVED,
        required=("partNumber", "uploadId"),
        copy_source=True,
    ),
    _object(
        "CompleteMultipartUpload",
        "POST",
        OBJECT_WRITE,
        module="multipart",
        support=_SERVED,
        required=("uploadId",),
        body=_XML,
    ),
    _object(
        "AbortMultipartUpload", "DELETE", OBJECT_WRITE, module="multipart", support=_SERVED, required=("uploadId",)
    ),
    _object("ListParts", "GET", OBJECT_WRITE, module="multipart_list", support=_SERVED, required=("uploadId",)),
    # `part` is not a subresource here, so that links to objects may keep a parameter of that name.
    _object("GetPart", "GET", OBJECT_READ, required=("uploadId",), equals=(("part", ""),)),
)

_CONFIGURATION = (
    _bucket("GetBucketVersioning", "GET", BUCKET_READ, "versioning", module="bucket_versioning", support=_SERVED),
    _bucket(
        "PutBucketVersioning",
        "PUT",
        BUCKET_WRITE,
        "versioning",
        module="bucket_versioning",
        support=_SERVED,
        body=_XML,
    ),
    _bucket("GetBucketAcl", "GET", BUCKET_READ, "acl", module="acl", support=_SERVED),
    _bucket("PutBucketAcl", "PUT", BUCKET_WRITE, "acl", module="acl", support=_SERVED, body=_XML),
    _bucket("GetBucketAbac", "GET", BUCKET_READ, "abac", module="fixed_settings", support=_SERVED),
    _bucket("PutBucketAbac", "PUT", BUCKET_WRITE, "abac", body=_XML),
    _bucket(
        "GetBucketDefaultStorageClass",
        "GET",
        BUCKET_READ,
        "default-storage-class",
        module="fixed_settings",
        support=_SERVED,
    ),
    _bucket("PutBucketDefaultStorageClass", "PUT", BUCKET_WRITE, "default-storage-class", body=_XML),
    _bucket(
        "GetBucketAccelerateConfiguration", "GET", BUCKET_READ, "accelerate", **_stored_only(DocumentKind.ACCELERATE)
    ),
    _bucket(
        "PutBucketAccelerateConfiguration",
        "PUT",
        BUCKET_WRITE,
        "accelerate",
        body=_XML,
        **_stored_only(DocumentKind.ACCELERATE),
    ),
    _bucket("GetBucketCors", "GET", BUCKET_READ, "cors", module="bucket_cors", support=_SERVED),
    _bucket("PutBucketCors", "PUT", BUCKET_WRITE, "cors", module="bucket_cors", support=_SERVED, body=_XML),
    _bucket("DeleteBucketCors", "DELETE", BUCKET_WRITE, "cors", module="bucket_cors", support=_SERVED),
    _bucket("GetBucketEncryption", "GET", BUCKET_READ, "encryption", module="bucket_encryption", support=_SERVED),
    _bucket(
        "PutBucketEncryption", "PUT", BUCKET_WRITE, "encryption", module="bucket_encryption", support=_SERVED, body=_XML
    ),
    _bucket(
        "DeleteBucketEncryption", "DELETE", BUCKET_WRITE, "encryption", module="bucket_encryption", support=_SERVED
    ),
    _bucket(
        "GetBucketLifecycleConfiguration", "GET", BUCKET_READ, "lifecycle", module="bucket_lifecycle", support=_SERVED
    ),
    _bucket(
        "PutBucketLifecycleConfiguration",
        "PUT",
        BUCKET_WRITE,
        "lifecycle",
        module="bucket_lifecycle",
        support=_SERVED,
        body=_XML,
    ),
    _bucket("GetBucketLifecycle", "GET", BUCKET_READ, "lifecycle", superseded_by="GetBucketLifecycleConfiguration"),
    _bucket(
        "PutBucketLifecycle",
        "PUT",
        BUCKET_WRITE,
        "lifecycle",
        superseded_by="PutBucketLifecycleConfiguration",
        body=_XML,
    ),
    _bucket("DeleteBucketLifecycle", "DELETE", BUCKET_WRITE, "lifecycle", module="bucket_lifecycle", support=_SERVED),
    _bucket("GetBucketLogging", "GET", BUCKET_READ, "logging", module="bucket_logging", support=_SERVED),
    _bucket("PutBucketLogging", "PUT", BUCKET_WRITE, "logging", module="bucket_logging", support=_SERVED, body=_XML),
    # Ceph extension
    _bucket("PostBucketLogging", "POST", BUCKET_WRITE, "logging", module="bucket_logging", support=_SERVED),
    _bucket(
        "GetBucketNotificationConfiguration",
        "GET",
        BUCKET_READ,
        "notification",
        module="bucket_notifications",
        support=_SERVED,
    ),
    _bucket(
        "PutBucketNotificationConfiguration",
        "PUT",
        BUCKET_WRITE,
        "notification",
        module="bucket_notifications",
        support=_SERVED,
        body=_XML,
    ),
    _bucket(
        "GetBucketNotification", "GET", BUCKET_READ, "notification", superseded_by="GetBucketNotificationConfiguration"
    ),
    _bucket(
        "PutBucketNotification",
        "PUT",
        BUCKET_WRITE,
        "notification",
        superseded_by="PutBucketNotificationConfiguration",
        body=_XML,
    ),
    _bucket("GetObjectLockConfiguration", "GET", BUCKET_READ, "object-lock", module="object_lock", support=_SERVED),
    _bucket(
        "PutObjectLockConfiguration",
        "PUT",
        BUCKET_WRITE,
        "object-lock",
        module="object_lock",
        support=_SERVED,
        body=_XML,
    ),
    _bucket(
        "GetBucketOwnershipControls",
        "GET",
        BUCKET_READ,
        "ownershipControls",
        module="ownership_controls",
        support=_SERVED,
    ),
    _bucket(
        "PutBucketOwnershipControls",
        "PUT",
        BUCKET_WRITE,
        "ownershipControls",
        module="ownership_controls",
        support=_SERVED,
        body=_XML,
    ),
    _bucket(
        "DeleteBucketOwnershipControls",
        "DELETE",
        BUCKET_WRITE,
        "ownershipControls",
        module="ownership_controls",
        support=_SERVED,
    ),
    _bucket("GetBucketPolicy", "GET", BUCKET_READ, "policy", module="bucket_policy", support=_SERVED),
    _bucket("PutBucketPolicy", "PUT", BUCKET_WRITE, "policy", module="bucket_policy", support=_SERVED, body=_STREAM),
    _bucket("DeleteBucketPolicy", "DELETE", BUCKET_WRITE, "policy", module="bucket_policy", support=_SERVED),
    _bucket("GetBucketPolicyStatus", "GET", BUCKET_READ, "policyStatus", module="bucket_policy", support=_SERVED),
    _bucket("GetPublicAccessBlock", "GET", BUCKET_READ, "publicAccessBlock", module="public_access", support=_SERVED),
    _bucket(
        "PutPublicAccessBlock",
        "PUT",
        BUCKET_WRITE,
        "publicAccessBlock",
        module="public_access",
        support=_SERVED,
        body=_XML,
    ),
    _bucket(
        "DeletePublicAccessBlock", "DELETE", BUCKET_WRITE, "publicAccessBlock", module="public_access", support=_SERVED
    ),
    _bucket("GetBucketReplication", "GET", BUCKET_READ, "replication", module="bucket_replication", support=_SERVED),
    _bucket(
        "PutBucketReplication",
        "PUT",
        BUCKET_WRITE,
        "replication",
        module="bucket_replication",
        support=_SERVED,
        body=_XML,
    ),
    _bucket(
        "DeleteBucketReplication", "DELETE", BUCKET_WRITE, "replication", module="bucket_replication", support=_SERVED
    ),
    _bucket(
        "GetBucketRequestPayment", "GET", BUCKET_READ, "requestPayment", **_stored_only(DocumentKind.REQUEST_PAYMENT)
    ),
    _bucket(
        "PutBucketRequestPayment",
        "PUT",
        BUCKET_WRITE,
        "requestPayment",
        body=_XML,
        **_stored_only(DocumentKind.REQUEST_PAYMENT),
    ),
    _bucket("GetBucketTagging", "GET", BUCKET_READ, "tagging", module="bucket_tagging", support=_SERVED),
    _bucket("PutBucketTagging", "PUT", BUCKET_WRITE, "tagging", module="bucket_tagging", support=_SERVED, body=_XML),
    _bucket("DeleteBucketTagging", "DELETE", BUCKET_WRITE, "tagging", module="bucket_tagging", support=_SERVED),
    _bucket("GetBucketWebsite", "GET", BUCKET_READ, "website", module="bucket_website", support=_SERVED),
    _bucket("PutBucketWebsite", "PUT", BUCKET_WRITE, "website", module="bucket_website", support=_SERVED, body=_XML),
    _bucket("DeleteBucketWebsite", "DELETE", BUCKET_WRITE, "website", module="bucket_website", support=_SERVED),
)


# Newer versions of the Terraform provider use these S3 Control operations for bucket tags.
_CONTROL = tuple(
    _bucket(name, method, action, module="resource_tags", support=_SERVED, body=body, of_control=True)
    for name, method, action, body in (
        ("ListTagsForResource", "GET", BUCKET_READ, BodyKind.NONE),
        ("TagResource", "POST", BUCKET_WRITE, _XML),
        ("UntagResource", "DELETE", BUCKET_WRITE, BodyKind.NONE),
    )
)


def _report_rows(singular: str, subresource: str, document: DocumentKind) -> tuple[Operation, ...]:
    """Return the get, put, delete and list operations for an analytics, inventory, metrics or tiering configuration."""
    by_id: dict[str, Any] = {**_stored_only(document), "required": ("id",)}
    return (
        _bucket(f"GetBucket{singular}Configuration", "GET", BUCKET_READ, subresource, **by_id),
        _bucket(f"PutBucket{singular}Configuration", "PUT", BUCKET_WRITE, subresource, body=_XML, **by_id),
        _bucket(f"DeleteBucket{singular}Configuration", "DELETE", BUCKET_WRITE, subresource, **by_id),
        _bucket(f"ListBucket{singular}Configurations", "GET", BUCKET_READ, subresource, **_stored_only(document)),
    )


_REPORTS = (
    *_report_rows("Analytics", "analytics", DocumentKind.ANALYTICS),
    *_report_rows("IntelligentTiering", "intelligent-tiering", DocumentKind.INTELLIGENT_TIERING),
    *_report_rows("Inventory", "inventory", DocumentKind.INVENTORY),
    *_report_rows("Metrics", "metrics", DocumentKind.METRICS),
    _bucket("CreateBucketMetadataConfiguration", "POST", BUCKET_WRITE, "metadataConfiguration", body=_XML),
    _bucket("GetBucketMetadataConfiguration", "GET", BUCKET_READ, "metadataConfiguration"),
    _bucket("DeleteBucketMetadataConfiguration", "DELETE", BUCKET_WRITE, "metadataConfiguration"),
    _bucket("CreateBucketMetadataTableConfiguration", "POST", BUCKET_WRITE, "metadataTable", body=_XML),
    _bucket("GetBucketMetadataTableConfiguration", "GET", BUCKET_READ, "metadataTable"),
    _bucket("DeleteBucketMetadataTableConfiguration", "DELETE", BUCKET_WRITE, "metadataTable"),
    _bucket(
        "UpdateBucketMetadataAnnotationTableConfiguration", "PUT", BUCKET_WRITE, "metadataAnnotationTable", body=_XML
    ),
    _bucket(
        "UpdateBucketMetadataInventoryTableConfiguration", "PUT", BUCKET_WRITE, "metadataInventoryTable", body=_XML
    ),
    _bucket("UpdateBucketMetadataJournalTableConfiguration", "PUT", BUCKET_WRITE, "metadataJournalTable", body=_XML),
)

OPERATIONS: tuple[Operation, ...] = (
    *_BUCKETS,
    *_OBJECTS,
    *_LISTINGS,
    *_MULTIPART,
    *_CONFIGURATION,
    *_CONTROL,
    *_REPORTS,
)
