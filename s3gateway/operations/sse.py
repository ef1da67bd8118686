"""Applies SSE-C and SSE-KMS according to a request's headers and the bucket's default encryption.

A seal holds an object's encryption key, protected by a customer or tenant key. This module creates seals for new
objects and opens them for readers. `dataplane.objects.sse` does the cryptography.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.objects import ObjectAttributes, ObjectVersion, UploadRecord
from dataplane.contracts.seals import DEFAULT_KEY, NamedKey, ObjectSeal, SealKind, key_reference
from dataplane.errors import NamedKeyDisabled, NamedKeyMissing, WrongCustomerKey
from s3gateway.http.errors import S3Error, customer_key_required, invalid_argument, not_implemented
from s3gateway.operations.call import Call
from s3gateway.shapes.default_encryption import SSE_S3_DEFAULT, DefaultEncryption, read_default_encryption
from s3gateway.shapes.encryption import (
    CUSTOMER,
    CUSTOMER_ALGORITHM,
    KMS_KEY,
    SSE,
    bucket_key_enabled,
    customer_key,
    key_arn,
    kms_context,
    server_side_algorithm,
)

"""The tenant key used for `aws:kms` without a key ID. As on AWS, it is created on first use."""


def needs_seal(headers: Mapping[bytes, bytes], bucket: BucketRecord) -> bool:
    """Return whether the request or the bucket specifies encryption. Most writes can skip `seal_attributes`."""
    return SSE in headers or CUSTOMER_ALGORITHM in headers or DocumentKind.ENCRYPTION in bucket.documents


def is_sse_c(seal: ObjectSeal | None) -> bool:
    return seal is not None and seal.kind is SealKind.CUSTOMER


async def seal_attributes(
    call: Call, headers: Mapping[bytes, bytes], attributes: ObjectAttributes, *, source: ObjectVersion | None = None
) -> ObjectAttributes:
    """Return a new object's attributes with the encryption seal that the request or the bucket specifies.

    Call this only if `needs_seal` is true. `source` is the version being copied, if any.
    """
    default = await _default_encryption(call)
    like = None if source is None else source.seal
    requested = server_side_algorithm(headers)
    customer = None if requested is not None else customer_key(headers)
    if customer is not None:
        if default.refuses_customer_keys:
            raise S3Error(
                "AccessDenied",
                f"The default encryption of the bucket '{call.bucket.name}' blocks keys of clients (SSE-C).",
            )
        return replace(attributes, seal=call.objects.seals.make(customer, call.bucket, call.key, like=like))
    algorithm = requested or default.algorithm
    if not call.settings.encrypts_at_rest and (requested == "AES256" or algorithm == "aws:kms:dsse"):
        raise not_implemented(f"{SSE.decode()}: {algorithm} (this node runs with ENCRYPT_AT_REST=false)")
    if algorithm == "AES256":
        return replace(attributes, requests_sse_s3=True)
    given = headers.get(KMS_KEY, b"").decode("latin-1")
    key = await _kms_key(call, call.bucket, given or default.key or DEFAULT_KEY)
    seal = call.objects.seals.make(key, call.bucket, call.key, context=kms_context(headers), like=like)
    bucket_key = bucket_key_enabled(headers)
    kms_seal = replace(
        seal,
        kind=SealKind(algorithm),
        holder_key=key_arn(call.bucket, key),
        bucket_key=default.bucket_key if bucket_key is None else bucket_key,
    )
    return replace(attributes, seal=kms_seal)


async def unseal_version(
    call: Call, bucket: BucketRecord, version: ObjectVersion, prefix: bytes = CUSTOMER, *, reads: bool = True
) -> ObjectVersion:
    """Return the version, unlocked with the request's SSE-C key or the tenant's KMS key.

    `prefix` is the prefix of the SSE-C headers. If `reads` is false, only the version's headers are needed, and a KMS
    key is not used.
    """
    customer, seal = customer_key(call.request.headers, prefix), version.seal
    if customer is not None and not is_sse_c(seal):
        raise S3Error("InvalidRequest", "The encryption parameters are not applicable to this object.")
    if seal is None:
        return version
    if customer is not None:
        return call.objects.seals.unlock(version, customer)
    if is_sse_c(seal):
        raise customer_key_required()
    return call.objects.seals.unlock(version, await _kms_key(call, bucket, seal.holder_key)) if reads else version


async def reseal_version(call: Call, version: ObjectVersion, key: str) -> ObjectSeal | None:
    """Return the version's seal, recreated for a new object name because a seal is bound to its name.

    This needs the object's encryption key and raises the same errors as reading the object.
    """
    seal = (await unseal_version(call, call.bucket, version)).seal
    if seal is None:
        return None
    holder = customer_key(call.request.headers) or await _kms_key(call, call.bucket, seal.holder_key)
    new_seal = call.objects.seals.make(holder, call.bucket, key, context=seal.context, like=seal)
    return replace(new_seal, kind=seal.kind, holder_key=seal.holder_key, bucket_key=seal.bucket_key)


async def unseal_upload(call: Call, upload: UploadRecord, *, needed: bool = True) -> ObjectSeal | None:
    """Return an upload's opened seal, or None if it has none. Unless `needed`, a missing SSE-C key also gives None."""
    customer, seal = customer_key(call.request.headers), upload.attributes.seal
    if seal is not None and not is_sse_c(seal):
        holder = await _kms_key(call, call.bucket, seal.holder_key)
        return call.objects.seals.open(seal, holder, upload.bucket_id, upload.key)
    if seal is None or customer is None:
        if customer is None and (seal is None or not needed):
            return None
        raise S3Error(
            "InvalidRequest",
            "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate "
            "encryption parameters.",
        )
    try:
        return call.objects.seals.open(seal, customer, upload.bucket_id, upload.key)
    except WrongCustomerKey:
        raise S3Error(
            "InvalidRequest", "The provided encryption parameters did not match the ones used originally."
        ) from None


async def _default_encryption(call: Call) -> DefaultEncryption:
    bucket, kind = call.bucket, DocumentKind.ENCRYPTION
    text = await call.directory.document(bucket, kind)
    return SSE_S3_DEFAULT if text is None else read_default_encryption(text)


async def _kms_key(call: Call, bucket: BucketRecord, given: str) -> NamedKey:
    """Return a KMS key of the bucket's tenant.

    Raises `NamedKeyMissing`, `NamedKeyDisabled`, or InvalidArgument for an anonymous request.
    """
    if call.context.principal is None:
        raise invalid_argument(
            "Authorization",
            "null",
            "Requests specifying Server Side Encryption with AWS KMS managed keys require AWS Signature Version 4.",
        )
    reference = key_reference(given, bucket.tenant_name)
    key = None if not reference else await call.directory.encryption_key(bucket.tenant_id, reference)
    if key is None and reference == DEFAULT_KEY:
        key = await call.directory.ensure_encryption_key(bucket.tenant_id, DEFAULT_KEY, actor=call.actor)
    if key is None:
        raise NamedKeyMissing(given)
    if not key.enabled:
        raise NamedKeyDisabled(given)
    return key
