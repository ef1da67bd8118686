"""Applies one change of a superseded database by the rules of its subject."""

from __future__ import annotations

import enum
import hashlib
from collections.abc import Iterable
from typing import Any, Final

from django.db.models import F

from anvil_durability.promotion import policy_texts, row_edits
from anvil_durability.promotion.comparison import Change, Row, former_rows
from anvil_durability.promotion.subjects import Aspect, Fate, Rule, Subject
from control.models import IamInlinePolicy, IamPolicy, IamPolicyVersion, IamRole
from control.models.iam.links import IamGroupMember, IamGroupPolicy
from control.services.iam.aws_policies import AWS_POLICIES

_OWNERS: Final = ("app_id", "role_id", "group_id")


class Outcome(enum.IntEnum):
    """What has become of a change. That of a row is the highest of its columns'."""

    SAME = 0
    """Both sides have made the change."""
    APPLIED = 1
    NOT_APPLIED = 2
    RESTRICTED = 3
    """The change could not be taken as it is, so access has been reduced instead."""


def outcome_of(is_applied: bool) -> Outcome:
    return Outcome.APPLIED if is_applied else Outcome.NOT_APPLIED


def merge(change: Change) -> Outcome:
    if change.theirs is None:
        return _merge_deletion(change)
    if change.ours is None:
        return _merge_creation(change, change.theirs)
    differing = {name for name in change.changed_there if change.theirs[name] != change.ours.get(name)}
    outcomes = [Outcome.SAME]
    for aspect in change.subject.aspects:
        # Both sides may have counted to the same number and issued sessions with it, or disabled for different reasons.
        changed = change.changed_there if aspect.rule in (Rule.COUNTER, Rule.SWITCH) else differing
        if changed.intersection(aspect.columns):
            outcomes.append(_merge_aspect(change, aspect, change.theirs, change.ours))
        differing -= set(aspect.columns)
    return max(*outcomes, Outcome.NOT_APPLIED if differing else Outcome.SAME)


def merge_switches(change: Change) -> Outcome:
    """Only disable, because it is not known which side has changed the row."""
    if change.theirs is None or change.ours is None:
        return Outcome.NOT_APPLIED
    switches = tuple(aspect for aspect in change.subject.aspects if aspect.rule is Rule.SWITCH)
    return merge(change._replace(subject=change.subject._replace(aspects=switches)))


def end_access(change: Change) -> Outcome:
    return end_access_of(change.subject, change.row)


def end_access_of(subject: Subject, row: Row) -> Outcome:
    if subject.model is IamRole:  # A role cannot be disabled.
        text = '{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": "*", "Resource": "*"}]}'
        _add_inline_policy({"role_id": row["id"]}, text)
    elif subject.disabled is not None:
        row_edits.update(subject.model, row, subject.disabled)
    else:
        row_edits.delete(subject.model, row)
    return Outcome.RESTRICTED


def _merge_deletion(change: Change) -> Outcome:
    subject = change.subject
    if subject.deleted is Fate.DISABLE:
        return end_access(change)
    if subject.deleted is Fate.LIST:
        return Outcome.NOT_APPLIED
    for aspect in subject.aspects:
        is_changed = aspect.rule is Rule.POLICY and aspect.columns == ("text",) and "text" in change.changed_here
        if is_changed and (text := policy_texts.denials([change.row["text"]])):
            _write_policy(change, "text", text)
            return Outcome.RESTRICTED
    return outcome_of(row_edits.delete(subject.model, change.row))


def _merge_creation(change: Change, theirs: Row) -> Outcome:
    """Merge a row that only the former database has: it is new there, or was changed there and deleted here."""
    subject = change.subject
    if subject.created is Fate.ADOPT and change.is_new:
        return outcome_of(row_edits.insert(subject.model, theirs))
    if subject.created is Fate.DENY and (text := policy_texts.denials(_policies_behind(change, theirs))):
        owner = next(name for name in _OWNERS if theirs.get(name))
        if _add_inline_policy({owner: theirs[owner]}, text):
            return Outcome.RESTRICTED
    return Outcome.NOT_APPLIED


