"""Server-side encryption as requests and buckets ask for it: seals made for new objects, and opened for who may read.

Must not know: what a seal does; `dataplane.objects.sealed` does.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from dataplane.contracts import BucketRecord, DocumentKind, ObjectAttributes, ObjectVersion, UploadRecord
from dataplane.errors import NamedKeyDisabled, NamedKeyMissing, WrongCustomerKey
from dataplane.seals import NamedKey, ObjectSeal, SealKind
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented, sealed_object
from s3gateway.operations.call import Call
from s3gateway.shapes.default_encryption import PLAIN_DEFAULT, DefaultEncryption, read_default_encryption
from s3gateway.shapes.encryption import (
    CUSTOMER,
    CUSTOMER_ALGORITHM,
    KMS_KEY,
    SSE,
    bucket_key_enabled,
    customer_key,
    key_arn,
    key_reference,
    kms_context,
    server_side_algorithm,
)

DEFAULT_KEY: Final = "aws/s3"
"""The key of a tenant for `aws:kms` without a key id. As at AWS its first use makes it."""


def asks_for_seal(headers: Mapping[bytes, bytes], bucket: BucketRecord) -> bool:
    """Whether `sealed` has anything to do: most writes are spared the call."""
    return SSE in headers or CUSTOMER_ALGORITHM in headers or DocumentKind.ENCRYPTION in bucket.documents


def is_customers(seal: ObjectSeal | None) -> bool:
    return seal is not None and seal.kind is SealKind.CUSTOMER


async def sealed(
    call: Call, headers: Mapping[bytes, bytes], attributes: ObjectAttributes, *, source: ObjectVersion | None = None
) -> ObjectAttributes:
    """The attributes of a new object, with the seal that its request or its bucket asks for.

    Call it only if `asks_for_seal` is true. `source` is the version that the object is a copy of.
    """
    default = await _default_of(call)
    like = None if source is None else source.seal
    asked = server_side_algorithm(headers)
    customer = None if asked is not None else customer_key(headers)
    if customer is not None:
        if default.refuses_customer_keys:
            raise S3Error(
                "AccessDenied",
                f"The default encryption of the bucket '{call.bucket.name}' blocks keys of clients (SSE-C).",
            )
        return replace(attributes, seal=call.objects.seals.make(customer, call.bucket, call.key, like=like))
    algorithm = asked or default.algorithm
    if not call.settings.encrypts_at_rest and (asked == "AES256" or algorithm == "aws:kms:dsse"):
        raise not_implemented(f"{SSE.decode()}: {algorithm} (this node runs with ENCRYPT_AT_REST=false)")
    if algorithm == "AES256":
        return attributes
    given = headers.get(KMS_KEY, b"").decode("latin-1")
    key = await _named_key(call, call.bucket, given or default.key or DEFAULT_KEY)
    seal = call.objects.seals.make(key, call.bucket, call.key, context=kms_context(headers), like=like)
    bucket_key = bucket_key_enabled(headers)
    named = replace(
        seal,
        kind=SealKind(algorithm),
        holder_key=key_arn(call.bucket, key),
        bucket_key=default.bucket_key if bucket_key is None else bucket_key,
    )
    return replace(attributes, seal=named)


async def unsealed(
    call: Call, bucket: BucketRecord, version: ObjectVersion, prefix: bytes = CUSTOMER, *, reads: bool = True
) -> ObjectVersion:
    """The version, ready to be read with the key that the request brings or its tenant has.

    `prefix`: of the headers that bring it. `reads`: whether more than the version's headers is wanted.
    """
    customer, seal = customer_key(call.request.headers, prefix), version.seal
    if customer is not None and not is_customers(seal):
        raise S3Error("InvalidRequest", "The encryption parameters are not applicable to this object.")
    if seal is None:
        return version
    if customer is not None:
        return call.objects.seals.unlock(version, customer)
    if is_customers(seal):
        raise sealed_object()
    return call.objects.seals.unlock(version, await _named_key(call, bucket, seal.holder_key)) if reads else version


async def resealed(call: Call, version: ObjectVersion, key: str) -> ObjectSeal | None:
    """The seal of an object of the bucket, made for another of its keys: it does not open elsewhere.

    Raises what reading the object would: it takes the key that it is encrypted with.
    """
    seal = (await unsealed(call, call.bucket, version)).seal
    if seal is None:
        return None
    holder = customer_key(call.request.headers) or await _named_key(call, call.bucket, seal.holder_key)
    made = call.objects.seals.make(holder, call.bucket, key, context=seal.context, like=seal)
    return replace(made, kind=seal.kind, holder_key=seal.holder_key, bucket_key=seal.bucket_key)


async def unsealed_upload(call: Call, upload: UploadRecord, *, needed: bool = True) -> ObjectSeal | None:
    """The opened seal of an upload, None where it has none. `needed`: else a client's missing key is no error yet."""
    customer, seal = customer_key(call.request.headers), upload.attributes.seal
    if seal is not None and not is_customers(seal):
        holder = await _named_key(call, call.bucket, seal.holder_key)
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


async def _default_of(call: Call) -> DefaultEncryption:
    bucket, kind = call.bucket, DocumentKind.ENCRYPTION
    text = await call.directory.document(bucket, kind)
    return PLAIN_DEFAULT if text is None else read_default_encryption(text)


async def _named_key(call: Call, bucket: BucketRecord, given: str) -> NamedKey:
    """A key of the bucket's tenant. Raises `NamedKeyMissing`, `NamedKeyDisabled`, and refuses who does not sign."""
    if call.context.principal is None:
        raise invalid_argument(
            "Authorization",
            "null",
            "Requests specifying Server Side Encryption with AWS KMS managed keys require AWS Signature Version 4.",
        )
    reference = key_reference(given, bucket)
    key = None if not reference else await call.directory.encryption_key(bucket.tenant_id, reference)
    if key is None and reference == DEFAULT_KEY:
        key = await call.directory.ensure_encryption_key(bucket.tenant_id, DEFAULT_KEY, actor=call.actor)
    if key is None:
        raise NamedKeyMissing(given)
    if not key.enabled:
        raise NamedKeyDisabled(given)
    return key
