"""Ends the anonymous access that has left DEFAULT_BUCKETS. The option is recorded like a file of that name."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from django.db.models import Q

from anvil_site.apply import node_claims
from anvil_site.apply.live_access import Access, access_of_bucket
from anvil_site.apply.transaction import both_databases, policy_statements
from anvil_site.configuration.provisioning_options import DefaultBucket
from anvil_site.node.start.default_buckets import policy_of
from control.deployment import get_deployment
from control.models import AppliedFile, Bucket, BucketPhase
from control.services.buckets import bucket_documents
from control.services.origin import AuditOrigin
from control.services.provisioning import DEFAULT_TENANT
from control.services.provisioning_lock import lock_provisioning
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
        review = _Review(
            origin,
            earlier=_names(AppliedFile.objects.filter(**own)),
            in_files=_names(AppliedFile.in_force().exclude(**own)),
            nodes=node_claims.OtherNodes(origin, node_claims.BUCKETS),
        )
        ids = [each.split(":")[2] for each in review.earlier if each.startswith("1:policy:")]
        rows = Bucket.objects.filter(tenant__name=DEFAULT_TENANT, region__name=region, state=BucketPhase.READY)
        kept: dict[str, list[str]] = {}
        for bucket in rows.filter(Q(name__in=wanted) | Q(pk__in=ids)):
            for name in review.of_bucket(bucket, wanted.get(bucket.name, "")):
                kept.setdefault(str(bucket.tenant_id), []).append(name)
        if kept:  # An unchanged record must stay as it is, or a region that is cut off could not start.
            AppliedFile.objects.update_or_create(region=region, name=node_claims.BUCKETS, defaults={"access": kept})
        else:
            AppliedFile.objects.filter(**own).delete()
        node_claims.record(origin, node_claims.BUCKETS, review.given)


@dataclass(slots=True)
class _Review:
    origin: AuditOrigin
    earlier: set[str]
    in_files: set[str]
    nodes: node_claims.OtherNodes
    given: list[str] = field(default_factory=list)

    def of_bucket(self, bucket: Bucket, policy: str) -> Iterator[str]:
        """Yield the names that stay in the record. A bucket whose policy this option has ended can get one again."""
        marker, wanted = f"1:policy:{bucket.pk}:ended", policy_statements(policy, "Allow")
        has_ended = marker in self.earlier
        for access in _statements(bucket, self.origin):
            names = {access.identifier, access.wording}
            if access.identity not in wanted and access.identifier in self.earlier and not names <= self.in_files:
                if _end(access, self.nodes):
                    has_ended = True
                else:
                    yield from sorted(names)
        if has_ended and not bucket.documents.filter(kind__in=_OBSTACLES).exists():
            if policy:
                bucket_documents.change(bucket, DocumentKind.POLICY, lambda _: policy, origin=self.origin)
            else:
                yield marker
        for access in (each for each in _statements(bucket, self.origin) if each.identity in wanted):
            self.given.append(access.identifier)
            yield from (access.identifier, access.wording)


def _names(files: Iterable[AppliedFile]) -> set[str]:
    return {name for file in files for name in chain(*file.access.values())}


def _statements(bucket: Bucket, origin: AuditOrigin) -> list[Access]:
    return [each for each in access_of_bucket(bucket, origin) if each.setting[0] == "policy"]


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
