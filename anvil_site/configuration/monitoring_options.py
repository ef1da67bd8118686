"""The options for access to MinIO's monitoring interfaces."""

from __future__ import annotations

import dataclasses

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.compression_options import CompressionOptions
from anvil_site.configuration.option_definition import option


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class MonitoringOptions(CompressionOptions):
    operator_tenant: str | None = option(
        "OPERATOR_TENANT",
        kinds.TEXT,
        "",
        "The tenant whose administrators may monitor the cluster with `mc admin`, including the requests and logs of "
        "all tenants. Without it, the tenant `default` may monitor the cluster, but not the other tenants.",
    )
    prometheus_auth_type: str = option(
        "PROMETHEUS_AUTH_TYPE",
        kinds.choice("jwt", "public"),
        "jwt",
        "Whether MinIO's metrics paths, and the names of tenants, buckets and tiers in `/metrics`, need the token of "
        "`mc admin prometheus generate`.",
    )
