"""Settings for installed applications, middleware, templates, static files and time zones."""

from __future__ import annotations

import os
from pathlib import Path

from anvil_durability.databases.database_urls import READ_ONLY_VARIABLE

BASE_DIR = Path(__file__).resolve().parents[2]

INSTALLED_APPS = [
    "unfold",  # This must precede the admin, whose templates it overrides.
    "unfold.contrib.filters",
    "django.contrib.admin.apps.SimpleAdminConfig",  # urls.py runs autodiscovery, so other processes skip it.
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.staticfiles",
    "rest_framework",
    "django_filters",
    "drf_spectacular",
    "drf_spectacular_sidecar",
    "control",
    "rest_framework.authtoken",  # The tokens of earlier releases. It follows control, which overrides its command.
    "dataplane.metadata",
    "anvil_site",
]
if READ_ONLY_VARIABLE in os.environ:
    INSTALLED_APPS = [
        "django.contrib.auth",
        "django.contrib.contenttypes",
        "control",
        "dataplane.metadata",
        "anvil_site",
    ]

MIDDLEWARE = [
    "control.request_ids.RequestIdMiddleware",
    "django.middleware.security.SecurityMiddleware",
    "control.sign_in.submissions.SubmissionRecorder",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "control.redirects.SlashMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "anvil_site.web.region_gate.RegionGate",
    "control.time_zones.TimeZoneMiddleware",
    "control.sign_in.submissions.SubmissionGate",
    "control.sign_in.member_gate.MemberGate",
    "anvil_site.region_calls.middleware.RegionForwarder",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
]

TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "DIRS": [BASE_DIR / "control" / "templates"],  # These override some of unfold's templates.
        "APP_DIRS": True,
        "OPTIONS": {
            "builtins": ["control.template_filters"],
            "context_processors": [
                "django.template.context_processors.request",
                "django.template.context_processors.tz",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
                "control.sign_in.oidc.template_context",
            ],
        },
    },
]

ROOT_URLCONF = "anvil_site.urls"
AUTH_USER_MODEL = "control.AdminUser"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

LANGUAGE_CODE = "en-us"
TIME_ZONE = "UTC"
USE_I18N = True
USE_TZ = True
FORMAT_MODULE_PATH = ["anvil_site.formats"]

# static_files.py serves these from the installed packages, so collectstatic is not needed.
STORAGES = {"staticfiles": {"BACKEND": "anvil_site.web.static_files.PrefixedStorage"}}
