"""Provides a request's values for the policy condition keys listed in `dataplane.access.policy.catalog`."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, NamedTuple

from dataplane.access.policy.catalog import (
    EVALUATED_KEYS,
    EXISTING_TAG,
    PREFIX,
    PRINCIPAL_TAG,
    REQUEST_TAG,
    REQUEST_TAG_KEYS,
)
from dataplane.access.policy.patterns import Synonyms, UnresolvedCondition
from dataplane.access.policy.principals import principal_arn, user_id
from dataplane.contracts.buckets import BucketRecord, Retention
from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.principals import Principal
from s3gateway.auth.authenticate import IN_HEADER
from s3gateway.auth.payload import PayloadKind
from s3gateway.http.client_address import ClientOrigin, origin_of
from s3gateway.http.preconditions import IF_MATCH, IF_NONE_MATCH, parse_etags
from s3gateway.http.request import S3Request
from s3gateway.routing.addressing import parse_copy_source
from s3gateway.settings import GatewaySettings
from s3gateway.shapes.object_lock import parse_hold_header, parse_retention_headers
from s3gateway.shapes.tagging import parse_tag_header

ConditionValue = tuple[str, ...] | UnresolvedCondition | None

_EVALUATED: Final = frozenset(key.lower() for key in EVALUATED_KEYS)
_QUERY_KEYS: Final = frozenset(("s3:delimiter", "s3:max-keys", "s3:prefix"))
_COPY_SOURCE: Final = "s3:x-amz-copy-source"
_PER_REQUEST_KEYS: Final = frozenset((_COPY_SOURCE, "s3:x-amz-metadata-directive"))
"""The header keys that are evaluated for each part of a multipart upload. The others apply when it is created."""
_SIGNATURE_KEYS: Final = frozenset(("s3:authtype", "s3:signatureage", "s3:signatureversion", "s3:x-amz-content-sha256"))
_CLIENT_KEYS: Final = frozenset(("aws:currenttime", "aws:epochtime", "aws:referer", "aws:sourceip", "aws:useragent"))
_LOCK_PREFIX: Final = "s3:object-lock-"

_COPIES: Final = frozenset(("CopyObject", "UploadPartCopy"))
_CONTINUES_UPLOAD: Final = frozenset(("UploadPart", "UploadPartCopy", "CompleteMultipartUpload"))
_PREPARES_OBJECT: Final = frozenset(("CreateMultipartUpload", "UploadPart", "UploadPartCopy"))
"""The operations that do not write an object yet. Preconditions are checked when the upload is completed."""
_HONORS_PRECONDITIONS: Final = frozenset(
    ("PutObject", "PostObject", "CopyObject", "CompleteMultipartUpload", "RenameObject")
)
_LOCK_IN_HEADERS: Final = frozenset(("PutObject", "PostObject", "CopyObject", "CreateMultipartUpload"))
_LOCK_IN_BODY: Final = frozenset(("PutObjectRetention", "PutObjectLegalHold"))
_DAY_SECONDS: Final = 86_400


class RequestedLock(NamedTuple):
    """The retention and legal hold that a request specifies."""

    retention: Retention | None = None
    legal_hold: bool | None = None


@dataclass(frozen=True, slots=True)
class ExtraValues:
    """Condition values that come from somewhere other than the request's URL and headers."""

    version_id: str | None = None
    """The object's version ID, if the query does not name it."""
    prefix: str | None = None
    existing_tags: Mapping[str, str] = field(default_factory=dict)
    request_tags: Mapping[str, str] | None = None
    """The tags in the request body, or None to use the x-amz-tagging header."""
    lock: RequestedLock | None = None
    """The lock in the body, once that has been read."""
    if_match: str | None = None
    """The ETag that the body names for one of the keys to delete."""
    delimiter: str | None = None


NO_EXTRA_VALUES: Final = ExtraValues()


