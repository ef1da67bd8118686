"""Base views of the object browser, which resolve the bucket and the identity that the console user acts as."""

from __future__ import annotations

import logging
from http import HTTPStatus
from typing import Any, NamedTuple, cast
from urllib.parse import urlencode

from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.http.response import HttpResponseBase
from django.template.response import TemplateResponse
from django.urls import reverse
from django.views.generic import View

from anvil.s3.errors import S3ResponseError
from control.admin.base import origin_of
from control.deployment import get_deployment
from control.models import AdminUser, Bucket, BucketPhase
from control.object_access.client import DELIMITER, BucketClient, GatewayError
from control.object_access.identities import ActingIdentity, get_identity, list_identities, member_identity, signing_key
from control.object_access.listings import parent_folder
from control.object_access.member_folders import MemberFolders, member_principal, tenant_buckets
from control.object_access.openings import record_opening
from control.object_access.signing import SigningKey
from control.store_access import StoreAccess, StoreTimeout, browser_endpoint
from dataplane.errors import NoSuchResource

logger = logging.getLogger("control.admin.object_browser.views")

SESSION_SECONDS = 12 * 3600
"""The lifetime of the key that signs a page's URLs. It must cover the many requests of a playing video."""
FOLDER, SEARCH = "control_folder", "control_search"
_MEMBER_TEMPLATE = "control/admin/member_buckets.html"
IDENTITY_PARAM = "as"
"""The query parameter that selects the acting identity. It is omitted for the default identity."""


class Breadcrumb(NamedTuple):
    name: str
    url: str


class FolderLink(NamedTuple):
    bucket: str
    prefix: str

    @property
    def name(self) -> str:
        return f"{self.bucket}/{self.prefix}" if self.prefix else self.bucket

    @property
    def url(self) -> str:
        url = reverse(f"admin:{FOLDER}", args=[self.bucket])
        return f"{url}?{urlencode({'prefix': self.prefix})}" if self.prefix else url


def require_store() -> StoreAccess:
    access = get_deployment().store
    if access is None:
        raise StoreTimeout("This process does not serve objects.")
    return access


def console_key(request: HttpRequest, identity: ActingIdentity, seconds: int) -> SigningKey:
    """Issue a temporary credential with which the signed-in user acts as the identity."""
    user, region = cast(AdminUser, request.user), require_store().region
    return signing_key(identity, user, region=region, key_ring=get_deployment().key_ring, seconds=seconds)


def console_client(request: HttpRequest, bucket: str, key: SigningKey) -> BucketClient:
    """Return a client whose requests count as coming from the user's browser."""
    return BucketClient(bucket, key, require_store(), request.META.get("REMOTE_ADDR", ""))


def may_write(request: HttpRequest) -> bool:
    """Return whether the user's role is offered write actions. The store still authorizes each request."""
    return isinstance(request.user, AdminUser) and request.user.can_change_objects


def store_endpoint(request: HttpRequest, access: StoreAccess) -> str:
    """Return the URL at which the user's browser can reach the S3 API."""
    return browser_endpoint(request.get_host(), access)


def page_origin(request: HttpRequest) -> str:
    return f"{request.scheme}://{request.get_host()}"


