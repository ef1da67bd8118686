"""Gives REST views access to a bucket's objects through the S3 gateway, acting as an identity of its tenant."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from rest_framework.exceptions import APIException
from rest_framework.request import Request

from control.api.audit_origin import origin_of
from control.api.authentication import scope_of
from control.deployment import get_deployment
from control.models import AdminUser, Bucket, TokenScope
from control.object_access.client import BucketClient, GatewayError
from control.object_access.identities import get_identity, signing_key
from control.object_access.openings import record_opening
from control.store_access import StoreTimeout
from dataplane.errors import Unavailable

SIGNED_SECONDS: Final = 60
IDENTITY_HELP: Final = (
    "`app:NAME` or `role:NAME` of the bucket's tenant, whose permissions count, or `administrator`, who has every "
    "grant. The default is the tenant's app `root` if it has a key, and otherwise `administrator`."
)


def bucket_client(
    request: Request, bucket: Bucket, identity: str = "", *, seconds: int = SIGNED_SECONDS
) -> BucketClient:
    """Return a client for the bucket that acts as `identity` and is valid for `seconds`.

    Raises `NoSuchResource` if there is no such identity, and `Unavailable` if this process does not serve objects.
    """
    deployment = get_deployment()
    if deployment.store is None:
        raise Unavailable("This process does not serve objects.")
    chosen = get_identity(bucket.tenant_id, identity)
    assert isinstance(request.user, AdminUser), "only they are let in"
    key = signing_key(
        chosen,
        request.user,
        region=deployment.store.region,
        key_ring=deployment.key_ring,
        seconds=seconds,
        read_only=scope_of(request) is not TokenScope.ADMIN,
    )
    if chosen.is_administrator:
        record_opening(origin_of(request), bucket)
    return BucketClient(bucket.name, key, deployment.store, request.META.get("REMOTE_ADDR", ""))


@contextmanager
def translate_s3_errors() -> Iterator[None]:
    """Translate S3 errors to REST API errors with the same HTTP status."""
    try:
        yield
    except StoreTimeout as error:
        raise Unavailable(str(error)) from error
    except GatewayError as error:
        refusal = APIException(str(error), code=error.code)
        refusal.status_code = error.status
        raise refusal from error