@dataclass(frozen=True, slots=True)
class ConditionValues:
    """Resolves condition keys for one request. Implements `dataplane.access.policy.patterns.ConditionLookup`."""

    request: S3Request
    principal: Principal | None
    origin: ClientOrigin
    now_seconds: float
    known: ExtraValues = NO_EXTRA_VALUES
    settings: GatewaySettings | None = None
    operation: str = ""
    """The name of the S3 operation."""
    actions: Sequence[str] = ()
    """The policy actions that are being decided."""
    bucket: BucketRecord | None = None
    """The bucket being accessed. Without one, the resource belongs to the caller's tenant."""

    def __call__(self, key: str) -> ConditionValue:
        found = self._s3_value(key) if key.startswith(PREFIX) else self._request_value(key)
        return (found,) if isinstance(found, str) else found

    def _request_value(self, key: str) -> str | ConditionValue:
        request = self.request
        if key in _CLIENT_KEYS:
            request.depends_on_client = True
        match key:
            case "anvil:s3operation":
                return self.operation or None
            case "aws:currenttime":
                return _iso(self.now_seconds)
            case "aws:epochtime":
                return str(int(self.now_seconds))
            case "aws:referer":
                return request.header(b"referer")
            case "aws:useragent":
                return request.header(b"user-agent")
            case "aws:sourceip":
                return self.origin.address or UnresolvedCondition.UNKNOWN
            case "aws:securetransport":
                secure = self.origin.secure
                return UnresolvedCondition.UNKNOWN if secure is None else str(secure).lower()
            case "aws:requestedregion":
                return self._region()
            case "aws:resourceaccount":
                return self._caller_value("aws:principalaccount") if self.bucket is None else self.bucket.tenant_name
        return self._caller_value(key)

    def _region(self) -> str | Synonyms | UnresolvedCondition:
        if self.settings is None:
            return UnresolvedCondition.UNKNOWN if self.bucket is None else self.bucket.region
        region, former_names = self.settings.region, self.settings.former_regions
        if self.bucket is not None and self.bucket.region != region:
            return self.bucket.region
        return Synonyms((region, *former_names)) if former_names else region

    def _caller_value(self, key: str) -> str | ConditionValue:
        principal = self.principal
        match key:
            case "aws:principaltype":
                return _principal_type(principal)
            case "aws:userid":
                return "anonymous" if principal is None else user_id(principal)
            case "aws:username":
                return None if principal is None or principal.kind is not PrincipalKind.USER else principal.app_name
            case "aws:tokenissuetime":
                session = None if principal is None else principal.session
                return None if session is None else _iso(session.issued_epoch_seconds)
            case "aws:sourceidentity":
                session = None if principal is None else principal.session
                return None if session is None else session.source_identity or None
            case "aws:principalaccount":
                return None if principal is None else principal.tenant_name
            case "aws:principalisawsservice" | "aws:viaawsservice":
                return None if principal is None else "false"
            case "aws:multifactorauthpresent":  # As on AWS, only temporary credentials have this key.
                return None if principal is None or principal.session is None else "false"
            case "aws:principalarn":
                return None if principal is None else principal_arn(principal)
            case "sts:authentication":  # This Ceph key is true for temporary credentials.
                return str(principal is not None and principal.session is not None).lower()
        name, _, tag = key.partition("/")
        if name == PRINCIPAL_TAG and principal is not None:
            return principal.tags.get(tag)
        return None

    def _s3_value(self, key: str) -> str | ConditionValue:
        match key:
            case "s3:resourceaccount":
                return self._request_value("aws:resourceaccount")
            case "s3:tlsversion":
                if self.origin.secure is False:
                    return None
                return self.origin.tls_version or (
                    self.settings.proxy_tls_version
                    if self.origin.secure and self.settings
                    else UnresolvedCondition.UNKNOWN
                )
            case "s3:objectcreationoperation":
                return str(self.operation not in _PREPARES_OBJECT).lower()
            case "s3:if-match" | "s3:if-none-match":
                return self._precondition_value(IF_MATCH if key == "s3:if-match" else IF_NONE_MATCH)
        if key in _SIGNATURE_KEYS:
            return self._signature_value(key)
        if key.startswith(_LOCK_PREFIX):
            return self._lock_value(key.removeprefix(_LOCK_PREFIX))
        return self._object_value(key) if key.partition("/")[0] in _EVALUATED else None

    def _signature_value(self, key: str) -> str | ConditionValue:
        signature = self.request.signature
        if signature is None:  # The native API sends its token in a header, and signs nothing.
            return IN_HEADER if key == "s3:authtype" and self.principal is not None else None
        match key:
            case "s3:authtype":
                return signature.auth_type
            case "s3:signatureversion":
                return signature.version
            case "s3:signatureage":
                if signature.auth_type == IN_HEADER:
                    return None
                age = signature.age_seconds
                return UnresolvedCondition.UNKNOWN if age is None else str(max(0, round(age * 1000)))
        declared = signature.payload_hash.decode("latin-1") or self.request.header(b"x-amz-content-sha256")
        return declared or PayloadKind.UNSIGNED.value

    def _precondition_value(self, header: bytes) -> str | ConditionValue:
        """Return a precondition's ETag only if the operation enforces it.

        Otherwise, a client could satisfy a policy by sending a header that is ignored.
        """
        if self.operation in _PREPARES_OBJECT:
            return UnresolvedCondition.SETTLED
        if self.operation == "DeleteObjects":
            return self.known.if_match
        text = self.request.header(header)
        etags = parse_etags(text) if text else ()
        if len(etags) != 1:
            return None
        if self.operation == "DeleteObject":
            return etags[0]
        if self.operation not in _HONORS_PRECONDITIONS or "s3:PutObject" not in self.actions:
            return None
        # Unlike AWS we also serve `If-Match: *` and `If-None-Match: ETAG`, but both allow a blind overwrite.
        return etags[0] if (etags[0] == "*") == (header == IF_NONE_MATCH) else None

    def _lock_value(self, name: str) -> str | ConditionValue:
        lock, headers = self.known.lock, self.request.headers
        if lock is None:
            if self.operation in _CONTINUES_UPLOAD or self.operation in _LOCK_IN_BODY:
                return UnresolvedCondition.SETTLED
            if self.operation not in _LOCK_IN_HEADERS:
                return None
            lock = RequestedLock(parse_retention_headers(headers, None), parse_hold_header(headers))
        retention = lock.retention
        match name:
            case "legal-hold" if lock.legal_hold is not None:
                return "ON" if lock.legal_hold else "OFF"
            case "mode" if retention is not None:
                return str(retention.mode)
            case "retain-until-date" if retention is not None:
                return retention.until.isoformat()
            case "remaining-retention-days" if retention is not None:
                return str(math.ceil((retention.until.timestamp() - self.now_seconds) / _DAY_SECONDS))
        return None

    def _object_value(self, key: str) -> ConditionValue:
        name, _, tag = key.partition("/")
        if name == EXISTING_TAG:
            found = self.known.existing_tags.get(tag)
        elif name in _QUERY_KEYS:
            found = self.request.query.find(name.removeprefix(PREFIX))
            if name == "s3:prefix" and self.known.prefix is not None:
                found = self.known.prefix
            elif name == "s3:delimiter":
                found = self.known.delimiter or found
        elif name == "s3:versionid":
            found = self.known.version_id or self.request.query.find("versionId")
        elif self.operation in _CONTINUES_UPLOAD and name not in _PER_REQUEST_KEYS:
            return UnresolvedCondition.SETTLED
        elif name in (REQUEST_TAG, REQUEST_TAG_KEYS):
            tags = self._request_tags()
            if name == REQUEST_TAG_KEYS:
                return tuple(tags)
            found = tags.get(tag)
        elif name == _COPY_SOURCE and self.operation not in _COPIES:
            return None  # A form field can have this name without causing a copy.
        else:
            found = self.request.header(name.removeprefix(PREFIX).encode())
            if name == _COPY_SOURCE and found is not None:
                found = "/".join(parse_copy_source(found)[:2])
        return None if found is None else (found,)

    def _request_tags(self) -> Mapping[str, str]:
        if self.known.request_tags is not None:
            return self.known.request_tags
        header = self.request.headers.get(b"x-amz-tagging")
        return parse_tag_header(header, is_foreign=True) if header else {}  # The operation applies S3's rules.


def request_values(
    request: S3Request, principal: Principal | None, settings: GatewaySettings, now_seconds: float
) -> ConditionValues:
    """Return the condition values of a request that is not an S3 operation, such as a call to IAM or S3 Vectors."""
    origin = origin_of(request, settings.trusted_proxies)
    return ConditionValues(request, principal, origin, now_seconds, settings=settings)


def _principal_type(principal: Principal | None) -> str:
    match None if principal is None else principal.kind:
        case None:
            return "Anonymous"
        case PrincipalKind.ROLE:
            return "AssumedRole"
        case PrincipalKind.FEDERATED:
            return "FederatedUser"
        case _:
            return "User"


def _iso(epoch_seconds: float) -> str:
    return datetime.fromtimestamp(epoch_seconds, UTC).isoformat(timespec="seconds")