def _policies_behind(change: Change, theirs: Row) -> list[str]:
    """Return the texts that an inline policy, an attachment or a group's membership brings."""
    links, inline = [theirs], []
    if change.subject.model is IamInlinePolicy:
        links, inline = [], [theirs]
    elif change.subject.model is IamGroupMember:
        links, inline = (former_rows(model, group_id=theirs["group_id"]) for model in (IamGroupPolicy, IamInlinePolicy))
    managed = [policy for link in links for policy in former_rows(IamPolicy, id=link["policy_id"])]
    return [row["text"] or AWS_POLICIES.get(row["name"], "{}") for row in (*inline, *managed)]


def _add_inline_policy(owner: Row, text: str) -> bool:
    name = f"merged-denials-{hashlib.sha256(text.encode()).hexdigest()[:8]}"
    is_present = IamInlinePolicy.objects.filter(name=name, **owner).exists()
    return is_present or row_edits.insert(IamInlinePolicy, {**owner, "name": name, "text": text})


def _merge_aspect(change: Change, aspect: Aspect, theirs: Row, ours: Row) -> Outcome:
    model, first = change.subject.model, aspect.columns[0]
    is_contested = not change.changed_here.isdisjoint(aspect.columns)
    values = _values(theirs, (*aspect.columns, *aspect.companions))
    match aspect.rule:
        case Rule.SWITCH:
            return _merge_switch(change, aspect, theirs, ours)
        case Rule.COUNTER:
            number = max(theirs[first], ours[first]) + is_contested
            return outcome_of(row_edits.update(model, ours, {first: number})) if theirs[first] else Outcome.SAME
        case Rule.POLICY if is_contested:
            _write_policy(change, first, policy_texts.narrowest(ours[first], theirs[first]))
            return Outcome.RESTRICTED
        case Rule.POLICY:
            _write_policy(change, first, theirs[first])
            return Outcome.APPLIED
        case Rule.SUBSET if is_contested:
            lists = [set(row[first]) for row in (ours, theirs) if row[first] is not None]
            row_edits.update(model, ours, {first: sorted(set.intersection(*lists))})
            return Outcome.RESTRICTED
        case Rule.FOLLOW | Rule.SUBSET:
            return outcome_of(not is_contested and row_edits.update(model, ours, values))
    if first == "password" and ours[first].startswith("!"):  # A cut-off region has ended this account's sessions.
        return Outcome.SAME
    if aspect.rule is Rule.TAKE and not is_contested and row_edits.update(model, ours, values):
        return Outcome.APPLIED
    return end_access(change)


def _merge_switch(change: Change, aspect: Aspect, theirs: Row, ours: Row) -> Outcome:
    """If both sides have disabled the row, an administrator's decision wins, because no file or provider undoes it."""
    first, *causes = aspect.columns
    is_firmer = any(ours[name] and not theirs[name] for name in causes)
    if theirs[first] == ours[first] and (ours[first] or not is_firmer):
        return Outcome.SAME
    values = _values(theirs, (*aspect.columns, *aspect.companions))
    return outcome_of(not theirs[first] and row_edits.update(change.subject.model, ours, values))


def _values(row: Row, columns: Iterable[str]) -> dict[str, Any]:
    return {name: row[name] for name in columns if name in row}


def _write_policy(change: Change, column: str, text: str | None) -> None:
    model, row = change.subject.model, change.row
    if model is IamPolicy:
        number = row["last_version"] + 1
        IamPolicyVersion.objects.filter(policy_id=row["id"], number=row["default_version"]).update(
            number=number, text=text or policy_texts.empty(is_trust_policy=False), minio_text=""
        )
        IamPolicy.objects.filter(pk=row["id"]).update(default_version=number, last_version=F("last_version") + 1)
    elif text is None and model is not IamRole:
        row_edits.delete(model, row)
    else:
        row_edits.update(model, row, {column: text or policy_texts.empty(is_trust_policy=True)})
