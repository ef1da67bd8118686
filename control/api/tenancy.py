"""Limits what a tenant admin's requests can name, list and refer to, so that other tenants' rows seem not to exist."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from django.db.models import Model, QuerySet
from rest_framework.relations import RelatedField
from rest_framework.request import Request

from control.api.permissions import tenant_of
from control.models import App, Bucket, BucketAccess, Credential, Grant, Region, Tenant
from control.services.lookup import get_bucket
from dataplane.errors import NoSuchBucket

if TYPE_CHECKING:
    from rest_framework.generics import GenericAPIView

    Base = GenericAPIView[Any]
else:
    Base = object

STANDARD_ACTIONS: Final = ("list", "retrieve", "create", "partial_update", "destroy")
_TENANT_PATHS: Final[dict[type[Model], str]] = {
    Tenant: "pk",
    App: "tenant",
    Bucket: "tenant",
    BucketAccess: "bucket__tenant",
    Credential: "app__tenant",
    Grant: "app__tenant",
}


def visible_rows[Row: Model](request: Request, rows: QuerySet[Row]) -> QuerySet[Row]:
    """Return those of the rows that the caller may see. A tenant admin sees none of a model that is not named here."""
    tenant = tenant_of(request)
    if tenant is None or rows.model is Region:
        return rows
    path = _TENANT_PATHS.get(rows.model)
    return rows.none() if path is None else rows.filter(**{path: tenant.pk})


def get_visible_bucket(request: Request, name: str) -> Bucket:
    """Return the named bucket. Raises `NoSuchBucket`, also if the caller may not see it."""
    bucket, tenant = get_bucket(name), tenant_of(request)
    if tenant is not None and bucket.tenant_id != tenant.pk:
        raise NoSuchBucket(name)
    return bucket


class TenantScopedMixin(Base):
    """A view set mixin that limits the rows, and those that a request's fields can refer to, to the caller's tenant."""

    tenant_actions: tuple[str, ...] = STANDARD_ACTIONS

    def get_queryset(self) -> QuerySet[Any]:
        rows = super().get_queryset()
        return rows if getattr(self, "swagger_fake_view", False) else visible_rows(self.request, rows)

    def get_serializer(self, *args: Any, **kwargs: Any) -> Any:
        serializer: Any = super().get_serializer(*args, **kwargs)
        for field in serializer.fields.values() if "data" in kwargs else ():
            if isinstance(field, RelatedField) and (rows := field.get_queryset()) is not None:
                field.queryset = visible_rows(self.request, rows)
        return serializer
