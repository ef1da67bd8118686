"""Lists the MINIO_* variables that `anvil server` translates. `anvil serve` does not read them."""

from __future__ import annotations

from typing import Final

SERVER_MODE_VARIABLE: Final = "ANVIL_INTERNAL_MINIO_VARIABLES"
"""The variable that tells child processes and commands that MinIO's variables have been translated."""

EQUIVALENTS: Final = {
    "MINIO_ADDRESS": "API_LISTEN_ADDR",
    "MINIO_API_PORT_NUMBER": "API_LISTEN_ADDR",
    "MINIO_API_CORS_ALLOW_ORIGIN": "CORS_ALLOW_ORIGINS",
    "MINIO_CONSOLE_ADDRESS": "ADMIN_LISTEN_ADDR",
    "MINIO_CONSOLE_PORT_NUMBER": "ADMIN_LISTEN_ADDR",
    "MINIO_BROWSER_REDIRECT_URL": "ADMIN_TRUSTED_ORIGINS",
    "MINIO_DEFAULT_BUCKETS": "DEFAULT_BUCKETS",
    "MINIO_DOMAIN": "S3_DOMAINS",
    "MINIO_SERVER_URL": "PUBLIC_API_ADDR",
    "MINIO_SITE_REGION": "REGION",
    "MINIO_REGION": "REGION",
    "MINIO_REGION_NAME": "REGION",
}
"""The option for each variable. If several variables set one option, the first one listed is used."""

ROOT_PAIRS: Final = (("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"))
ROOT_VARIABLES: Final = tuple(f"{name}{end}" for pair in ROOT_PAIRS for name in pair for end in ("", "_FILE"))
TRANSLATED: Final = frozenset(
    {*EQUIVALENTS, *ROOT_VARIABLES, "MINIO_VOLUMES", "MINIO_OPTS", "MINIO_CONFIG_ENV_FILE", "MINIO_BROWSER"}
)
