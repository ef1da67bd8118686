"""The routes of `/api/v1/`, including its OpenAPI document and documentation page."""

from __future__ import annotations

from typing import Any

from django.urls import include, path, re_path
from drf_spectacular.views import SpectacularAPIView, SpectacularSwaggerView
from rest_framework.exceptions import NotFound
from rest_framework.request import Request
from rest_framework.routers import SimpleRouter
from rest_framework.views import APIView

from control.api.v1.access import AccessViewSet
from control.api.v1.apps import AppViewSet, CredentialViewSet, GrantViewSet
from control.api.v1.audit import AuditEntryViewSet
from control.api.v1.buckets import BucketViewSet
from control.api.v1.cluster import ClusterView, RepairPauseView, RepairResumeView
from control.api.v1.encryption_keys import EncryptionKeyViewSet
from control.api.v1.logs import LogLineViewSet
from control.api.v1.metrics import MetricsView
from control.api.v1.onboarding import OnboardingView
from control.api.v1.personaldb import PersonalDbKeyRevocationView, PersonalDbKeysView
from control.api.v1.regions import CellViewSet, NodeViewSet, RegionViewSet, StoreViewSet
from control.api.v1.remotes import RemoteViewSet
from control.api.v1.repair import RepairRunView, RepairView
from control.api.v1.search import SearchView
from control.api.v1.statistics import StatisticsView
from control.api.v1.tasks import LeaseViewSet, TaskViewSet
from control.api.v1.tenants import TenantViewSet
from control.api.v1.tiers import TierViewSet
from control.api.v1.token import TokenView, TokenViewSet
from control.api.v1.usage import UsageView
from control.api.v1.users import UserViewSet
from control.api.v1.webhooks import WebhookViewSet

router = SimpleRouter()
router.register("regions", RegionViewSet)
router.register("cells", CellViewSet)
router.register("nodes", NodeViewSet)
router.register("stores", StoreViewSet)
router.register("tenants", TenantViewSet)
router.register("apps", AppViewSet)
router.register("credentials", CredentialViewSet)
router.register("access", AccessViewSet)
router.register("grants", GrantViewSet)
router.register("buckets", BucketViewSet)
router.register("encryption-keys", EncryptionKeyViewSet)
router.register("webhooks", WebhookViewSet)
router.register("remotes", RemoteViewSet)
router.register("tiers", TierViewSet)
router.register("users", UserViewSet)
router.register("tokens", TokenViewSet)
router.register("audit", AuditEntryViewSet)
router.register("tasks", TaskViewSet, basename="task")
router.register("leases", LeaseViewSet, basename="lease")
router.register("logs", LogLineViewSet, basename="log")


class NotFoundView(APIView):
    """A catch-all view that responds to unknown paths with a 404 problem document."""

    schema = None

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        raise NotFound(f"Not found: {request.path}. /api/v1/docs/ lists all endpoints.")


urlpatterns = [
    path("", include(router.urls)),
    path("iam/", include("control.api.v1.iam.urls")),
    path("repair/", RepairView.as_view(), name="repair"),
    path("repair/run/", RepairRunView.as_view(), name="repair-run"),
    path("repair/pause/", RepairPauseView.as_view(), name="repair-pause"),
    path("repair/resume/", RepairResumeView.as_view(), name="repair-resume"),
    path("search/", SearchView.as_view(), name="search"),
    path("personaldb/keys/", PersonalDbKeysView.as_view(), name="personaldb-keys"),
    path("personaldb/keys/<str:name>/revoke/", PersonalDbKeyRevocationView.as_view(), name="personaldb-key-revocation"),
    path("metrics/", MetricsView.as_view(), name="metrics"),
    path("statistics/", StatisticsView.as_view(), name="statistics"),
    path("usage/", UsageView.as_view(), name="usage"),
    path("cluster/", ClusterView.as_view(), name="cluster"),
    path("onboarding/", OnboardingView.as_view(), name="onboarding"),
    path("token/", TokenView.as_view(), name="api-token"),
    path("schema/", SpectacularAPIView.as_view(), name="api-schema"),
    path("docs/", SpectacularSwaggerView.as_view(url_name="api-schema"), name="api-docs"),
    # Match only paths with a trailing slash, so that Django can still append a missing one.
    re_path(r"^(?:.*/)?$", NotFoundView.as_view()),
]
