"""Handles the operations that configure and flush a bucket's server access logging."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.log_lines import LogSource
from s3gateway.access_logs.delivery import LogTargetError
from s3gateway.access_logs.permission import SERVICE, may_receive_logs
from s3gateway.access_logs.recorder import rule_of
from s3gateway.authorization.policies import load_bucket_rules
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.settings_call import PendingLogs, SettingsCall
from s3gateway.routing.addressing import RESERVED_PREFIX
from s3gateway.settings import MAX_KEY_BYTES
from s3gateway.shapes.default_encryption import read_default_encryption
from s3gateway.shapes.logging import flushed_document, logging_document, parse_logging, require_no_target_grants
from s3gateway.shapes.rules.logging_rule import LoggingRule, has_valid_keys, read_rule, write_rule
from s3gateway.xml.reader import parse

_REQUESTER_PAYS: Final = "Requester"


async def get_bucket_logging(call: SettingsCall) -> Response:
    """Return the bucket's logging status, which is empty if logging is disabled."""
    text = await call.directory.read_document(call.bucket, DocumentKind.LOGGING)
    rule = None if text is None else read_rule(text)
    roll_seconds = 0 if call.services.access_logs is None else call.services.access_logs.roll_seconds
    return xml_response(logging_document(rule, roll_seconds))


async def put_bucket_logging(call: SettingsCall) -> Response:
    """Set or disable access logging, and deliver the pending lines according to the previous rule."""
    document = await call.xml_body()
    rule = parse_logging(document)
    target = None if rule is None else await _check_target(call, rule)
    if target is not None:
        require_no_target_grants(document, target.tenant_name)
    if target is not None and target.tenant_id != call.bucket.tenant_id:
        await call.store_document(DocumentKind.LOGGING_TARGET, target.name.encode(), str(target.id))
    before = await rule_of(call.directory, call.bucket)
    if rule == before:
        return Response(200)
    await call.store_document(DocumentKind.LOGGING, None if rule is None else write_rule(rule).encode())
    if before is None:
        return Response(200)
    key = await _try_flush(call, before, even_empty=rule is not None and before.extended)
    for target_id, _ in await call.directory.list_documents(call.bucket, DocumentKind.LOGGING_TARGET):
        if target is None or target_id != str(target.id):
            await call.store_document(DocumentKind.LOGGING_TARGET, None, target_id)
    return xml_response(flushed_document("PutBucketLoggingOutput", key)) if before.extended else Response(200)


async def post_bucket_logging(call: SettingsCall) -> Response:
    """Deliver the pending log lines immediately. PostBucketLogging is a Ceph extension."""
    rule = await rule_of(call.directory, call.bucket)
    if rule is None:
        raise S3Error("InvalidArgument", f"Logging is not enabled for the bucket '{call.bucket.name}'.")
    try:
        key = await _logs(call).flush(call.bucket, rule, even_empty=True)
    except LogTargetError as error:
        raise S3Error("AccessDenied", str(error)) from error
    return xml_response(flushed_document("PostBucketLoggingOutput", key))


async def deliver_before_deletion(call: Call) -> None:
    """Deliver a bucket's pending log lines before it is deleted with its rule. This must not block the deletion."""
    rule = None if call.services.access_logs is None else await rule_of(call.directory, call.bucket)
    if rule is not None and rule.target_bucket != call.bucket.name:  # Logs would make the bucket non-empty.
        await _try_flush(call, rule, even_empty=False)


async def discard_after_deletion(call: Call) -> None:
    """Discard the lines destined for a deleted bucket, so that a new bucket with its name does not receive them."""
    if call.services.access_logs is not None:
        await call.services.access_logs.forget(call.bucket.name)


async def _try_flush(call: SettingsCall, rule: LoggingRule, *, even_empty: bool) -> str | None:
    try:
        return await _logs(call).flush(call.bucket, rule, even_empty=even_empty)
    except LogTargetError:
        return None  # The lines are discarded, and the request still succeeds.


def _logs(call: SettingsCall) -> PendingLogs:
    if call.services.access_logs is None:
        raise not_implemented("Server access logging")
    return call.services.access_logs


async def _check_target(call: SettingsCall, rule: LoggingRule) -> BucketRecord:
    """Validate and return the rule's target bucket.

    Another tenant's bucket must already permit log delivery. As on AWS, the tenant's own bucket may get its policy
    later.
    """
    source, target = call.bucket, await call.directory.bucket(rule.target_bucket)
    if call.tenant_id != source.tenant_id:
        raise S3Error("AccessDenied", "Only the owner of a bucket can say where its logs go.")
    if target is None or target.region != source.region:
        raise S3Error("InvalidTargetBucketForLogging", fields={"TargetBucket": rule.target_bucket})
    if not has_valid_keys(rule.destination(source, datetime.now(UTC))):
        raise invalid_argument(
            "TargetPrefix",
            rule.prefix,
            f"The keys of log objects would have more than {MAX_KEY_BYTES} bytes, or begin with '{RESERVED_PREFIX}', "
            "which is reserved.",
        )
    encryption = await call.directory.document(target, DocumentKind.ENCRYPTION)
    if encryption is not None and read_default_encryption(encryption).algorithm != "AES256":
        raise _invalid_target(rule, "its default encryption is with a key of KMS, which the logging service cannot use")
    if await _requester_pays(call, target):
        raise _invalid_target(rule, "its requesters pay")
    if target.tenant_id != source.tenant_id:
        await _require_permission(call, target, rule)
    return target


async def _require_permission(call: SettingsCall, target: BucketRecord, rule: LoggingRule) -> None:
    source, rules = call.bucket, await load_bucket_rules(call.directory, target)
    destination = rule.destination(source, datetime.now(UTC))
    if not may_receive_logs(rules, target.tenant_name, destination, LogSource(source.name, source.tenant_name)):
        raise S3Error(
            "AccessDenied",
            f"The policy of the bucket '{target.name}' does not allow {SERVICE} to do s3:PutObject below "
            f"'{destination.prefix}' for the bucket '{source.name}'.",
        )


async def _requester_pays(call: SettingsCall, target: BucketRecord) -> bool:
    text = await call.directory.document(target, DocumentKind.REQUEST_PAYMENT)
    return text is not None and parse(text.encode()).text_of("Payer") == _REQUESTER_PAYS


def _invalid_target(rule: LoggingRule, reason: str) -> S3Error:
    return S3Error("InvalidArgument", f"The bucket '{rule.target_bucket}' cannot be the target of logs: {reason}.")
