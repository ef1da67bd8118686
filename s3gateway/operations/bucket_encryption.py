"""Handles GetBucketEncryption, PutBucketEncryption and DeleteBucketEncryption."""

from __future__ import annotations

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.errors import S3Error, not_implemented
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.default_encryption import (
    SSE_S3_DEFAULT,
    default_encryption_document,
    parse_default_encryption,
)


async def get_bucket_encryption(call: SettingsCall) -> Response:
    """Return the bucket's default encryption. If none is set, return SSE-S3, or 404 if encryption at rest is off."""
    absent = "ServerSideEncryptionConfigurationNotFoundError"
    document = await call.directory.read_document(call.bucket, DocumentKind.ENCRYPTION)
    if document is None and not call.settings.encrypts_at_rest:
        raise S3Error(absent, fields={"BucketName": call.bucket.name})
    return xml_response(default_encryption_document(SSE_S3_DEFAULT) if document is None else document.encode())


async def put_bucket_encryption(call: SettingsCall) -> Response:
    """Set the default encryption for new objects. Keys are not looked up until they are used."""
    default = parse_default_encryption(await call.xml_body())
    if default.algorithm == "AES256" and not call.settings.encrypts_at_rest:
        raise not_implemented("Server-side encryption (this node runs with ENCRYPT_AT_REST=false)")
    # Store the setting even if it equals the default, because it allows objects to be copied onto themselves.
    await call.store_document(DocumentKind.ENCRYPTION, default_encryption_document(default))
    return Response(200)


async def delete_bucket_encryption(call: SettingsCall) -> Response:
    """Reset the bucket to S3's default encryption, SSE-S3, and respond with 204."""
    await call.store_document(DocumentKind.ENCRYPTION, None)
    return Response(204)
