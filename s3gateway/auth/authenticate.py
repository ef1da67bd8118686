"""Determines a request's principal, if any, and how its body is to be verified.

The checks run in the same order as on AWS: syntax, credential scope, access key, time and signature.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from anvil.s3.signature import ALGORITHM, SERVICE, TERMINATOR, signing_key
from dataplane.contracts.principals import Credential, Principal
from dataplane.errors import InvalidToken
from dataplane.ports import Directory
from s3gateway.auth.chunk_signature import ChunkSigner
from s3gateway.auth.form import FormClaimV2, parse_form_claim, verify_form
from s3gateway.auth.header import malformed_header_error, parse_authorization
from s3gateway.auth.header_v2 import SCHEME as SCHEME_V2
from s3gateway.auth.header_v2 import parse_header_v2
from s3gateway.auth.payload import EMPTY, EMPTY_SHA256, UNSIGNED, UNSIGNED_TRAILER, PayloadAuthentication, PayloadKind
from s3gateway.auth.presigned import hoisted_headers, is_presigned, parse_presigned, query_parameters_error
from s3gateway.auth.presigned_v2 import hoisted_headers_v2, is_presigned_v2, parse_presigned_v2, verify_v2
from s3gateway.auth.sigv4 import SignatureClaim, verify
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.memo import MEMO_LIMIT
from s3gateway.http.request import S3Request, SignatureInfo
from s3gateway.settings import GatewaySettings

FALLBACK_REGION = "us-east-1"
"""The region that SDKs sign for when none is configured. Every region accepts it."""

_MAX_REGION_LENGTH = 255
"""The limit on the name of an unknown region, which bounds the memory of the signing key cache."""

DEFAULT_CALL_EXPIRES = "900"
"""STS's default lifetime in seconds for presigned calls without `X-Amz-Expires`, such as those from the Go SDK."""

IN_HEADER, IN_QUERY, IN_FORM = "REST-HEADER", "REST-QUERY-STRING", "POST"
"""The values of the condition key `s3:authType`."""
_VERSION_2 = "AWS"

_SHA256_HEX = re.compile(rb"[0-9a-fA-F]{64}")
_PAYLOAD_KINDS = {kind.value.encode(): kind for kind in PayloadKind if kind is not PayloadKind.SIGNED}
_DATE = re.compile(r"[0-9]{8}", re.ASCII)


async def find_credential(directory: Directory, access_key: str, token: str, now_seconds: float) -> Credential:
    """Return the current credential for an access key.

    `token` is the session token, or "" for a long-term credential. Raises `S3Error` if the credential is unknown,
    invalid or expired.
    """
    try:
        credential = await (directory.session(access_key, token) if token else directory.credential(access_key))
    except InvalidToken:
        raise S3Error("InvalidToken", fields={"Token-0": token}) from None
    if credential is None:
        raise S3Error("InvalidAccessKeyId", fields={"AWSAccessKeyId": access_key})
    session = credential.principal.session
    if session is not None and now_seconds >= session.expires_epoch_seconds:
        raise S3Error("ExpiredToken", fields={"Token-0": token})
    return credential


