"""Responds to a listing of versions that has `x-anvil-lifecycle=true` with the rules that can remove them.

Access to objects does not include GetBucketLifecycleConfiguration, but reading the past is safe only if these rules are
known. The request is authorized as a recursive listing, and the response omits whatever else the rules say.
"""

from __future__ import annotations

from typing import Final

from dataplane.access.actions import BUCKET_READ
from dataplane.contracts.buckets import DocumentKind
from dataplane.lifecycle.document import read_configuration
from dataplane.lifecycle.rules import LifecycleConfig, LifecycleRule, RuleFilter
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.shapes.rules.lifecycle_document import lifecycle_document

LIFECYCLE_PARAMETER: Final = "x-anvil-lifecycle"


async def listed_lifecycle(call: Call) -> Response:
    if call.authorization.denies(ResourceAccess(BUCKET_READ, ("s3:GetLifecycleConfiguration",), call.bucket)):
        raise S3Error("AccessDenied")
    # A policy can limit a listing to one level, whereas rules name folders at any depth.
    if delimiter := call.request.query.get("delimiter"):
        raise invalid_argument("delimiter", delimiter, f"This parameter cannot be combined with {LIFECYCLE_PARAMETER}.")
    listed = call.request.query.get("prefix")
    text = await call.directory.read_document(call.bucket, DocumentKind.LIFECYCLE)
    rules = tuple(
        LifecycleRule(
            "",
            enabled=True,
            filter=RuleFilter(prefix),
            expiration=rule.expiration,
            noncurrent_expiration=rule.noncurrent_expiration,
            delete_marker_days=rule.delete_marker_days,
        )
        for rule in (() if text is None else read_configuration(text).rules)
        if rule.enabled and (listed.startswith(prefix := rule.filter.prefix or "") or prefix.startswith(listed))
    )
    day = str(call.services.settings.lifecycle_day_seconds).encode()
    return xml_response(lifecycle_document(LifecycleConfig(rules)), headers=[(b"x-anvil-day-seconds", day)])
