"""Lists buckets."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the buckets, of all tenants or of one."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="only this tenant's")
        parser.add_argument("--region", help="only those of this region")
        parser.add_argument("--after", default="", help="only names after this one: the last of the page before")
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import BUCKET_COLUMNS, bucket_row
        from control.models import Bucket
        from control.services.buckets.public_access import attach_public_objects, with_access_documents
        from control.services.lookup import get_region, get_tenant

        found = with_access_documents(Bucket.objects.select_related("tenant", "region").order_by("name"))
        if options["tenant_name"] is not None:
            found = found.filter(tenant=get_tenant(options["tenant_name"]))
        if options["region"] is not None:
            found = found.filter(region=get_region(options["region"]))
        if options["after"]:
            found = found.filter(name__gt=options["after"])
        page = list(found[: options["limit"] + 1])
        attach_public_objects(page)
        self.list_page(options["limit"], page, bucket_row, columns=BUCKET_COLUMNS, following=("--after", "name"))
