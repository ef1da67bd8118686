"""Handles the lifecycle configuration of a bucket and builds the expiration headers of objects and uploads.

`dataplane/jobs/cleanup/lifecycle/` applies the rules.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final
from uuid import uuid4

from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.objects import ObjectAttributes, UploadRecord
from dataplane.errors import DomainError
from dataplane.lifecycle.document import UnreadableRulesError, read_configuration, write_configuration
from dataplane.lifecycle.rules import LifecycleConfig, LifecycleRule, expiry, initial_class, upload_expiry
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import http_date, safe_header_value
from s3gateway.http.response import Headers, Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.rules.lifecycle import parse_lifecycle
from s3gateway.shapes.rules.lifecycle_document import lifecycle_document

_MIN_SIZE_HEADER: Final = b"x-amz-transition-default-minimum-object-size"


async def put_bucket_lifecycle_configuration(call: SettingsCall) -> Response:
    """Replace all lifecycle rules of the bucket."""
    root, tiers = await call.xml_body(), await call.objects.tier_names()
    configuration = parse_lifecycle(root, call.request.header(_MIN_SIZE_HEADER), new_rule_id, tiers)
    await call.store_document(DocumentKind.LIFECYCLE, write_configuration(configuration).encode())
    return Response(200, _min_size_headers(configuration))


async def get_bucket_lifecycle_configuration(call: SettingsCall) -> Response:
    """Return the bucket's lifecycle rules, or 404 if it has none."""
    text = await call.directory.read_document(call.bucket, DocumentKind.LIFECYCLE)
    if text is None:
        raise S3Error("NoSuchLifecycleConfiguration", fields={"BucketName": call.bucket.name})
    configuration = read_configuration(text)
    return xml_response(lifecycle_document(configuration), headers=_min_size_headers(configuration))


async def delete_bucket_lifecycle(call: SettingsCall) -> Response:
    """Delete the bucket's lifecycle rules. Responds with 204 even if there were none."""
    await call.store_document(DocumentKind.LIFECYCLE, None)
    return Response(204)


async def expiration_headers(
    call: Call, key: str, size: int, tags: Mapping[str, str], last_modified: datetime
) -> Headers:
    """Return x-amz-expiration if a rule will expire this current version. Call only for buckets that have rules."""
    found = expiry(await _rules(call), key, size, tags, last_modified)
    if found is None:
        return []
    moment, rule_id = found
    return [(b"x-amz-expiration", b'expiry-date="%b", rule-id="%b"' % (http_date(moment), safe_header_value(rule_id)))]


async def abort_headers(call: Call, upload: UploadRecord) -> Headers:
    """Return the x-amz-abort-* headers if a rule will abort the upload. Call only for buckets that have rules."""
    found = upload_expiry(await _rules(call), upload.key, upload.initiated_at)
    if found is None:
        return []
    return [(b"x-amz-abort-date", http_date(found[0])), (b"x-amz-abort-rule-id", safe_header_value(found[1]))]


async def with_initial_class(call: Call, attributes: ObjectAttributes, size: int | None) -> ObjectAttributes:
    """Apply a transition that is due as soon as the object exists. Call only for buckets that have rules."""
    tier = initial_class(await _rules(call), call.key, size, attributes.tags)
    return attributes if tier is None else replace(attributes, storage_class=tier)


async def _rules(call: Call) -> Sequence[LifecycleRule]:
    bucket, kind = call.bucket, DocumentKind.LIFECYCLE
    try:
        text = await call.directory.document(bucket, kind)
        return () if text is None else read_configuration(text).rules
    except DomainError, UnreadableRulesError:
        # The operation has already succeeded, so omit the informational header instead of failing.
        return ()


def _min_size_headers(configuration: LifecycleConfig) -> Headers:
    return [(_MIN_SIZE_HEADER, configuration.transition_minimum.encode())]


def new_rule_id() -> str:
    """Generate a rule ID in S3's format, a base64-encoded UUID."""
    return base64.b64encode(str(uuid4()).encode()).decode()
