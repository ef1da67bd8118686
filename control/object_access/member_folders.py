"""Determines the buckets and folders that a member can open.

The member's permissions suggest candidates, and the gateway decides each one by answering a real listing request.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from http import HTTPStatus
from typing import Final

from django.db.models import Prefetch, QuerySet

from control.deployment import get_deployment
from control.directory.identities import app_principal, credential_principal
from control.models import AdminUser, Bucket, BucketDocument, BucketPhase
from control.object_access.client import BucketClient, GatewayError
from dataplane.access.folder_hints import candidate_folders, might_write
from dataplane.access.policy.document import Policy
from dataplane.access.policy.identity import NO_POLICY
from dataplane.access.policy.parse import parse_policy
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.principals import Principal
from dataplane.errors import MalformedPolicy

_OTHER_RULES: Final = (DocumentKind.ACL, DocumentKind.RELATIONS)
"""The documents that can give access without a grant or policy statement."""
_INACCESSIBLE: Final = (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND, HTTPStatus.MOVED_PERMANENTLY)


def tenant_buckets(member: AdminUser) -> QuerySet[Bucket]:
    """Return all buckets of the member's tenant, with the documents that `MemberFolders` reads."""
    documents = BucketDocument.objects.filter(kind__in=(DocumentKind.POLICY, *_OTHER_RULES))
    rows = Bucket.objects.filter(tenant=member.tenant).exclude(state=BucketPhase.CREATING)
    return rows.select_related("tenant", "region").prefetch_related(Prefetch("documents", documents)).order_by("name")


def member_principal(member: AdminUser) -> Principal:
    assert member.app is not None, "a member without an app cannot sign in"
    if member.credential is not None:
        return credential_principal(member.credential, accountless_tenant=get_deployment().accountless_tenant)
    return app_principal(member.app, "", accountless_tenant=get_deployment().accountless_tenant)


def may_have_folders(member: AdminUser, bucket: Bucket) -> bool:
    """Return whether any rule could let the member list a folder. This sends no request."""
    policy, has_other_rules = _rules_of(bucket)
    return has_other_rules or bool(candidate_folders(member_principal(member), bucket.name, policy))


def _rules_of(bucket: Bucket) -> tuple[Policy, bool]:
    """Return the bucket's policy, and whether it has other rules that can give access."""
    documents = {document.kind: document.text for document in bucket.documents.all()}
    policy = NO_POLICY
    if (text := documents.get(DocumentKind.POLICY)) is not None:
        with suppress(MalformedPolicy):  # The gateway denies everything in this bucket.
            policy = parse_policy(text, bucket.name, accountless=True)
    return policy, any(kind in documents for kind in _OTHER_RULES)


class MemberFolders:
    """A member's access to one bucket. `objects` must sign its requests as that member."""

    def __init__(self, principal: Principal, bucket: Bucket, objects: BucketClient) -> None:
        self._principal = principal
        self._objects = objects
        self._policy, self._has_other_rules = _rules_of(bucket)

    def listable(self, below: str = "") -> Iterator[str]:
        """Yield the topmost prefixes that start with `below` and can be listed. "" stands for the whole bucket.

        Raises `GatewayError` or `StoreTimeout` if the store fails, so that an outage does not look like missing access.
        """
        candidates = candidate_folders(self._principal, self._objects.bucket, self._policy)
        if self._has_other_rules:
            candidates.add("")
        parent: str | None = None
        for prefix in sorted(candidates):
            is_nested = parent is not None and prefix.startswith(parent)
            if prefix.startswith(below) and not is_nested and self._can_list(prefix):
                parent = prefix
                yield prefix

    def offers_writes(self, prefix: str) -> bool:
        """Return whether a page about the prefix or key should show the controls that modify objects."""
        return self._has_other_rules or might_write(self._principal, self._objects.bucket, self._policy, prefix)

    def _can_list(self, prefix: str) -> bool:
        try:
            self._objects.list_folder(prefix, limit=1)
        except GatewayError as error:
            if error.status not in _INACCESSIBLE:
                raise
            return False
        return True
