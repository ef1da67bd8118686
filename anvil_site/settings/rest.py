"""Settings for Django REST framework and the OpenAPI document of `/api/v1/`."""

from __future__ import annotations

from anvil_site.settings.security import FORCE_SCRIPT_NAME

REST_FRAMEWORK = {
    "DEFAULT_AUTHENTICATION_CLASSES": [
        "control.api.authentication.RestTokenAuthentication",
        "rest_framework.authentication.SessionAuthentication",
    ],
    "DEFAULT_PERMISSION_CLASSES": ["control.api.permissions.MayReadOrAdminister"],
    "EXCEPTION_HANDLER": "control.api.problems.handle",
    "DEFAULT_PAGINATION_CLASS": "control.api.pagination.IdPagination",
    "DEFAULT_FILTER_BACKENDS": ["control.api.filters.StrictFilterBackend"],
    "DEFAULT_RENDERER_CLASSES": ["rest_framework.renderers.JSONRenderer"],
    "DEFAULT_PARSER_CLASSES": ["control.api.parsers.AnyEncodingJSONParser"],
    "DEFAULT_SCHEMA_CLASS": "control.api.openapi.DescribedSchema",
    "DEFAULT_VERSIONING_CLASS": None,
    "URL_FORMAT_OVERRIDE": None,  # `?format=csv` is then refused as an unknown filter, instead of with a bare 404.
    "TEST_REQUEST_DEFAULT_FORMAT": "json",
}

_DESCRIPTION = """\
Administers tenants, apps, buckets and nodes. The manual's Interfaces page lists the tasks that need a command instead.

- **Sign in**: `POST /api/v1/token/` with `username` and `password`, then send `Authorization: Token ...`. In a browser
  that is signed in to the console, "Try it out" works at once.
- **Names**: things are called by their names; those of tenants also as `TENANT/NAME`, as `acme/web`.
- **Errors** are `application/problem+json`; `detail` says what was wrong. Unknown fields and filters are refused.
- **Lists** come in pages: follow `next`. Filters of one parameter are combined.
- The header `X-Anvil-Reason` goes into the audit trail.
"""

SPECTACULAR_SETTINGS = {
    "TITLE": "Anvil control API",
    "DESCRIPTION": _DESCRIPTION,
    "VERSION": "1.0.0",
    "SERVE_INCLUDE_SCHEMA": False,
    "SWAGGER_UI_DIST": "SIDECAR",
    "SWAGGER_UI_FAVICON_HREF": "SIDECAR",
    "REDOC_DIST": "SIDECAR",
    "SERVERS": [{"url": FORCE_SCRIPT_NAME}] if FORCE_SCRIPT_NAME else [],
    "SCHEMA_PATH_PREFIX": "/api/v1",
    "COMPONENT_SPLIT_REQUEST": True,
    "POSTPROCESSING_HOOKS": ["drf_spectacular.hooks.postprocess_schema_enums", "control.api.openapi.complete"],
    "ENUM_NAME_OVERRIDES": {
        "BucketStateEnum": "control.models.bucket.BucketPhase",
        "TokenScopeEnum": "control.models.TokenScope",
        "StoreStateEnum": "dataplane.contracts.storage.StoreState",
    },
}
