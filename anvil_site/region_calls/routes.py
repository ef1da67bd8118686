"""Decides which region must answer a request for the console or the REST API.

What needs only the global database stays where it arrives. So a bucket's access and quota can be changed while its
region is down.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest
from rest_framework.exceptions import APIException
from rest_framework.request import Request

from control.admin.identity.access_check import ACCESS_CHECK
from control.admin.object_browser.bucket_tabs import url_name
from control.admin.tenancy import tenant_of
from control.bucket_settings.tabs import QUOTA
from control.deployment import get_deployment
from control.explanations import bucket_of
from control.menu import REGION_CHOICE, has_region_choice
from control.models import AdminUser, Bucket, Region
from control.object_access.member_folders import may_have_folders
from control.services.topology import regions
from dataplane.errors import DomainError

_READS: Final = ("GET", "HEAD")
_S3_ROUTES: Final = ("bucket-objects", "bucket-presign", "search")
"""The REST routes that only make S3 requests."""


class Route(NamedTuple):
    region: str
    bucket: Bucket | None = None
    is_optional: bool = False
    """Whether this region can answer too, if less exactly."""


def is_rest(request: HttpRequest) -> bool:
    return request.path_info.startswith("/api/")


def find_route(request: HttpRequest, view: Callable[..., Any], arguments: Mapping[str, Any]) -> Route | None:
    """Return the other region that must answer, or None. A caller who may not know of the bucket is refused here."""
    name = request.resolver_match.url_name or "" if request.resolver_match else ""
    if is_rest(request):
        try:
            return _rest_route(copy.copy(request), name, view, arguments)  # Authentication replaces its user.
        except APIException, DomainError, PermissionDenied, Http404:
            return None  # The view says what is wrong.
    user = request.user
    if isinstance(user, AdminUser) and user.is_staff and (route := _console_route(request, name, arguments)):
        return route if _may_know(user, route.bucket) else None
    return None


def _console_route(request: HttpRequest, name: str, arguments: Mapping[str, Any]) -> Route | None:
    if "bucket" in arguments:
        return None if name == url_name(QUOTA.name) else _to_bucket(name=arguments["bucket"])
    if name in ("control_bucket_overview", "control_bucket_delete"):
        return _to_bucket(pk=_number(arguments.get("pk") or arguments.get("object_id")))
    if name == "control_bucket_add" and request.method == "POST":
        return _to_region(pk=_number(request.POST.get("region")))
    if name == ACCESS_CHECK:
        given = request.POST if request.method == "POST" else request.GET
        return _to_bucket(name=bucket_of(given.get("action", "").strip(), given.get("resource", "")), is_optional=True)
    if has_region_choice(name) and tenant_of(request) is None:
        return _to_region(name=request.session.get(REGION_CHOICE))
    return None


def _rest_route(request: HttpRequest, name: str, view: Any, arguments: Mapping[str, Any]) -> Route | None:
    if not name.startswith("bucket-") and name not in ("search", "statistics"):
        return None
    instance = view.cls(**view.initkwargs)
    instance.action_map, instance.args, instance.kwargs = getattr(view, "actions", {}), (), arguments
    instance.request = asked = instance.initialize_request(request)
    route = _rest_target(asked, name, arguments)
    if route is None:
        return None
    instance.check_permissions(asked)
    if name in _S3_ROUTES and route.region in regions.outdated():
        others = get_deployment().other_regions
        if others and not others.endpoint_for_clients(route.region):
            return None  # CROSS_REGION=proxy reaches nodes of 0.4.0.
    return route if isinstance(asked.user, AdminUser) and _may_know(asked.user, route.bucket) else None


def _rest_target(request: Request, name: str, arguments: Mapping[str, Any]) -> Route | None:
    def field(key: str) -> object:
        return request.data.get(key) if request.method == "POST" and isinstance(request.data, dict) else None

    match name:
        case "search":
            return _to_bucket(name=field("bucket"))
        case "statistics":
            return _to_bucket(name=request.query_params.get("bucket"))
        case "bucket-list":
            return _to_region(name=field("region"))
        case "bucket-detail" if request.method not in (*_READS, "DELETE"):
            return None
        case _:
            is_optional = name == "bucket-detail" and request.method in _READS
            return _to_bucket(name=arguments.get("name"), is_optional=is_optional)


def _to_bucket(*, is_optional: bool = False, **lookup: object) -> Route | None:
    rows = Bucket.objects.select_related("region").exclude(region__name=get_deployment().regional.region)
    bucket = rows.filter(**_usable(lookup)).first() if _usable(lookup) else None
    return None if bucket is None else Route(bucket.region.name, bucket, is_optional)


def _to_region(**lookup: object) -> Route | None:
    rows = Region.objects.exclude(name=get_deployment().regional.region)
    region = rows.filter(**_usable(lookup)).first() if _usable(lookup) else None
    return None if region is None or regions.missing_node_advice(region.name) else Route(region.name)


def _usable(lookup: Mapping[str, object]) -> Mapping[str, object]:
    """Return the lookup as the views would read it, or nothing if no row can match."""
    [(field, value)] = lookup.items()
    if isinstance(value, str) and value.isascii() and "\0" not in value:
        return {field: value.strip()} if value else {}
    return lookup if type(value) is int else {}


def _number(value: object) -> int | None:
    text = str(value)
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 19 else None


def _may_know(user: AdminUser, bucket: Bucket | None) -> bool:
    if bucket is None:
        return True
    if user.tenant_id not in (None, bucket.tenant_id):
        return False
    return not user.is_member or may_have_folders(user, bucket)