class Authenticator:
    """Verifies requests against the directory's credentials. Each worker has one, with a bounded signing key cache."""

    def __init__(self, directory: Directory, settings: GatewaySettings) -> None:
        self._directory = directory
        self._settings = settings
        self._regions = frozenset({settings.region, *settings.former_regions, FALLBACK_REGION, ""})
        self._keys: dict[tuple[str, str, str, str], tuple[str, bytes]] = {}

    async def authenticate(
        self, request: S3Request, now_seconds: float, virtual_bucket: str = ""
    ) -> tuple[Principal | None, PayloadAuthentication]:
        """Return the request's principal (None if anonymous) and how to verify its body.

        `now_seconds` is Unix time. `virtual_bucket` is the bucket named by the Host header, or "". Raises `S3Error` if
        authentication fails.
        """
        authorization = request.headers.get(b"authorization")
        presigned = bool(request.raw_query) and is_presigned(request)
        if presigned or (request.raw_query and is_presigned_v2(request)):
            if authorization is not None:
                raise invalid_argument(
                    "Authorization",
                    authorization.decode("latin-1"),
                    "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, Signature query string "
                    "parameter or the Authorization header should be specified",
                )
            if not presigned:
                return await self._authenticate_v2(request, now_seconds, virtual_bucket)
            claim = parse_presigned(request, self._settings.presign_max_seconds)
        elif authorization is None:
            return None, _unsigned_payload(request)
        elif authorization.startswith(SCHEME_V2):
            return await self._authenticate_header_v2(request, authorization, now_seconds, virtual_bucket)
        else:
            claim = parse_authorization(request, authorization)

        self._check_scope(claim)
        access_key, token = claim.scope.access_key, request.security_token
        credential = None if token else self._directory.cached_credential(access_key)
        if credential is None:
            credential = await find_credential(self._directory, access_key, token, now_seconds)
        self._check_time(claim, now_seconds)
        key = self._signing_key(credential, claim)
        verify(request, claim, key)
        auth_type = IN_HEADER if claim.expires_seconds is None else IN_QUERY
        request.signature = SignatureInfo(auth_type, ALGORITHM, now_seconds - claim.signed_at, claim.payload_hash)
        if claim.expires_seconds is not None:
            request.headers = hoisted_headers(request, claim.signed_headers.known)
        return credential.principal, _payload(claim, key)

    async def authenticate_call(
        self, request: S3Request, now_seconds: float, service: str, payload_hash: bytes
    ) -> Principal | None:
        """Return the principal of a call to a `service` other than S3, or None if it is unsigned.

        `payload_hash` is the hash of the body, which the caller has already read.
        """
        credential = await self.call_credential(request, now_seconds, service, payload_hash)
        return None if credential is None else credential.principal

    async def call_credential(
        self, request: S3Request, now_seconds: float, service: str, payload_hash: bytes
    ) -> Credential | None:
        """Verify a call like `authenticate_call`, and return the credential that signed it."""
        if not _is_signed(request):
            return None
        claim, credential = await self._call_claim(request, now_seconds, service, payload_hash)
        verify(request, claim, self._signing_key(credential, claim))
        return credential

    async def claimed_caller(self, request: S3Request, now_seconds: float, service: str) -> Principal | None:
        """Return the principal that a call names, after all checks that need no body. This proves no identity."""
        if not _is_signed(request):
            return None
        headers = request.headers
        try:
            return (await self._call_claim(request, now_seconds, service, EMPTY_SHA256.encode()))[1].principal
        finally:
            request.headers = headers

    async def _call_claim(
        self, request: S3Request, now_seconds: float, service: str, payload_hash: bytes
    ) -> tuple[SignatureClaim, Credential]:
        authorization = request.headers.get(b"authorization")
        request.headers = {**request.headers, b"x-amz-content-sha256": payload_hash}
        if authorization is None:
            claim = parse_presigned(request, self._settings.presign_max_seconds, DEFAULT_CALL_EXPIRES)
            # Always use the body's hash, so that an unsigned body cannot override the URL's parameters.
            claim = replace(claim, payload_hash=payload_hash)
        else:
            claim = parse_authorization(request, authorization)
        self._check_scope(claim, service)
        credential = await find_credential(self._directory, claim.scope.access_key, request.security_token, now_seconds)
        self._check_time(claim, now_seconds)
        return claim, credential

    async def _authenticate_v2(
        self, request: S3Request, now_seconds: float, virtual_bucket: str
    ) -> tuple[Principal, PayloadAuthentication]:
        """Authenticate a Signature Version 2 presigned URL. Only digests declared in the headers protect its body."""
        claim = parse_presigned_v2(request)
        credential = await find_credential(self._directory, claim.access_key, request.security_token, now_seconds)
        if now_seconds > claim.moment:
            raise S3Error(
                "AccessDenied",
                "Request has expired",
                fields={"Expires": _iso(claim.moment), "ServerTime": _iso(now_seconds)},
            )
        verify_v2(request, claim, credential.secret_key, virtual_bucket)
        request.signature = SignatureInfo(IN_QUERY, _VERSION_2)
        request.headers = hoisted_headers_v2(request)
        return credential.principal, _unsigned_payload(request)

    async def _authenticate_header_v2(
        self, request: S3Request, authorization: bytes, now_seconds: float, virtual_bucket: str
    ) -> tuple[Principal, PayloadAuthentication]:
        claim = parse_header_v2(request, authorization)
        credential = await find_credential(self._directory, claim.access_key, request.security_token, now_seconds)
        self._check_skew(claim.moment, _iso(claim.moment), now_seconds)
        verify_v2(request, claim, credential.secret_key, virtual_bucket)
        request.signature = SignatureInfo(IN_HEADER, _VERSION_2)
        return credential.principal, _unsigned_payload(request)

    async def authenticate_form(self, fields: Mapping[str, str], now_seconds: float) -> Principal | None:
        """Return the principal that signed an upload form's policy, or None if the form is unsigned.

        `fields` is keyed by lowercase name. The policy's expiration and conditions are checked separately.
        """
        claim = parse_form_claim(fields)
        if claim is None:
            return None
        token = fields.get("x-amz-security-token", "")
        if isinstance(claim, FormClaimV2):
            credential = await find_credential(self._directory, claim.access_key, token, now_seconds)
            key = credential.secret_key.encode()
        else:
            self._check_scope(claim)
            credential = await find_credential(self._directory, claim.scope.access_key, token, now_seconds)
            key = self._signing_key(credential, claim)
        verify_form(claim, fields["policy"], key)
        return credential.principal

    def _signing_key(self, credential: Credential, claim: SignatureClaim) -> bytes:
        """Return the daily signing key. It is cached with its secret, so rotating the secret invalidates it."""
        scope = claim.scope
        name = (scope.access_key, scope.date, scope.region, scope.service)
        cached = self._keys.get(name)
        if cached is not None and cached[0] == credential.secret_key:
            return cached[1]
        key = signing_key(credential.secret_key, scope.date, scope.region, scope.service)
        if len(self._keys) >= MEMO_LIMIT:
            self._keys.clear()
        self._keys[name] = (credential.secret_key, key)
        return key

    def _check_scope(self, claim: SignatureClaim, service: str = SERVICE) -> None:
        scope = claim.scope
        # A request for another region's bucket is signed for that region, and must be redirected or forwarded.
        known = (
            scope.region in self._regions
            or scope.region in self._settings.region_endpoints
            or (self._settings.accepts_any_region and len(scope.region) <= _MAX_REGION_LENGTH)
        )
        if (
            known
            and scope.service == service
            and scope.terminator == TERMINATOR
            and claim.amz_date.startswith(scope.date)
            and len(scope.date) == 8
        ):
            return
        if _DATE.fullmatch(scope.date) is None:
            raise _scope_error(
                claim,
                f'incorrect date format "{scope.date}". This date in the credential must be in the format "yyyyMMdd".',
            )
        if not known:
            expected = self._settings.region
            error = _scope_error(
                claim, f"the region '{scope.region}' is wrong; expecting '{expected}'", Region=expected
            )
            # A HEAD response has no body, so SDKs read the region from this header and sign again.
            error.headers = ((b"x-amz-bucket-region", expected.encode()),)
            raise error
        if scope.service != service:
            raise _scope_error(claim, f'incorrect service "{scope.service}". This endpoint belongs to "{service}".')
        if scope.terminator != TERMINATOR:
            raise _scope_error(claim, f'incorrect terminal "{scope.terminator}". This endpoint uses "{TERMINATOR}".')
        raise _scope_error(
            claim,
            f'Invalid credential date "{scope.date}". This date is not the same as X-Amz-Date: "{claim.amz_date[:8]}".',
        )

    def _check_skew(self, signed_at: float, as_sent: str, now_seconds: float) -> None:
        skew = self._settings.clock_skew_seconds
        if abs(now_seconds - signed_at) > skew:
            raise S3Error(
                "RequestTimeTooSkewed",
                fields={
                    "RequestTime": as_sent,
                    "ServerTime": _iso(now_seconds),
                    "MaxAllowedSkewMilliseconds": str(skew * 1000),
                },
            )

    def _check_time(self, claim: SignatureClaim, now_seconds: float) -> None:
        if claim.expires_seconds is None:
            self._check_skew(claim.signed_at, claim.amz_date, now_seconds)
            return
        if claim.signed_at - now_seconds > self._settings.clock_skew_seconds:
            raise S3Error("AccessDenied", "Request is not valid yet", fields={"ServerTime": _iso(now_seconds)})
        expires_at = claim.signed_at + claim.expires_seconds
        if now_seconds > expires_at:
            raise S3Error(
                "AccessDenied",
                "Request has expired",
                fields={
                    "X-Amz-Expires": str(claim.expires_seconds),
                    "Expires": _iso(expires_at),
                    "ServerTime": _iso(now_seconds),
                },
            )


