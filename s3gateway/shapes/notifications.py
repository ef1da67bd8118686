"""Parses and serializes `NotificationConfiguration`.

See https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketNotificationConfiguration.html.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import Final

from dataplane.notifications.brokers.address import (
    BROKER_KINDS,
    HTTP_KIND,
)
from dataplane.notifications.subscriptions import (
    MINIO_EVENTS,
    SUPPORTED_EVENTS,
    NotificationDestination,
    Subscription,
    find_overlap,
)
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.shapes.rules.key_filter import write_key_filter
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

MAX_CONFIGURATIONS: Final = 100
"""AWS's limit on the number of notification configurations per bucket."""
_MAX_ID_CHARACTERS: Final = 255
_MAX_FILTER_BYTES: Final = 1024

_FORMS: Final = {
    "TopicConfiguration": ("Topic", "sns"),
    "QueueConfiguration": ("Queue", "sqs"),
    "CloudFunctionConfiguration": ("CloudFunction", "lambda"),
}
"""Maps each configuration element to its destination element and the service expected in the ARN."""
_FORM_OF: Final = {service: (form, element) for form, (element, service) in _FORMS.items()}

_NAME: Final = r"[A-Za-z0-9._-]{1,255}"
_REGION: Final = r"[a-z0-9-]{0,255}"
_ARN: Final = re.compile(
    rf"arn:aws:(?P<service>sns|sqs|lambda):{_REGION}:{_NAME}:(?P<function>function:)?{_NAME}", re.ASCII
)
_MINIO_ARN: Final = re.compile(rf"arn:minio:sqs:{_REGION}:{_NAME}:({'|'.join((HTTP_KIND, *BROKER_KINDS))})", re.ASCII)


def parse_notifications(root: Element, new_id: Callable[[], str], since: datetime) -> tuple[Subscription, ...]:
    """Parse a configuration into subscriptions that take effect at `since`.

    Raises MalformedXML, InvalidArgument or TooManyConfigurations.
    """
    root.require_name("NotificationConfiguration")
    if len(root.children) > MAX_CONFIGURATIONS:
        raise S3Error("TooManyConfigurations")
    found = tuple(_subscription(element, new_id, since) for element in root.children)
    ids = [each.id for each in found]
    if duplicate := next((each for each in ids if ids.count(each) > 1), None):
        raise invalid_argument("Id", duplicate, "Two configurations have the same Id.")
    _reject_duplicates(each for each in found if each.minio_format)
    if pair := find_overlap([each for each in found if not each.minio_format]):
        one, other = pair
        raise invalid_argument(
            "Id",
            f"{one.id}, {other.id}",
            "Configurations overlap. Configurations on the same bucket cannot share a common event type.",
        )
    return found


def notifications_document(subscriptions: Iterable[Subscription]) -> bytes:
    xml = XmlWriter("NotificationConfiguration")
    for each in subscriptions:
        form, destination = _FORM_OF[each.destination.service]
        xml.open(form)
        xml.text("Id", each.id)
        xml.text(destination, each.destination.arn)
        for event in each.events:
            xml.text("Event", event)
        write_key_filter(xml, prefix=each.prefix, suffix=each.suffix)
        xml.close(form)
    return xml.document()


def _reject_duplicates(subscriptions: Iterable[Subscription]) -> None:
    """Reject identical rules. As in MinIO, rules that merely overlap are allowed."""
    seen = set()
    for each in subscriptions:
        rule = (each.destination, frozenset(each.events), each.prefix or "", each.suffix or "")
        if rule in seen:
            # `mc event add --ignore-existing` recognizes the error by this text.
            raise invalid_argument(
                "Queue",
                each.destination.arn,
                "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, or "
                "overlapping combinations of prefixes and suffixes for the same event types.",
            )
        seen.add(rule)


def _subscription(element: Element, new_id: Callable[[], str], since: datetime) -> Subscription:
    if element.name == "EventBridgeConfiguration":
        raise not_implemented("Notifying EventBridge (EventBridgeConfiguration)")
    if element.name not in _FORMS:
        raise element.malformed(f"is none of {', '.join(_FORMS)}")
    subscription_id = element.text_of("Id") or new_id()
    if len(subscription_id) > _MAX_ID_CHARACTERS:
        raise invalid_argument("Id", subscription_id, f"An Id has at most {_MAX_ID_CHARACTERS} characters.")
    rules = dict(_filter_rules(element))
    destination = _destination(element)
    return Subscription(
        id=subscription_id,
        destination=destination,
        events=_events(element, MINIO_EVENTS if destination.is_minio else SUPPORTED_EVENTS),
        minio_format=destination.is_minio,
        since=since,
        prefix=rules.get("prefix"),
        suffix=rules.get("suffix"),
    )


def _destination(element: Element) -> NotificationDestination:
    name, service = _FORMS[element.name]
    arn = element.text_of(name)
    if not arn:
        raise element.malformed(f"needs an ARN in <{name}>")
    if _MINIO_ARN.fullmatch(arn):  # The console submits every new rule as a topic.
        return NotificationDestination(arn)
    if arn.startswith("arn:minio:"):
        kinds = ", ".join((HTTP_KIND, *BROKER_KINDS))
        raise invalid_argument(name, arn, f"The ARN must be arn:minio:sqs::NAME:KIND, where KIND is one of {kinds}.")
    match = _ARN.fullmatch(arn)
    if match is None or match["service"] != service or (match["function"] and service != "lambda"):
        raise invalid_argument(
            name, arn, f"The ARN is not well formed: arn:aws:{service}:<region>:<tenant>:<webhook> is meant."
        )
    return NotificationDestination(arn)


def _events(element: Element, supported: frozenset[str]) -> tuple[str, ...]:
    events = tuple(dict.fromkeys(event.text.strip() for event in element.all("Event")))
    if not events:
        raise element.malformed("needs at least one <Event>")
    if unknown := next((event for event in events if event not in supported), None):
        raise invalid_argument("Event", unknown, f"The event '{unknown}' is not supported for notifications.")
    return events


def _filter_rules(element: Element) -> Iterator[tuple[str, str]]:
    given = element.child("Filter")
    key = None if given is None else given.child("S3Key")
    seen = set()
    for rule in () if key is None else key.all("FilterRule"):
        name, value = (rule.text_of("Name") or ""), rule.raw_text_of("Value", "") or ""
        kind = name.lower()
        if kind not in ("prefix", "suffix"):
            raise invalid_argument("FilterRule.Name", name, "filter rule name must be either prefix or suffix")
        if kind in seen:
            raise invalid_argument("FilterRule.Name", name, f"Cannot specify more than one {kind} rule in a filter.")
        if len(value.encode()) > _MAX_FILTER_BYTES:
            raise invalid_argument("FilterRule.Value", value, f"A filter has at most {_MAX_FILTER_BYTES} bytes.")
        seen.add(kind)
        yield kind, value
