"""Parses and verifies the Version 4 or Version 2 signature of an upload form, which covers only the policy."""

from __future__ import annotations

import base64
import hmac
from collections.abc import Mapping
from dataclasses import dataclass

from anvil.s3.signature import ALGORITHM
from s3gateway.auth.claims import amz_date_seconds, credential_scope
from s3gateway.auth.sigv4 import SignatureClaim, SignedHeaders
from s3gateway.http.errors import S3Error, invalid_argument

_VERSION_4 = {
    "x-amz-algorithm": "X-Amz-Algorithm",
    "x-amz-credential": "X-Amz-Credential",
    "x-amz-date": "X-Amz-Date",
    "x-amz-signature": "X-Amz-Signature",
}
_VERSION_2 = {"awsaccesskeyid": "AWSAccessKeyId", "signature": "Signature"}
AUTHENTICATION_FIELDS = frozenset(("policy", "x-amz-security-token", *_VERSION_4, *_VERSION_2))
_NO_HEADERS = SignedHeaders(b"", (), frozenset())


@dataclass(frozen=True, slots=True)
class FormClaimV2:
    """The unverified Signature Version 2 fields of an upload form."""

    access_key: str
    signature: str


def parse_form_claim(fields: Mapping[str, str]) -> SignatureClaim | FormClaimV2 | None:
    """Parse a form's signature fields, or return None if it has none.

    Raises InvalidArgument, naming the field that is missing or invalid.
    """
    version_4 = any(name in fields for name in _VERSION_4)
    if not version_4 and "policy" not in fields and not any(name in fields for name in _VERSION_2):
        return None
    for name, spelling in {"policy": "policy", **(_VERSION_4 if version_4 else _VERSION_2)}.items():
        if not fields.get(name):
            raise missing_field(spelling)
    if not version_4:
        return FormClaimV2(fields["awsaccesskeyid"], fields["signature"])
    algorithm, credential, amz_date = (fields[name] for name in ("x-amz-algorithm", "x-amz-credential", "x-amz-date"))
    if algorithm != ALGORITHM:
        raise invalid_argument("X-Amz-Algorithm", algorithm, f'X-Amz-Algorithm only supports "{ALGORITHM}"')
    scope = credential_scope[credential.encode()]
    if scope is None:
        raise invalid_argument(
            "X-Amz-Credential", credential, 'expecting "<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request".'
        )
    signed_at = amz_date_seconds[amz_date]
    if signed_at is None:
        raise invalid_argument(
            "X-Amz-Date", amz_date, "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\""
        )
    return SignatureClaim(
        scope=scope,
        signed_headers=_NO_HEADERS,
        signature=fields["x-amz-signature"],
        amz_date=amz_date,
        signed_at=signed_at,
        payload_hash=b"",
        query=b"",
    )


def verify_form(claim: SignatureClaim | FormClaimV2, policy: str, key: bytes) -> None:
    """Verify the signature of a form's policy, or raise SignatureDoesNotMatch.

    `key` is the daily signing key for Version 4 and the secret key for Version 2.
    """
    if isinstance(claim, SignatureClaim):
        access_key, expected = claim.scope.access_key, hmac.digest(key, policy.encode(), "sha256").hex()
    else:
        access_key, expected = claim.access_key, base64.b64encode(hmac.digest(key, policy.encode(), "sha1")).decode()
    if not hmac.compare_digest(expected.encode(), claim.signature.encode()):
        raise S3Error(
            "SignatureDoesNotMatch",
            fields={"AWSAccessKeyId": access_key, "StringToSign": policy, "SignatureProvided": claim.signature},
        )


def missing_field(name: str) -> S3Error:
    return invalid_argument(
        name,
        "",
        f"Bucket POST must contain a field named '{name}'.  If it is specified, please check the order of the fields.",
    )
