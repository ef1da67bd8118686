"""The appearance and navigation of the Django admin (django-unfold)."""

from __future__ import annotations

from django.templatetags.static import static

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
    "SCRIPTS": [lambda request: static("control/time_zone.js"), lambda request: static("control/unfold_changes.js")],
    "SHOW_HISTORY": False,  # The audit trail has the history, including changes by commands, apps and the REST API.
    "SHOW_VIEW_ON_SITE": False,
    "SHOW_BACK_BUTTON": True,
    "DASHBOARD_CALLBACK": "control.admin.dashboard.fill",
    "SIDEBAR": {"navigation": "control.admin.navigation.sidebar"},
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
