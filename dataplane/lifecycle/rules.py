"""Evaluates lifecycle rules to determine which action is due for a version, and when.

The semantics follow AWS. If its documentation is ambiguous, the interpretation that retains data longer is used.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from operator import itemgetter

from dataplane.contracts.objects import ARCHIVE_CLASSES, STORAGE_CLASSES, is_restorable

DAY_SECONDS = 86400.0
NEVER = datetime.max.replace(tzinfo=UTC)

MIN_TRANSITION_BYTES = 128 * 1024
"""The minimum object size for a transition, unless the rule's filter has its own size condition."""


@dataclass(frozen=True, slots=True)
class RuleFilter:
    """The conditions that select objects for a rule. All must match, and an empty filter matches every object."""

    prefix: str | None = None
    tags: tuple[tuple[str, str], ...] = ()
    larger_than: int | None = None
    smaller_than: int | None = None

    @property
    def has_size_condition(self) -> bool:
        return self.larger_than is not None or self.smaller_than is not None

    def matches(self, key: str, size: int, tags: Mapping[str, str]) -> bool:
        return (
            key.startswith(self.prefix or "")
            and (self.larger_than is None or size > self.larger_than)
            and (self.smaller_than is None or size < self.smaller_than)
            and all(tags.get(name) == value for name, value in self.tags)
        )


@dataclass(frozen=True, slots=True)
class Expiration:
    """The expiration action for current versions. Exactly one of the first three fields is set."""

    days: int | None = None
    """The number of days after the version was created."""
    date: datetime | None = None
    expired_marker: bool | None = None
    """Whether to remove delete markers that no longer hide any version.

    `days` and `date` also remove such markers once they are old enough.
    """
    all_versions: bool | None = None
    """Whether all versions of the key are deleted permanently after `days`. This is an extension of MinIO."""


@dataclass(frozen=True, slots=True)
class NoncurrentExpiration:
    days: int
    """The number of days after the next newer version was created, or 0 if only `newer_versions` was given."""
    newer_versions: int = 0
    """The number of newest noncurrent versions of a key that are retained regardless of age."""


@dataclass(frozen=True, slots=True)
class Transition:
    """An action that moves a version to another storage class.

    Current versions use `days` or `date`. Noncurrent versions use `days`, counted from when they became noncurrent.
    """

    storage_class: str
    days: int | None = None
    date: datetime | None = None
    newer_versions: int = 0
    """The number of newest noncurrent versions of a key that are exempt from the transition."""

    @property
    def is_immediate(self) -> bool:
        """Whether it does not wait for midnight. As in MinIO, that holds for 0 days and a tier with its own name."""
        return self.days == 0 and self.storage_class not in STORAGE_CLASSES


@dataclass(frozen=True, slots=True)
class LifecycleRule:
    id: str
    enabled: bool
    filter: RuleFilter
    old_form: bool = False
    """Whether the prefix was given directly in the rule, without a Filter. It is returned in the same form."""
    expiration: Expiration | None = None
    noncurrent_expiration: NoncurrentExpiration | None = None
    abort_upload_days: int | None = None
    transitions: tuple[Transition, ...] = ()
    noncurrent_transitions: tuple[Transition, ...] = ()
    delete_marker_days: int | None = None
    """The age of a current delete marker at which all versions of its key are deleted, as in MinIO."""


@dataclass(frozen=True, slots=True)
class LifecycleConfig:
    rules: tuple[LifecycleRule, ...]
    transition_minimum: str = "all_storage_classes_128K"
    """The value of the x-amz-transition-default-minimum-object-size header."""

    @property
    def target_classes(self) -> set[str]:
        """The storage classes that the rules' transitions name."""
        return {each.storage_class for rule in self.rules for each in (*rule.transitions, *rule.noncurrent_transitions)}

    @property
    def archives_small_objects(self) -> bool:
        return self.transition_minimum == "varies_by_storage_class"


@dataclass(frozen=True, slots=True)
class Calendar:
    """Computes due dates with a configurable day length. Only real 24-hour days are rounded up to midnight."""

    day_seconds: float = DAY_SECONDS

    def after(self, moment: datetime, days: int) -> datetime:
        """Return the time `days` days after `moment`, rounded up to the next midnight UTC for real days."""
        try:
            end = moment.astimezone(UTC) + timedelta(seconds=days * self.day_seconds)
            if self.day_seconds != DAY_SECONDS:
                return end
            return end.replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=1)
        except OverflowError:
            return NEVER

    def latest_start(self, now: datetime, days: Iterable[int | None]) -> datetime | None:
        """Return the latest time since which one of these numbers of days can have passed, or None."""
        fewest = min((each for each in days if each is not None), default=None)
        try:
            return None if fewest is None else now - timedelta(seconds=fewest * self.day_seconds)
        except OverflowError:  # Nothing is that old.
            return None


