"""Creates the buckets of DEFAULT_BUCKETS, with the anonymous policies that `mc anonymous set` would give them."""

from __future__ import annotations

import contextlib
import json
import logging
from collections.abc import Sequence
from typing import Final

from anvil_site.configuration.provisioning_options import DefaultBucket
from control.deployment import get_deployment
from control.models import DefaultBucketName, Tenant
from control.services.buckets import buckets
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import BucketAlreadyExists, BucketAlreadyOwnedByYou, InvalidArgument, OperationAborted

logger = logging.getLogger("anvil_site.node.start.default_buckets")

_WRITE_ACTIONS: Final = ("AbortMultipartUpload", "DeleteObject", "ListMultipartUploadParts", "PutObject")
_ANONYMOUS_ACTIONS: Final[dict[str, tuple[Sequence[str], Sequence[str]]]] = {
    "download": (("GetBucketLocation", "ListBucket"), ("GetObject",)),
    "upload": (("GetBucketLocation", "ListBucketMultipartUploads"), _WRITE_ACTIONS),
    "public": (("GetBucketLocation", "ListBucket", "ListBucketMultipartUploads"), ("GetObject", *_WRITE_ACTIONS)),
}
"""The actions that each policy allows on the bucket and on its objects."""


def create_default_bucket(bucket: DefaultBucket, tenant: Tenant | None, origin: AuditOrigin) -> None:
    """Create the bucket together with its policy, unless the tenant has it already. Raise `DomainError`."""
    if tenant is None:
        reason = "there is no tenant named `default` to own it. Set ROOT_USER and ROOT_PASSWORD, or create that tenant."
        raise InvalidArgument("default bucket", bucket.name, reason)
    regional, policy = get_deployment().regional, policy_of(bucket)
    documents = {DocumentKind.POLICY: policy} if policy else {}
    withholds_policy = bool(documents) and DefaultBucketName.objects.filter(name=bucket.name).exists()
    try:
        with contextlib.suppress(BucketAlreadyOwnedByYou):
            buckets.create(
                bucket.name,
                tenant_id=tenant.pk,
                region=regional.region,
                object_lock=False,
                documents={} if withholds_policy else documents,
                origin=origin,
                regional=regional,
            )
            if withholds_policy:
                logger.warning(
                    "A default bucket that was deleted has been created again without anonymous access. Remove it "
                    "from DEFAULT_BUCKETS, or give it a policy",
                    extra={"bucket": bucket.name},
                )
        DefaultBucketName.objects.get_or_create(name=bucket.name)
    except BucketAlreadyExists:
        reason = "another tenant owns a bucket of this name. Remove it from DEFAULT_BUCKETS, or remove its directory."
        raise InvalidArgument("default bucket", bucket.name, reason) from None
    except OperationAborted:
        # Only a running node completes an interrupted operation, so refusing to start would block it forever.
        logger.warning("Skipping a default bucket that is being created or deleted", extra={"bucket": bucket.name})


def policy_of(bucket: DefaultBucket) -> str:
    """Return the text of the bucket's anonymous policy, or "" if it is private."""
    if bucket.anonymous_access not in _ANONYMOUS_ACTIONS:
        return ""
    statements = [
        {
            "Effect": "Allow",
            "Principal": {"AWS": ["*"]},
            "Action": [f"s3:{action}" for action in actions],
            "Resource": [f"arn:aws:s3:::{bucket.name}{suffix}"],
        }
        for actions, suffix in zip(_ANONYMOUS_ACTIONS[bucket.anonymous_access], ("", "/*"), strict=True)
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})
