"""Parses `LifecycleConfiguration` into rules, with S3's validation and MinIO's extensions.

Unknown elements are rejected, so that every accepted rule is also applied.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import UTC, datetime, time
from typing import Any, Final

from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.contracts.tags import MAX_KEY_CHARACTERS, MAX_VALUE_CHARACTERS
from dataplane.lifecycle.rules import (
    Expiration,
    LifecycleConfig,
    LifecycleRule,
    NoncurrentExpiration,
    RuleFilter,
    Transition,
)
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.xml.reader import Element

MAX_RULES: Final = 1000
MAX_ID_CHARACTERS: Final = 255
MAX_PREFIX_BYTES: Final = 1024
MAX_FILTER_BYTES: Final = 1_099_511_627_776_000
TRANSITION_MINIMUMS: Final = ("all_storage_classes_128K", "varies_by_storage_class")

_TRANSITIONS: Final = ("Transition", "NoncurrentVersionTransition")
_ACTIONS: Final = (
    "Expiration",
    "NoncurrentVersionExpiration",
    "AbortIncompleteMultipartUpload",
    "DelMarkerExpiration",
    *_TRANSITIONS,
)
_TARGETS: Final = {
    **dict.fromkeys(("STANDARD_IA", "ONEZONE_IA"), 30),
    **dict.fromkeys(("INTELLIGENT_TIERING", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"), 0),
}
"""The storage classes to which a rule may transition objects, each with its minimum age in days."""
_PREDICATES: Final = ("Prefix", "ObjectSizeGreaterThan", "ObjectSizeLessThan")


def parse_lifecycle(
    root: Element, transition_minimum: str | None, new_id: Callable[[], str], tiers: Collection[str] = ()
) -> LifecycleConfig:
    """Parse and validate a `LifecycleConfiguration`. `new_id` generates IDs for rules that have none."""
    minimum = transition_minimum or TRANSITION_MINIMUMS[0]
    if minimum not in TRANSITION_MINIMUMS:
        raise S3Error("InvalidRequest", f"Invalid TransitionDefaultMinimumObjectSize found: {minimum}")
    if root.name != "LifecycleConfiguration" or not 1 <= len(root.children) <= MAX_RULES:
        raise root.malformed(f"must be a <LifecycleConfiguration> with 1 to {MAX_RULES} rules")
    rules = tuple(_rule(element, new_id, tiers) for element in root.children)
    _check_consistency(rules)
    configuration = LifecycleConfig(rules, minimum)
    _require_known_classes(configuration, tiers)
    return configuration


def _require_known_classes(configuration: LifecycleConfig, tiers: Collection[str]) -> None:
    """Raise an error if a transition names neither one of S3's storage classes nor one of the `tiers`."""
    known = dict.fromkeys((*_TARGETS, *sorted(tiers)))
    for name in sorted(configuration.target_classes.difference(known)):
        raise S3Error(
            "MalformedXML",
            f"<StorageClass> must be one of {', '.join(known)}, not {name[:100]!r}. An operator adds a tier with "
            "`mc ilm tier add` or `anvil admin tiers create`.",
        )


def _check_consistency(rules: Iterable[LifecycleRule]) -> None:
    seen: set[str] = set()
    old_form: bool | None = None
    for rule in rules:
        if rule.id in seen:
            raise invalid_argument("ID", rule.id, "Rule ID must be unique. Found same ID for more than one rule")
        seen.add(rule.id)
        if old_form is not None and rule.old_form != old_form:
            raise S3Error(
                "InvalidRequest",
                "Filter element can only be used in Lifecycle V2."
                if old_form
                else "Base level prefix cannot be used in Lifecycle V2, prefixes are only supported in the Filter.",
            )
        old_form = rule.old_form