REAL_DAYS = Calendar()


@dataclass(frozen=True, slots=True)
class LifecycleVersion:
    """The properties of a version that lifecycle rules examine. A delete marker has no size and no tags."""

    key: str
    size: int
    created: datetime
    tags: Mapping[str, str] = field(default_factory=dict)
    delete_marker: bool = False
    alone: bool = False
    """Whether this is the only version of its key."""
    noncurrent_since: datetime | None = None
    """The creation time of the next newer version, or None for the current version."""
    newer_noncurrent: int = 0
    """The number of newer noncurrent versions, excluding delete markers."""


class ExpiryAction(enum.Enum):
    EXPIRE = "expire"
    """Delete the object as a request without a version id would. A versioned bucket gets a delete marker."""
    REMOVE = "remove"
    """Delete this version permanently."""


def due_action(
    rules: Iterable[LifecycleRule], subject: LifecycleVersion, now: datetime, calendar: Calendar = REAL_DAYS
) -> ExpiryAction | None:
    """Return the kind of deletion that the rules require for a version at `now`, or None."""
    if not any(_expires(rule, subject, now, calendar) for rule in rules):
        return None
    return ExpiryAction.REMOVE if subject.noncurrent_since is not None or subject.delete_marker else ExpiryAction.EXPIRE


def is_purge_due(
    rules: Iterable[LifecycleRule], current: LifecycleVersion, now: datetime, calendar: Calendar = REAL_DAYS
) -> bool:
    """Return whether the rules delete all versions of a key. Only its current version decides that."""
    for rule in rules:
        if current.delete_marker:
            days = rule.delete_marker_days
        else:
            days = rule.expiration.days if rule.expiration and rule.expiration.all_versions else None
        if (
            days is not None
            and rule.enabled
            and rule.filter.matches(current.key, current.size, current.tags)
            and calendar.after(current.created, days) <= now
        ):
            return True
    return False


def _expires(rule: LifecycleRule, subject: LifecycleVersion, now: datetime, calendar: Calendar) -> bool:
    if not rule.enabled or not rule.filter.matches(subject.key, subject.size, subject.tags):
        return False
    if subject.noncurrent_since is not None:
        past = rule.noncurrent_expiration
        return (
            past is not None
            and subject.newer_noncurrent >= past.newer_versions
            and calendar.after(subject.noncurrent_since, past.days) <= now
        )
    if subject.delete_marker:
        if not subject.alone:
            return False
        if rule.expiration is not None and rule.expiration.expired_marker:
            return True
    moment = _expiry(rule, subject.created, calendar)
    return moment is not None and moment <= now


def _expiry(rule: LifecycleRule, created: datetime, calendar: Calendar) -> datetime | None:
    """Return the time at which a current version that matches the rule expires, or None."""
    return None if rule.expiration is None else _due_time(rule.expiration, created, calendar)


def _due_time(action: Expiration | Transition, since: datetime, calendar: Calendar) -> datetime | None:
    if isinstance(action, Transition) and action.is_immediate:
        return since
    return action.date if action.days is None else calendar.after(since, action.days)


def initial_class(rules: Iterable[LifecycleRule], key: str, size: int | None, tags: Mapping[str, str]) -> str | None:
    """Return the tier to which a new object is due at once, or None. `size` is None if it is not known yet."""
    tiers = (
        transition.storage_class
        for rule in rules
        for transition in rule.transitions
        if transition.is_immediate
        and rule.enabled
        and (size is not None or not rule.filter.has_size_condition)
        and rule.filter.matches(key, size or 0, tags)
    )
    return max(tiers, default=None)


def storage_class_due(
    rules: Iterable[LifecycleRule],
    subject: LifecycleVersion,
    now: datetime,
    calendar: Calendar = REAL_DAYS,
    *,
    archives_small_objects: bool = False,
) -> str | None:
    """Return the coldest storage class to which a transition of the version is due, or None.

    Tiers with names of their own have no order, so the latest transition wins if one of them is due. As in MinIO,
    they take objects of any size.
    """
    past = subject.noncurrent_since is not None
    due = [
        (moment, transition.storage_class)
        for rule in rules
        if rule.enabled and not subject.delete_marker and rule.filter.matches(subject.key, subject.size, subject.tags)
        for transition in (rule.noncurrent_transitions if past else rule.transitions)
        if (
            subject.size >= MIN_TRANSITION_BYTES
            or rule.filter.has_size_condition
            or transition.storage_class not in STORAGE_CLASSES
            or (archives_small_objects and transition.storage_class in ARCHIVE_CLASSES)
        )
        and subject.newer_noncurrent >= transition.newer_versions
        and (moment := _due_time(transition, subject.noncurrent_since or subject.created, calendar) or NEVER) <= now
    ]
    if any(name not in STORAGE_CLASSES for _, name in due):
        return max(due)[1]
    return max((name for _, name in due), key=STORAGE_CLASSES.index, default=None)


