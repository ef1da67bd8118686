"""Gives an unclaimed bucket back to its owner."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Give an unclaimed bucket back to its tenant, with its objects, versioning and locks. It comes back private, "
        "without its policy and other settings."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True, help="a name or ID from `anvil admin buckets list-unclaimed`")
        parser.add_argument("--tenant-name", help="the new owner, if the global database lacks the tenant too")
        parser.add_argument("--into", metavar="NAME", help="a new name, if the bucket's own is taken")
        parser.add_argument("--region", help="default: the region of this node")

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        from control.management.forwarding import other_region

        return other_region(options["region"])

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.buckets import unclaimed_buckets
        from control.services.lookup import get_tenant

        name, tenant = unclaimed_buckets.reclaim(
            options["bucket"],
            tenant=None if options["tenant_name"] is None else get_tenant(options["tenant_name"]),
            new_name=options["into"],
            origin=self.origin(options),
            regional=get_deployment().regional,
        )
        self.show({"name": name, "tenant": tenant.name})
        self.stderr.write("Set the bucket's policy, access entries, default encryption and other settings again.")
