"""Decides which changes to bucket settings must be confirmed: those that publish, delete or lock something."""

from __future__ import annotations

from contextlib import suppress
from http import HTTPStatus

from control.admin.confirmation import Confirmation
from control.admin.object_browser.pages import versioning_of
from control.bucket_settings.elements import read_xml
from control.bucket_settings.fields import SettingsTab
from control.bucket_settings.tabs import LIFECYCLE, OBJECT_LOCK, POLICY
from control.deployment import get_deployment
from control.models import Bucket
from control.object_access.client import GatewayError
from control.services.buckets import public_access
from dataplane.access.policy.minio_syntax import rewrite_bucket_policy
from dataplane.access.policy.parse import parse_policy
from dataplane.errors import AccessDenied, MalformedPolicy, VersioningRequired
from dataplane.metadata.models import TierRow

_EXPIRY_PATHS = ("Expiration/Days", "Expiration/Date", "NoncurrentVersionExpiration")


def confirmation_for(
    bucket: Bucket, tab: SettingsTab, stored: str, submitted: str, *, removes_rule: bool
) -> Confirmation | None:
    """Return the question to ask before `submitted` replaces `stored`, if any.

    Instead of a question about a change that cannot succeed, this raises `DomainError`, `GatewayError` or
    `UnreadableDocument`.
    """
    question = _question(bucket, tab, stored, submitted, removes_rule=removes_rule)
    if question is not None and submitted:
        _require_acceptable(bucket, tab, submitted)
    return question


def _require_acceptable(bucket: Bucket, tab: SettingsTab, document: str) -> None:
    access = get_deployment().store
    if (tab is LIFECYCLE or tab is OBJECT_LOCK) and access is not None and access.find_problem is not None:
        tiers = set(TierRow.objects.values_list("name", flat=True))
        if problem := access.find_problem(tab.parameter, document.encode(), tiers):
            raise GatewayError(HTTPStatus.BAD_REQUEST, "", problem)
    if tab is OBJECT_LOCK and versioning_of(bucket) in ("suspended", "unversioned"):
        raise VersioningRequired(bucket.name)
    if tab is POLICY and public_access.blocks_policy(bucket, _as_stored(bucket, document)):
        raise AccessDenied("The bucket's public access block (BlockPublicPolicy) forbids this policy.")


def _as_stored(bucket: Bucket, policy: str) -> str:
    """Return a policy as the gateway stores it, which rewrites one in MinIO's syntax. Raises `MalformedPolicy`."""
    try:
        parse_policy(policy, bucket.name, accountless=True)
    except MalformedPolicy:
        return rewrite_bucket_policy(policy, bucket.name) or ""
    return policy


def _question(
    bucket: Bucket, tab: SettingsTab, stored: str, submitted: str, *, removes_rule: bool
) -> Confirmation | None:
    if tab is POLICY and (publishing := _public_policy(bucket, submitted)):
        return publishing
    if not submitted:
        if not (stored and tab.removable):
            return None
        question = f"Delete the {tab.title} settings of {bucket.name}?"
        consequence = "This cannot be undone. Copy the document below if you may need it again."
        return Confirmation(question, consequence, "Delete settings", tab.write(tab.read(stored)))
    if tab is LIFECYCLE and _expiry_rules(submitted) - _expiry_rules(stored or tab.empty):
        consequence = (
            "These rules also apply to existing objects, starting within an hour. Expired versions, and expired "
            "objects in a bucket without versioning, are deleted permanently."
        )
        return Confirmation(f"Delete objects in {bucket.name} automatically?", consequence, "Save rules", submitted)
    if tab is OBJECT_LOCK and (not stored or "COMPLIANCE" in submitted):
        consequence = (
            "Object lock cannot be disabled later, and versioning cannot be suspended. In compliance mode, nobody "
            "can delete a version before its retention period ends."
        )
        return Confirmation(f"Apply object lock to {bucket.name}?", consequence, "Apply object lock", submitted)
    if removes_rule and tab.rules is not None:
        noun, consequence = tab.rules.noun, "This cannot be undone. The following settings will remain."
        return Confirmation(f"Delete this {noun} from {bucket.name}?", consequence, f"Delete {noun}", submitted)
    return None


def _public_policy(bucket: Bucket, policy: str) -> Confirmation | None:
    """Ask whenever the result is public, because any edit can widen the access, even the removal of a Deny."""
    with suppress(MalformedPolicy):  # The gateway refuses it.
        policy = _as_stored(bucket, policy)
    sources = public_access.public_settings(bucket, policy=policy)
    if not sources:
        return None
    if not public_access.public_settings(bucket):
        consequence = (
            "Anyone who can reach this server will have the access that this policy allows, without signing in."
        )
        return Confirmation(f"Make {bucket.name} public?", consequence, "Make public", policy)
    verb = "Change" if policy else "Delete"
    consequence = (
        f"The bucket stays public through {public_access.describe(sources)}. "
        "This change may give anonymous users more access."
    )
    return Confirmation(f"{verb} the policy of the public bucket {bucket.name}?", consequence, f"{verb} policy", policy)


def _expiry_rules(document: str) -> set[tuple[tuple[str, str], ...]]:
    """Return the enabled lifecycle rules that delete data, in a form that ignores indentation."""
    return {
        tuple((each.tag, "" if len(each) else each.text or "") for each in rule.iter())
        for rule in read_xml(document).findall("Rule")
        if rule.findtext("Status") != "Disabled" and any(rule.find(path) is not None for path in _EXPIRY_PATHS)
    }