def is_colder(storage_class: str, present: str) -> bool:
    """Return whether `storage_class` is colder than `present`. Rules never move an object to a warmer class."""
    if storage_class not in STORAGE_CLASSES or present not in STORAGE_CLASSES:
        return storage_class != present and is_restorable(storage_class)
    return STORAGE_CLASSES.index(storage_class) > STORAGE_CLASSES.index(present)


def expiry(
    rules: Iterable[LifecycleRule], key: str, size: int, tags: Mapping[str, str], created: datetime
) -> tuple[datetime, str] | None:
    """Return an object's earliest expiry time, using real days, and the rule's id. On a tie, the first rule wins."""
    return _earliest(
        (_expiry(rule, created, REAL_DAYS), rule.id)
        for rule in rules
        if rule.enabled and rule.filter.matches(key, size, tags)
    )


def upload_expiry(
    rules: Iterable[LifecycleRule], key: str, begun: datetime, calendar: Calendar = REAL_DAYS
) -> tuple[datetime, str] | None:
    """Return the time at which an incomplete multipart upload is aborted and the rule's id, or None."""
    return _earliest(
        (calendar.after(begun, rule.abort_upload_days), rule.id)
        for rule in rules
        if rule.enabled and rule.abort_upload_days is not None and key.startswith(_prefix(rule))
    )


def _earliest(choices: Iterable[tuple[datetime | None, str]]) -> tuple[datetime, str] | None:
    moments = [(moment, name) for moment, name in choices if moment is not None]
    return min(moments, key=itemgetter(0), default=None)


def prefixes_of_versions(rules: Iterable[LifecycleRule]) -> tuple[str, ...]:
    """Return the disjoint key prefixes under which the rules can expire or transition a version."""
    return _disjoint(
        [
            _prefix(rule)
            for rule in rules
            if rule.enabled
            and (
                rule.expiration
                or rule.noncurrent_expiration
                or rule.transitions
                or rule.noncurrent_transitions
                or rule.delete_marker_days
            )
        ]
    )


@dataclass(frozen=True, slots=True)
class Candidates:
    """The kinds of versions for which an action can be due. A scan may skip the keys that have none of them."""

    created_until: datetime | None = None
    """The latest creation time of such a current version, or None if no action depends on its age."""
    current_markers: bool = False
    noncurrent_until: datetime | None = None
    """The latest creation time of such a noncurrent version, or None if there can be none."""


def candidates(
    rules: Iterable[LifecycleRule], prefix: str, now: datetime, calendar: Calendar = REAL_DAYS
) -> Candidates:
    """Return the candidates under one of the `prefixes_of_versions`."""
    rules = [rule for rule in rules if rule.enabled and _prefix(rule).startswith(prefix)]
    current = [action for rule in rules for action in (rule.expiration, *rule.transitions) if action]
    past = [action for rule in rules for action in (rule.noncurrent_expiration, *rule.noncurrent_transitions) if action]
    has_reached_date = any(action.date is not None and action.date <= now for action in current)
    return Candidates(
        NEVER if has_reached_date else calendar.latest_start(now, (action.days for action in current)),
        any(
            rule.delete_marker_days is not None or (rule.expiration and rule.expiration.expired_marker)
            for rule in rules
        ),
        calendar.latest_start(now, (action.days for action in past)),
    )


def prefixes_of_uploads(rules: Iterable[LifecycleRule]) -> tuple[str, ...]:
    return _disjoint([_prefix(rule) for rule in rules if rule.enabled and rule.abort_upload_days is not None])


def _prefix(rule: LifecycleRule) -> str:
    return rule.filter.prefix or ""


def _disjoint(prefixes: Sequence[str]) -> tuple[str, ...]:
    """Sort the prefixes and drop those that another one covers, so that no key matches two of them."""
    disjoint: list[str] = []
    for prefix in sorted(prefixes):
        if not disjoint or not prefix.startswith(disjoint[-1]):
            disjoint.append(prefix)
    return tuple(disjoint)
