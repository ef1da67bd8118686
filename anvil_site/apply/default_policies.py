"""Ends the anonymous access that has left DEFAULT_BUCKETS. The option is recorded like a file of that name."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from itertools import chain
from typing import Final

from anvil_site.apply import node_claims
from anvil_site.apply.live_access import Access, access_of_bucket
from anvil_site.apply.transaction import both_databases, policy_statements
from anvil_site.configuration.provisioning_options import DefaultBucket
from anvil_site.node.start.default_buckets import policy_of
from control.deployment import get_deployment
from control.models import AppliedFile, Bucket, BucketPhase
from control.services.buckets import bucket_documents
from control.services.origin import AuditOrigin
from control.services.provisioning import DEFAULT_TENANT, lock_provisioning
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import DomainError

logger = logging.getLogger("anvil_site.apply.default_policies")

_OBSTACLES: Final = (DocumentKind.POLICY, DocumentKind.PUBLIC_ACCESS_BLOCK)
"""The documents with which an administrator has taken over a bucket's access."""


def review_default_policies(listed: Sequence[DefaultBucket], origin: AuditOrigin) -> None:
    """Record the statements that the option gives, and remove those that it gave and nothing gives any longer."""
    region, wanted = get_deployment().regional.region, {each.name: policy_of(each) for each in listed}
    own = {"region": region, "name": node_claims.BUCKETS}
    with both_databases():
        lock_provisioning()
        earlier = {each for file in AppliedFile.objects.filter(**own) for each in chain(*file.access.values())}
        in_files = {each for file in AppliedFile.objects.exclude(**own) for each in chain(*file.access.values())}
        nodes, given = node_claims.OtherNodes(origin, node_claims.BUCKETS), []
        kept: dict[str, list[str]] = {}
        rows = Bucket.objects.filter(tenant__name=DEFAULT_TENANT, region__name=region, state=BucketPhase.READY)
        ids = [each.split(":")[2] for each in earlier if each.startswith("1:policy:")]
        for bucket in rows.filter(name__in=wanted) | rows.filter(pk__in=ids):
            policy, has_ended = wanted.get(bucket.name, ""), False
            for access in _statements(bucket, origin):
                if access.identity in policy_statements(policy, "Allow"):
                    given.append(access.identifier)
                elif access.identifier not in earlier or in_files >= {access.identifier, access.wording}:
                    continue
                elif _end(access, nodes):
                    has_ended = True
                    continue
                kept.setdefault(str(bucket.tenant_id), []).extend((access.identifier, access.wording))
            if has_ended and policy and not bucket.documents.filter(kind__in=_OBSTACLES).exists():
                for access in _replace(bucket, policy, origin):
                    given.append(access.identifier)
                    kept.setdefault(str(bucket.tenant_id), []).extend((access.identifier, access.wording))
        AppliedFile.objects.filter(**own).delete()
        if kept:
            AppliedFile.objects.create(**own, access=kept)
        node_claims.record(origin, node_claims.BUCKETS, given)


def _statements(bucket: Bucket, origin: AuditOrigin) -> list[Access]:
    return [each for each in access_of_bucket(bucket, origin) if each.setting[0] == "policy"]


def _replace(bucket: Bucket, policy: str, origin: AuditOrigin) -> list[Access]:
    """Give the bucket the policy that has taken the place of the ended one."""
    bucket_documents.change(bucket, DocumentKind.POLICY, lambda _: policy, origin=origin)
    return _statements(bucket, origin)


def _end(access: Access, nodes: node_claims.OtherNodes) -> bool:
    """Return whether the access has ended."""
    assert access.end is not None
    details = {"path": access.path, "detail": access.detail}
    if givers := nodes.may_give(access.identifier):
        reason = f"These nodes may still give it: {', '.join(givers)}."
    else:
        try:
            with both_databases():
                access.end()
        except DomainError as error:
            reason = str(error)
        else:
            logger.warning("Anonymous access has ended, because it has left DEFAULT_BUCKETS", extra=details)
            return True
    logger.warning("Access that has left DEFAULT_BUCKETS still works", extra=details | {"reason": reason})
    return False
