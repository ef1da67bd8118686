"""The appearance and navigation of the Django admin (django-unfold)."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest
from django.templatetags.static import static
from django.urls import reverse
from django.utils.module_loading import import_string

_NAVIGATION = {
    "": (
        ("Overview", "space_dashboard", "index"),
        ("Cluster", "lan", "control_cluster"),
        ("Repair", "health_and_safety", "control_repair"),
    ),
    "Storage": (
        ("Buckets", "inventory_2", "control_bucket_changelist"),
        ("Object browser", "folder_open", "control_objects"),
        ("Search indexes", "manage_search", "control_indexes"),
        ("Shared SQLite files", "sync", "metadata_personaldbgrouprow_changelist"),
        ("Webhooks", "notifications", "control_webhook_changelist"),
        ("Remote endpoints", "cloud_sync", "control_remote_changelist"),
        ("Stores", "hard_drive", "control_store_changelist"),
        ("Nodes", "dns", "control_node_changelist"),
        ("Regions", "public", "control_region_changelist"),
    ),
    "Access": (
        ("Tenants", "apartment", "control_tenant_changelist"),
        ("Apps", "widgets", "control_app_changelist"),
        ("Credentials", "key", "control_credential_changelist"),
        ("Grants", "verified_user", "control_grant_changelist"),
        ("Encryption keys", "lock", "control_encryptionkey_changelist"),
        ("Groups", "groups", "control_iamgroup_changelist"),
        ("Roles", "badge", "control_iamrole_changelist"),
        ("Policies", "policy", "control_iampolicy_changelist"),
        ("Identity providers", "fingerprint", "control_openidprovider_changelist"),
        ("Access check", "rule", "control_access_check"),
    ),
    "Operation": (
        ("Live requests", "monitoring", "control_trace"),
        ("Logs", "receipt_long", "control_logs"),
        ("Tasks", "checklist", "metadata_taskrow_changelist"),
        ("Leases", "schedule", "metadata_leaserow_changelist"),
        ("Audit trail", "history", "control_auditentry_changelist"),
        ("Console users", "group", "control_adminuser_changelist"),
    ),
}
"""The sidebar entries by group: title, icon (from Material Symbols, bundled with unfold) and URL name."""


def navigation(request: HttpRequest) -> list[dict[str, Any]]:
    """Return the sidebar entries available to the user.

    This is a callback because Django loads settings before URLs and models.
    """
    is_offered = import_string("control.admin.tenancy.is_in_menu")
    groups = [
        {"title": group, "items": [_navigation_item(request, *line) for line in lines if is_offered(request, line[2])]}
        for group, lines in _NAVIGATION.items()
    ]
    return [group for group in groups if group["items"]]


def _navigation_item(request: HttpRequest, title: str, icon: str, url_name: str) -> dict[str, Any]:
    url = reverse(f"admin:{url_name}")
    # URLs are nested, so the active entry is the longest one that is a prefix of the path.
    urls = (reverse(f"admin:{name}") for lines in _NAVIGATION.values() for _, _, name in lines)
    active = max((each for each in urls if request.path.startswith(each)), key=len, default="")
    return {"title": title, "icon": icon, "link": url, "active": lambda _: url == active}


UNFOLD = {
    "SITE_TITLE": "Anvil",
    "SITE_HEADER": "Anvil",
    "SITE_SUBHEADER": "object store",
    "SITE_URL": None,
    "SITE_ICON": lambda request: static("control/anvil.svg"),
    "SITE_FAVICONS": [
        {"rel": "icon", "type": "image/svg+xml", "href": lambda request: static("control/anvil.svg")},
    ],
    "STYLES": [lambda request: static("control/console.css"), lambda request: static("control/charts.css")],
    "SHOW_HISTORY": False,  # The audit trail has the history, including changes by commands, apps and the REST API.
    "SHOW_VIEW_ON_SITE": False,
    "DASHBOARD_CALLBACK": "control.admin.dashboard.fill",
    "SIDEBAR": {"navigation": navigation},
    "COLORS": {
        "primary": {
            "50": "oklch(97% .014 254.604)",
            "100": "oklch(93.2% .032 255.585)",
            "200": "oklch(88.2% .059 254.128)",
            "300": "oklch(80.9% .105 251.813)",
            "400": "oklch(70.7% .165 254.624)",
            "500": "oklch(62.3% .214 259.815)",
            "600": "oklch(54.6% .245 262.881)",
            "700": "oklch(48.8% .243 264.376)",
            "800": "oklch(42.4% .199 265.638)",
            "900": "oklch(37.9% .146 265.522)",
            "950": "oklch(28.2% .091 267.935)",
        },
    },
}
