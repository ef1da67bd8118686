"""Client setup instructions for the overview page and for the page that shows a new credential."""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.http import HttpRequest
from django.urls import reverse

from control.admin.object_browser.views import store_endpoint
from control.admin.tenancy import is_super_admin, tenant_of
from control.client_setup import SnippetSettings, setup_snippets
from control.deployment import get_deployment_or_none
from control.models import App

SETUP_COLLAPSE_VERSIONS = 100
"""The number of object versions from which the setup instructions are collapsed, as they are no longer needed."""


def setup_context(request: HttpRequest, *, access_key: str = "", secret_key: str = "") -> dict[str, Any]:
    """Return the context for `client_setup.html`. Without a key, the snippets read it from the environment."""
    deployment = get_deployment_or_none()
    if deployment is None or (access := deployment.store) is None:
        return {}
    store = SnippetSettings(store_endpoint(request, access), access.region, access_key, secret_key)
    file, tenant_id = access.credentials_file, tenant_of(request)
    apps = App.objects.all() if tenant_id is None else App.objects.filter(tenant_id=tenant_id)
    return {
        "setup_endpoint": store.endpoint,
        "setup_region": store.region,
        "setup_blocks": setup_snippets(store),
        "setup_file": file if file is not None and is_super_admin(request) and file.exists() else None,
        "setup_key_url": reverse(f"admin:control_{'credential' if apps.exists() else 'app'}_add"),
        "setup_may_add_key": admin.site.get_model_admin(App).has_add_permission(request),
        "setup_has_key": bool(access_key),
        "setup_has_api": tenant_id is None,
    }