def _rule(element: Element, new_id: Callable[[], str], tiers: Collection[str]) -> LifecycleRule:
    if element.name != "Rule":
        raise element.malformed("is not a <Rule>")
    fields = children_by_name(element, ("ID", "Status", "Prefix", "Filter", *_ACTIONS), repeated=_TRANSITIONS)
    status = fields.get("Status")
    if status is None or status.text not in ("Enabled", "Disabled"):
        raise element.malformed("needs a <Status> of Enabled or Disabled")
    if ("Prefix" in fields) == ("Filter" in fields):
        raise element.malformed("needs either <Filter> or <Prefix>")
    name = fields["ID"].text if "ID" in fields else ""
    if len(name) > MAX_ID_CHARACTERS:
        raise invalid_argument("ID", name, f"ID length should not exceed allowed limit of {MAX_ID_CHARACTERS}")
    if not any(action in fields for action in _ACTIONS):
        raise S3Error("InvalidRequest", "At least one action needs to be specified in a rule")
    old_form = "Prefix" in fields
    rule_filter = RuleFilter(parse_prefix(fields["Prefix"])) if old_form else parse_filter(fields["Filter"])
    rule = LifecycleRule(
        name or new_id(),
        status.text == "Enabled",
        rule_filter,
        old_form,
        _expiration(fields["Expiration"], rule_filter) if "Expiration" in fields else None,
        _noncurrent(fields["NoncurrentVersionExpiration"], old_form)
        if "NoncurrentVersionExpiration" in fields
        else None,
        _action_days(fields.get("AbortIncompleteMultipartUpload"), "DaysAfterInitiation", rule_filter),
        _transitions(element, "Transition", old_form, tiers),
        _transitions(element, "NoncurrentVersionTransition", old_form, tiers),
        _action_days(fields.get("DelMarkerExpiration"), "Days", rule_filter),
    )
    _check_order(rule)
    return rule


def children_by_name(element: Element, known: Collection[str], *, repeated: Collection[str] = ()) -> dict[str, Element]:
    """Return an element's children by name. Raises MalformedXML for unknown children or disallowed duplicates."""
    fields: dict[str, Element] = {}
    for child in element.children:
        if child.name not in known:
            raise element.malformed(f"cannot contain <{child.name[:100]}>. It can contain {', '.join(known)}")
        if child.name in fields and child.name not in repeated:
            raise element.malformed(f"can contain only one <{child.name}>")
        fields[child.name] = child
    return fields


# ---------------------------------------------------------------- filters


def parse_filter(element: Element) -> RuleFilter:
    """Parse a rule's filter, all of whose predicates must match.

    S3 requires multiple predicates to be inside `And`. Like Ceph, Anvil also accepts them without it or next to it.
    """
    fields = children_by_name(element, ("And", "Tag", *_PREDICATES))
    joined = fields.pop("And", None)
    tags = list(element.all("Tag"))
    if joined is None:
        return _predicates(fields, tags)
    inside = children_by_name(joined, ("Tag", *_PREDICATES), repeated=("Tag",))
    if len(joined.children) < 2:
        raise joined.malformed("needs at least two conditions")
    prefixes = sorted((each["Prefix"] for each in (fields, inside) if "Prefix" in each), key=lambda one: len(one.text))
    if len(prefixes) > 1 and not prefixes[1].text.startswith(prefixes[0].text):
        raise element.malformed("has two prefixes that exclude each other")
    if (fields.keys() & inside.keys()) - {"Prefix", "Tag"}:
        raise element.malformed("has the same size limit inside and outside of <And>")
    both = fields | inside | ({"Prefix": prefixes[-1]} if prefixes else {})
    return _predicates(both, tags + list(joined.all("Tag")))


def _predicates(fields: dict[str, Element], tags: list[Element]) -> RuleFilter:
    larger, smaller = fields.get("ObjectSizeGreaterThan"), fields.get("ObjectSizeLessThan")
    rule_filter = RuleFilter(
        parse_prefix(fields["Prefix"]) if "Prefix" in fields else None,
        _tags(tags),
        None if larger is None else _size(larger, 0),
        None if smaller is None else _size(smaller, 1),
    )
    if (
        rule_filter.larger_than is not None
        and rule_filter.smaller_than is not None
        and rule_filter.larger_than >= rule_filter.smaller_than
    ):
        raise S3Error("InvalidRequest", "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.")
    return rule_filter


def parse_prefix(element: Element) -> str:
    if len(element.text.encode()) > MAX_PREFIX_BYTES:
        raise S3Error("InvalidRequest", f"The maximum size of a prefix is {MAX_PREFIX_BYTES}.")
    return element.text


