"""Handles a bucket's event notification configuration. `dataplane/notifications/job.py` sends the events."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from dataplane.contracts.buckets import DocumentKind
from dataplane.notifications.document import read_subscriptions, write_subscriptions
from dataplane.notifications.messages import EVENT_NAMES, build_test_event
from dataplane.notifications.minio_messages import MINIO_EVENT_NAMES
from dataplane.notifications.subscriptions import (
    NotificationDestination,
    Subscription,
    carry_over_formats,
    carry_over_start_times,
    require_sent_event,
)
from s3gateway.http.errors import S3Error, not_implemented
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.bucket_lifecycle import new_rule_id
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.notifications import notifications_document, parse_notifications

_SKIP_VALIDATION: Final = b"x-amz-skip-destination-validation"


async def get_bucket_notification_configuration(call: SettingsCall) -> Response:
    """Return the bucket's notification configuration, or an empty document if it has none."""
    return xml_response(notifications_document(await _subscriptions(call)))


async def put_bucket_notification_configuration(call: SettingsCall) -> Response:
    """Replace the bucket's notification configuration and send a test event to each destination in S3's format."""
    document = await call.xml_body()
    now = datetime.now(UTC) if call.services.webhooks is None else await call.services.webhooks.now()
    requested = parse_notifications(document, new_rule_id, now)
    if not requested:
        await flush_notifications(call)
        await call.store_document(DocumentKind.NOTIFICATION, None)
        return Response(200)
    if call.services.webhooks is None:
        raise not_implemented("Event notifications")
    webhooks = await call.services.webhooks.ids(call.bucket)
    found = {each.destination: each.destination.among(webhooks, call.bucket) for each in requested}
    if (call.request.header(_SKIP_VALIDATION) or "").lower() != "true":
        _require_destinations(call, [destination for destination, webhook_id in found.items() if webhook_id is None])
    await flush_notifications(call)
    former = await _subscriptions(call)
    subscriptions = carry_over_formats(former, carry_over_start_times(former, requested))
    _require_sent_events(former, subscriptions)
    await call.store_document(DocumentKind.NOTIFICATION, write_subscriptions(subscriptions).encode())
    message = build_test_event(call.bucket.name, now, call.context.request_id, call.settings.host_id)
    tested = (found[each.destination] for each in subscriptions if not each.minio_format)
    webhook_ids = {webhook_id for webhook_id in tested if webhook_id is not None}
    await call.services.webhooks.send(webhook_ids, call.context.request_id, message)
    return Response(200)


async def flush_notifications(call: SettingsCall) -> None:
    """Wait for past events to be queued under the current configuration, before it is replaced or deleted."""
    if call.services.webhooks is not None and DocumentKind.NOTIFICATION in call.bucket.documents:
        for minio_format in {each.minio_format for each in await _subscriptions(call)}:
            await call.services.webhooks.settle(minio_format=minio_format)


async def _subscriptions(call: SettingsCall) -> Sequence[Subscription]:
    text = await call.directory.read_document(call.bucket, DocumentKind.NOTIFICATION)
    return () if text is None else read_subscriptions(text)


def _require_sent_events(former: Sequence[Subscription], fresh: Sequence[Subscription]) -> None:
    """Raise InvalidArgument for a new rule that would stay silent.

    Stored rules pass, because clients send the whole configuration to change one rule.
    """
    stored = {(each.destination, frozenset(each.events)) for each in former}
    for each in fresh:
        if (each.destination, frozenset(each.events)) not in stored:
            minio_names = MINIO_EVENT_NAMES.values() if each.minio_format else ()
            require_sent_event(each.events, [*EVENT_NAMES.values(), *minio_names])


def _require_destinations(call: SettingsCall, missing: Sequence[NotificationDestination]) -> None:
    """Raise InvalidArgument for missing destinations.

    AWS lists them only in fields that clients do not display, so the message names them too.
    """
    if missing:
        reason = f"The tenant '{call.bucket.tenant_name}' has no webhook of this name that is switched on."
        fields = {}
        for number, destination in enumerate(missing, 1):
            fields[f"ArgumentName{number}"] = destination.arn
            fields[f"ArgumentValue{number}"] = reason
        named = ", ".join(destination.arn for destination in missing)
        raise S3Error(
            "InvalidArgument",
            f"Unable to validate the following destination configurations: {named}. {reason} "
            "Names are case-sensitive, and `mc admin info --json` lists the ARNs in the form arn:minio:sqs::NAME:KIND.",
            fields=fields,
        )