class BucketView(View):
    """The base view for pages about one bucket. It renders errors from the store as an error page."""

    admin: ModelAdmin[Any] | None = None
    bucket: Bucket
    objects: BucketClient
    identity: ActingIdentity | None = None
    identities: list[ActingIdentity] = []
    member_folders: MemberFolders | None = None
    """The folders that the user can open if the user is a member, and None for administrators."""

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        assert self.admin is not None
        user = cast(AdminUser, request.user)
        if user.is_member:
            rows = tenant_buckets(user)
        elif self.admin.has_view_permission(request):
            rows = self.admin.get_queryset(request).select_related("tenant").exclude(state=BucketPhase.CREATING)
        else:
            raise PermissionDenied
        row = rows.filter(name=kwargs.pop("bucket")).first()
        if row is None:
            raise Http404("There is no such bucket.")
        self.bucket = row
        try:
            if user.is_member:
                return self._dispatch_member(request, user, *args, **kwargs)
            self._select_identity(request)
            return super().dispatch(request, *args, **kwargs)
        except NoSuchResource as error:
            return self.refuse(request, HTTPStatus.NOT_FOUND, str(error))
        except GatewayError as error:
            return self.refuse(request, error.status, f"{error} ({error.code})" if error.code else str(error))
        except S3ResponseError as error:
            return self.refuse(request, error.http_status, error.message)
        except StoreTimeout as error:
            logger.warning("The console got no reply from the store", exc_info=True)
            return self.refuse(request, HTTPStatus.SERVICE_UNAVAILABLE, str(error))

    def _dispatch_member(self, request: HttpRequest, member: AdminUser, *args: Any, **kwargs: Any) -> HttpResponseBase:
        """Serve a member, who cannot choose an identity. A bucket with nothing to list appears not to exist."""
        self.identity = member_identity(member)
        self.identities = [self.identity]
        self.objects = self.bucket_client(request, SESSION_SECONDS)
        folders = self.member_folders = MemberFolders(member_principal(member), self.bucket, self.objects)
        if next(folders.listable(), None) is None:
            raise Http404("There is no such bucket.")
        try:
            return super().dispatch(request, *args, **kwargs)
        except GatewayError as error:
            page = request.resolver_match.url_name if request.resolver_match else ""
            if error.status != HTTPStatus.FORBIDDEN or request.method != "GET" or page not in (FOLDER, SEARCH):
                raise
            return self._lead_to_folders(request, folders)

    def _lead_to_folders(self, request: HttpRequest, folders: MemberFolders) -> HttpResponse:
        """Respond to a denied listing or search with the folders that the member can open instead."""
        prefix = request.GET.get("prefix", "")
        below = [each for each in folders.listable(prefix) if each != prefix]
        if len(below) == 1:
            query = {"prefix": below[0]} | ({"q": request.GET["q"]} if "q" in request.GET else {})
            return HttpResponseRedirect(f"{request.path}?{urlencode(query)}")
        context = {
            "folder_links": [FolderLink(self.bucket.name, each) for each in below or folders.listable()],
            "refusal": "" if below else "You do not have access to this. Ask an administrator if you need it.",
        }
        return self.render(request, _MEMBER_TEMPLATE, context, status=HTTPStatus.OK if below else HTTPStatus.FORBIDDEN)

    def _select_identity(self, request: HttpRequest) -> None:
        require_store()
        self.identities = list_identities(self.bucket.tenant_id)
        self.identity = get_identity(self.bucket.tenant_id, request.GET.get(IDENTITY_PARAM, ""))
        if not self.bucket.tenant.enabled:
            message = f"The tenant {self.bucket.tenant.name} is disabled, so nobody can open its buckets."
            raise GatewayError(HTTPStatus.CONFLICT, "", message)
        if self.identity.is_administrator:
            record_opening(origin_of(request), self.bucket)
        self.objects = self.bucket_client(request, SESSION_SECONDS)

    @property
    def acting_as(self) -> str:
        """The name of the acting identity, for the audit trail."""
        return "" if self.identity is None else self.identity.value

    def key_of(self, request: HttpRequest) -> str:
        """Return the object key from the query string. Raises `Http404` if it is missing."""
        key = request.GET.get("key", "")
        if not key:
            raise Http404("The address names no object.")
        return key

    def bucket_client(self, request: HttpRequest, seconds: int) -> BucketClient:
        """Return a client for the bucket whose presigned URLs are valid for at most `seconds`."""
        assert self.identity is not None
        return console_client(request, self.bucket.name, console_key(request, self.identity, seconds))

    def offers_writes(self, request: HttpRequest) -> bool:
        """Return whether the page shows the controls that modify objects. The store still authorizes each request."""
        if self.member_folders is None:
            return may_write(request)
        return self.member_folders.offers_writes(request.GET.get("key") or request.GET.get("prefix", ""))

    def refuse(self, request: HttpRequest, status: int, text: str) -> HttpResponse:
        status = max(status, HTTPStatus.BAD_REQUEST)  # A browser cannot follow an S3 redirect to another region.
        key = request.GET.get("key", "")
        context = {
            "refusal": text,
            "denied": status == HTTPStatus.FORBIDDEN,
            "is_outage": status >= HTTPStatus.INTERNAL_SERVER_ERROR,
            "folder_url": key and self.address(FOLDER, prefix=parent_folder(key)),
        }
        template = _MEMBER_TEMPLATE if cast(AdminUser, request.user).is_member else "control/admin/objects_refused.html"
        return self.render(request, template, context, status=status)

    def render(
        self, request: HttpRequest, template: str, context: dict[str, Any], *, status: int = 200
    ) -> TemplateResponse:
        assert self.admin is not None
        access = get_deployment().store
        return TemplateResponse(
            request,
            template,
            {
                **self.admin.admin_site.each_context(request),
                "title": "Object browser",
                "subtitle": self.bucket.name,
                "bucket": self.bucket,
                "identity": self.identity,
                "identities": self.identities,
                "endpoint": store_endpoint(request, access) if access else "",
                "may_write": self.offers_writes(request),
                "sign_url": self.address("control_upload"),
                "download_url": self.address("control_download"),
                "deletion_url": self.address("control_deletion"),
                **context,
            },
            status=status,
        )

    def crumbs(self, prefix: str) -> list[Breadcrumb]:
        """Return the breadcrumbs for the bucket and for each folder in `prefix`, which may be an object key."""
        crumbs = [Breadcrumb(self.bucket.name, self.address(FOLDER))]
        begin = 0
        while (end := prefix.find(DELIMITER, begin)) >= 0:
            crumbs.append(Breadcrumb(prefix[begin:end], self.address(FOLDER, prefix=prefix[: end + 1])))
            begin = end + 1
        return crumbs

    def address(self, name: str, **parameters: str) -> str:
        """Return the URL of another page for this bucket, preserving the acting identity."""
        url = reverse(f"admin:{name}", args=[self.bucket.name])
        if self.identity is not None and self.identity not in self.identities[:1]:
            parameters[IDENTITY_PARAM] = self.identity.value
        given = {key: value for key, value in parameters.items() if value}
        return f"{url}?{urlencode(given)}" if given else url


class BucketJsonView(BucketView):
    """The base view for JSON endpoints that the pages' scripts call."""

    def refuse(self, request: HttpRequest, status: int, text: str) -> HttpResponse:
        return JsonResponse({"error": text}, status=max(status, HTTPStatus.BAD_REQUEST))

    def malformed_request(self) -> HttpResponse:
        return self.refuse(
            self.request, HTTPStatus.BAD_REQUEST, "The request is not the JSON object that was expected."
        )
