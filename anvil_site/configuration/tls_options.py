"""The options for TLS on the API and console ports."""

# ruff: noqa: RUF009 - `option` returns a dataclasses.field

from __future__ import annotations

import dataclasses
from pathlib import Path

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.option_definition import option
from anvil_site.configuration.vault_options import VaultOptions


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class TlsOptions(VaultOptions):
    tls_directory: Path | None = option(
        "TLS_DIRECTORY",
        kinds.PATH,
        "",
        "Directory with the certificate and key for HTTPS on the API and console ports: tls.crt and tls.key, "
        "public.crt and private.key, or fullchain.pem and privkey.pem. They are reloaded when they change. Outgoing "
        "connections also trust the authorities in its folder CAs and its file ca.crt.",
    )
    tls_key_password: str | None = option(
        "TLS_KEY_PASSWORD",
        kinds.TEXT,
        "",
        "Password of the private key in TLS_DIRECTORY, if that is encrypted.",
        aliases=("MINIO_CERT_PASSWD",),
        secret=True,
    )
    tls_required: bool = option(
        "TLS_REQUIRED",
        kinds.BOOLEAN,
        "true",
        "With TLS_DIRECTORY: refuse plain HTTP, except for health checks and metrics. If false, each port serves both "
        "HTTP and HTTPS.",
    )

    @property
    def refuses_plain_http(self) -> bool:
        return self.tls_directory is not None and self.tls_required