def form_signature(fields: Mapping[str, str], now_seconds: float) -> SignatureInfo | None:
    """Describe the signature of a form that `authenticate_form` has accepted. It never covers the file."""
    claim, unsigned = parse_form_claim(fields), PayloadKind.UNSIGNED.value.encode()
    if isinstance(claim, SignatureClaim):
        return SignatureInfo(IN_FORM, ALGORITHM, now_seconds - claim.signed_at, unsigned)
    return None if claim is None else SignatureInfo(IN_FORM, _VERSION_2, None, unsigned)


def _is_signed(request: S3Request) -> bool:
    return b"authorization" in request.headers or is_presigned(request)


def _scope_error(claim: SignatureClaim, what: str, **fields: str) -> S3Error:
    if claim.expires_seconds is None:
        return malformed_header_error(what, **fields)
    return query_parameters_error(f"Error parsing the X-Amz-Credential parameter; {what}", **fields)


def _payload(claim: SignatureClaim, key: bytes) -> PayloadAuthentication:
    declared = claim.payload_hash
    kind = _PAYLOAD_KINDS.get(declared)
    if kind is None:
        return _plain_payload(declared)
    if kind is PayloadKind.UNSIGNED:
        return UNSIGNED
    if kind is PayloadKind.STREAMING_UNSIGNED_TRAILER:
        return UNSIGNED_TRAILER
    signer = ChunkSigner(key, claim.amz_date, claim.scope.text, claim.signature)
    return PayloadAuthentication(kind, signer=signer)


def _plain_payload(declared: bytes) -> PayloadAuthentication:
    if _SHA256_HEX.fullmatch(declared) is None:
        accepted = ", ".join(name.decode() for name in _PAYLOAD_KINDS)
        raise invalid_argument(
            "x-amz-content-sha256",
            declared.decode("latin-1"),
            f"x-amz-content-sha256 must be {accepted} or a valid sha256 value.",
        )
    text = declared.decode().lower()
    return EMPTY if text == EMPTY_SHA256 else PayloadAuthentication(PayloadKind.SIGNED, text)


def _unsigned_payload(request: S3Request) -> PayloadAuthentication:
    """Return how to verify an unsigned body. A declared hash must still match, and signed chunks are rejected."""
    declared = request.headers.get(b"x-amz-content-sha256", b"").strip()
    if not declared:
        return UNSIGNED
    kind = _PAYLOAD_KINDS.get(declared)
    if kind is None:
        return _plain_payload(declared)
    if kind is PayloadKind.UNSIGNED:
        return UNSIGNED
    if kind is PayloadKind.STREAMING_UNSIGNED_TRAILER:
        return UNSIGNED_TRAILER
    raise S3Error("AccessDenied", f"{kind.value} requires a signed request")


def _iso(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
