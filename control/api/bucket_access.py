"""Gives REST views access to a bucket's objects through the S3 gateway, acting as an identity of its tenant."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from rest_framework.exceptions import APIException
from rest_framework.request import Request

from control.api.authentication import scope_of
from control.deployment import get_deployment
from control.models import AdminUser, Bucket, TokenScope
from control.object_access.client import BucketClient, GatewayError
from control.object_access.identities import ActingIdentity, get_identity, list_identities, signing_key
from control.store_access import StoreTimeout
from dataplane.errors import NoSuchResource, Unavailable

SIGNED_SECONDS: Final = 60
IDENTITY_HELP: Final = (
    "`app:NAME` or `role:NAME` of the bucket's tenant, whose permissions count; else its app `root`, or the first that "
    "has a credential."
)


def resolve_identity(bucket: Bucket, identity: str) -> ActingIdentity:
    """Return the named identity, or the tenant's default one if the name is empty. Raises `NoSuchResource`."""
    if identity:
        return get_identity(bucket.tenant_id, identity)
    if found := list_identities(bucket.tenant_id):
        return found[0]
    raise NoSuchResource("app with an enabled credential in the tenant", bucket.tenant.name)


def bucket_client(
    request: Request, bucket: Bucket, identity: str = "", *, seconds: int = SIGNED_SECONDS
) -> BucketClient:
    """Return a client for the bucket that acts as `identity` and is valid for `seconds`.

    Raises `NoSuchResource` if there is no such identity, and `Unavailable` if this process does not serve objects.
    """
    deployment = get_deployment()
    if deployment.store is None:
        raise Unavailable("This process does not serve objects.")
    chosen = resolve_identity(bucket, identity)
    assert isinstance(request.user, AdminUser), "only they are let in"
    key = signing_key(
        chosen,
        request.user,
        region=deployment.store.region,
        key_ring=deployment.key_ring,
        seconds=seconds,
        read_only=scope_of(request) is not TokenScope.ADMIN,
    )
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
