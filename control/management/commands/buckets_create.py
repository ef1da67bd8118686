"""Creates a bucket for a tenant, by default in this node's region."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create a bucket."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument("--tenant-name", help="optional if there is only one tenant")
        parser.add_argument("--region", help="default: the region of this node, or else one that the tenant may use")
        parser.add_argument(
            "--object-lock", action="store_true", help="enable object lock; enables versioning permanently"
        )

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        from control.deployment import get_deployment
        from control.management.forwarding import other_region
        from control.services.lookup import get_region, get_tenant_or_only
        from control.services.topology import regions

        if options["region"] is None:
            tenant = get_tenant_or_only(options["tenant_name"])
            if tenant.regions and not tenant.allows(get_region(get_deployment().regional.region)):
                served = regions.endpoints(exclude="")
                return next((name for name in tenant.regions if name in served), None)
        return other_region(options["region"])

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.rows import bucket_row
        from control.services.buckets import buckets
        from control.services.lookup import get_tenant_or_only

        regional = get_deployment().regional
        bucket = buckets.create(
            options["bucket"],
            tenant_id=get_tenant_or_only(options["tenant_name"]).pk,
            region=regional.region,
            object_lock=options["object_lock"],
            origin=self.origin(options),
            regional=regional,
        )
        self.show(bucket_row(bucket))