def _size(element: Element, minimum: int) -> int:
    size = _integer(element)
    if not minimum <= size <= MAX_FILTER_BYTES:
        raise S3Error("InvalidRequest", f"'{element.name}' should be between {minimum} and {MAX_FILTER_BYTES}.")
    return size


def _tags(elements: Iterable[Element]) -> tuple[tuple[str, str], ...]:
    tags: dict[str, str] = {}
    for element in elements:
        fields = children_by_name(element, ("Key", "Value"))
        if len(fields) != 2:
            raise element.malformed("needs <Key> and <Value>")
        key, value = fields["Key"].text, fields["Value"].text
        if not 1 <= len(key) <= MAX_KEY_CHARACTERS:
            raise S3Error("InvalidRequest", f"A Tag's Key must be a length between 1 and {MAX_KEY_CHARACTERS}.")
        if len(value) > MAX_VALUE_CHARACTERS:
            raise S3Error("InvalidRequest", f"A Tag's Value must be a length between 0 and {MAX_VALUE_CHARACTERS}.")
        if key in tags:
            raise S3Error("InvalidRequest", "Duplicate Tag Keys are not allowed.")
        tags[key] = value
    return tuple(tags.items())


# ---------------------------------------------------------------- actions


def _expiration(element: Element, rule_filter: RuleFilter) -> Expiration:
    fields = children_by_name(element, ("Days", "Date", "ExpiredObjectDeleteMarker", "ExpiredObjectAllVersions"))
    all_versions = "ExpiredObjectAllVersions" in fields and _flag(fields.pop("ExpiredObjectAllVersions"))
    if all_versions and "Days" not in fields:
        raise element.malformed("needs <Days> with <ExpiredObjectAllVersions>")
    if len(fields) != 1:
        raise element.malformed("needs exactly one of <Days>, <Date> and <ExpiredObjectDeleteMarker>")
    if "Days" in fields:
        return Expiration(days=_positive(fields["Days"], "Expiration"), all_versions=all_versions or None)
    if "Date" in fields:
        return Expiration(date=_midnight(fields["Date"]))
    expired_marker = _flag(fields["ExpiredObjectDeleteMarker"])
    _require_prefix_only(rule_filter, "ExpiredObjectDeleteMarker")
    return Expiration(expired_marker=expired_marker)


def _flag(element: Element) -> bool:
    text = element.text.strip().lower()
    if text not in ("true", "false"):
        raise element.malformed("must be true or false")
    return text == "true"


def _noncurrent(element: Element, old_form: bool) -> NoncurrentExpiration:
    action = "NoncurrentVersionExpiration"
    fields = children_by_name(element, ("NoncurrentDays", "NewerNoncurrentVersions"))
    if not fields:
        raise element.malformed("needs <NoncurrentDays> or <NewerNoncurrentVersions>")
    days = _positive(fields["NoncurrentDays"], action) if "NoncurrentDays" in fields else 0
    return NoncurrentExpiration(days, _newer_versions(fields, action, old_form))


def _newer_versions(fields: Mapping[str, Element], action: str, old_form: bool) -> int:
    if "NewerNoncurrentVersions" not in fields:
        return 0
    if old_form:
        raise S3Error("InvalidRequest", "NewerNoncurrentVersions element can only be used in Lifecycle V2.")
    return _positive(fields["NewerNoncurrentVersions"], action)


def _action_days(action: Element | None, name: str, rule_filter: RuleFilter) -> int | None:
    """Parse an action that has only the number of days `name`, and that can be filtered only by prefix."""
    if action is None:
        return None
    fields = children_by_name(action, (name,))
    if not fields:
        raise action.malformed(f"needs <{name}>")
    _require_prefix_only(rule_filter, action.name)
    return _positive(fields[name], action.name)


def _transitions(rule: Element, name: str, old_form: bool, tiers: Collection[str]) -> tuple[Transition, ...]:
    found = tuple(_transition(element, old_form, tiers) for element in rule.all(name))
    if len({each.storage_class for each in found}) < len(found):
        raise S3Error("InvalidRequest", f"'StorageClass' must be different for '{name}' actions in same 'Rule'")
    return found


