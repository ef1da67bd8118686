"""Warns of valid lines that probably do not mean what their author intended."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import Final

from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run
from control.iam.table import OPERATIONS
from control.models import Bucket, Tenant
from control.services.buckets import setting_mistakes
from control.services.iam.policy_mistakes import S3_ACTIONS, folders_without_wildcard
from dataplane.access.minio_admin import statements_of
from dataplane.access.policy.minio import as_list

_CHILDREN: Final = {"policies": "iam_policies", "apps": "apps", "webhooks": "webhooks", "buckets": "buckets"}
"""The parts of a tenant in the file, with the relations that hold their rows."""
_KNOWN_ACTIONS: Final = {
    name.lower(): name for name in (*S3_ACTIONS, *(f"iam:{each}" for each in OPERATIONS["iam"]), "iam:PassRole")
}
_CHECKED_SERVICES: Final = ("s3:", "iam:", "object:", "bucket:")
_SIMILARITY: Final = 0.8
_MAX_COMPARISONS: Final = 100_000


def check_names(run: Run, tenants: Entry) -> None:
    """Check the names of the tenants and their parts, after the file was applied."""
    created = {change.path for change in run.changes if change.action == "create"}
    entries = tenants.mapping()
    _check_siblings(run, entries, Tenant.objects.values_list("name", flat=True), created)
    for tenant in Tenant.objects.filter(name__in=list(entries)):
        for part, entry in entries[tenant.name].mapping().items():
            if part in _CHILDREN:
                names = getattr(tenant, _CHILDREN[part]).values_list("name", flat=True)
                _check_siblings(run, entry.mapping(), names, created)


def _check_siblings(run: Run, entries: dict[str, Entry], existing: Iterable[str], created: set[str]) -> None:
    names = list(existing)
    unlisted = [name for name in names if name not in entries]
    earlier = unlisted + [name for name in names if name in entries and entries[name].path not in created]
    comparisons = 0
    for name, entry in entries.items():
        if entry.path not in created:
            if entry.is_null and not entry.is_blank:
                run.warn(entry, "`null` deletes nothing here. To end access, set `enabled: false` on an app or tenant.")
            continue
        if name.startswith("x-"):
            run.warn(entry, f"`x-` is not ignored here, so this creates {name!r}. Put anchors beside `tenants`.")
        enabled = None if entry.is_scalar else entry.mapping().get("enabled")
        is_disabled = enabled is not None and not enabled.boolean()
        candidates = earlier if is_disabled else unlisted
        comparisons += len(candidates)
        hint = _suggestion(name, candidates) if comparisons <= _MAX_COMPARISONS else ""
        if is_disabled:
            run.warn(entry, f"{name!r} is new, so disabling it ends no access.{hint}")
        elif hint:
            run.warn(entry, f"{name!r} is new.{hint}")


def check_policy(run: Run, entry: Entry, text: str) -> None:
    """Check the actions and resources of a valid policy."""
    for mistake in folders_without_wildcard(statements_of(text)):
        run.warn(entry, mistake)
    for statement in statements_of(text):
        for action in as_list(statement.get("Action") or statement.get("NotAction") or []):
            if not _is_known(action.lower()):
                hint = _suggestion(action, _KNOWN_ACTIONS.values())
                run.warn(entry, f"Anvil has no action {action!r}, so it matches no request.{hint}")
        for resource in as_list(statement.get("Resource") or statement.get("NotResource") or []):
            if re.search(r"[,\s]arn:", resource):
                _warn_of_list(run, entry, resource)


def check_setting(run: Run, entry: Entry, bucket: Bucket, name: str, document: str) -> None:
    """Check the S3 document of a bucket's setting."""
    if name == "policy":
        check_policy(run, entry, document)
        return
    for mistake in setting_mistakes.find(bucket, name, document):
        run.warn(entry, mistake)


def check_grant_resource(run: Run, entry: Entry, resource: str) -> None:
    if "," in resource:
        _warn_of_list(run, entry, resource)
    if re.search(r"\$\{.*\}", resource):
        run.warn(entry, f"The variable in {resource!r} is not expanded. Write its value.")


def _warn_of_list(run: Run, entry: Entry, resource: str) -> None:
    run.warn(entry, f"{resource!r} is one resource. For several, write a list such as `[a, b]`.")


def _is_known(action: str) -> bool:
    if action in _KNOWN_ACTIONS or not action.startswith(_CHECKED_SERVICES):
        return True
    return any(fnmatchcase(known, action) for known in _KNOWN_ACTIONS)


def _suggestion(name: str, candidates: Iterable[str]) -> str:
    spellings = {each.lower(): each for each in candidates}
    close = difflib.get_close_matches(name.lower(), spellings, 1, _SIMILARITY)
    return f" Did you mean {spellings[close[0]]!r}?" if close else ""