def _transition(element: Element, old_form: bool, tiers: Collection[str]) -> Transition:
    noncurrent = element.name == "NoncurrentVersionTransition"
    days_name = "NoncurrentDays" if noncurrent else "Days"
    fields = children_by_name(element, ("StorageClass", days_name, "NewerNoncurrentVersions" if noncurrent else "Date"))
    date = _midnight(fields["Date"]) if "Date" in fields else None
    storage_class = fields["StorageClass"].text.strip() if "StorageClass" in fields else ""
    is_tier = storage_class in tiers or storage_class not in STORAGE_CLASSES
    omits_zero = is_tier and days_name not in fields  # MinIO's clients omit a count of 0 days.
    if not storage_class or ((days_name in fields) == (date is not None) and not omits_zero):
        raise element.malformed(f"needs <StorageClass> and <{days_name}>" + ("" if noncurrent else " or <Date>"))
    if storage_class in STORAGE_CLASSES and storage_class not in _TARGETS:
        raise invalid_argument("StorageClass", storage_class, "Invalid target Storage class for Transition action")
    if date is not None:
        return Transition(storage_class, date=date)
    days, minimum = 0 if omits_zero else _count(fields[days_name]), _TARGETS.get(storage_class, 0)
    if days < minimum:
        message = f"'{days_name}' in {element.name} action must be greater than or equal to {minimum} for storageClass "
        raise invalid_argument(days_name, str(days), f"{message}'{storage_class}'")
    return Transition(storage_class, days, newer_versions=_newer_versions(fields, element.name, old_form))


def _check_order(rule: LifecycleRule) -> None:
    """Check that transitions come before expiration, and that both use days or both use dates."""
    expiration, noncurrent = rule.expiration, rule.noncurrent_expiration
    for transition in rule.transitions:
        if expiration is None or expiration.expired_marker is not None:
            break
        if (transition.days is None) != (expiration.days is None):
            raise S3Error(
                "InvalidRequest",
                "Found mixed 'Date' and 'Days' based Expiration and Transition actions in lifecycle rule",
            )
        _require_later("Days", expiration.days, transition.days, "Transition")
        _require_later("Date", expiration.date, transition.date, "Transition")
    for transition in rule.noncurrent_transitions if noncurrent is not None and noncurrent.days else ():
        _require_later("NoncurrentDays", noncurrent and noncurrent.days, transition.days, "NoncurrentVersionTransition")


def _require_later(name: str, expires_at: Any, transitions_at: Any, transition: str) -> None:
    if expires_at is not None and expires_at <= transitions_at:
        ending = "Expiration" if transition == "Transition" else "NoncurrentVersionExpiration"
        raise invalid_argument(
            name,
            str(expires_at),
            f"'{name}' in the {ending} action must be greater than '{name}' in the {transition} action",
        )


def _require_prefix_only(rule_filter: RuleFilter, action: str) -> None:
    if rule_filter.tags:
        raise S3Error("InvalidRequest", f"{action} cannot be specified with Tags.")
    if rule_filter.larger_than is not None or rule_filter.smaller_than is not None:
        raise S3Error("InvalidRequest", f"{action} cannot be specified with Object Size.")


def _integer(element: Element) -> int:
    text = element.text.strip()
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdecimal() and len(digits) <= 18):
        raise element.malformed("must be an integer")
    return int(text)


def _count(element: Element) -> int:
    number = _integer(element)
    if number >= 2**31:
        raise element.malformed(f"must be less than {2**31}")
    return number


def _positive(element: Element, action: str) -> int:
    number = _count(element)
    if number < 1:
        raise invalid_argument(
            element.name, element.text, f"'{element.name}' for {action} action must be a positive integer"
        )
    return number


def _midnight(element: Element) -> datetime:
    try:
        moment = datetime.fromisoformat(element.text.strip())
        moment = moment.replace(tzinfo=UTC) if moment.tzinfo is None else moment.astimezone(UTC)
    except ValueError, OverflowError:
        raise element.malformed("must be an ISO 8601 date") from None
    if moment.time() != time():
        raise invalid_argument("Date", element.text, "'Date' must be at midnight GMT")
    return moment
