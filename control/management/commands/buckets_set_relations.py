"""Enables or disables relationship-based access to a bucket for its tenant's apps and roles.

The change reaches all nodes within a second.
"""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand, true_or_false


class Command(ControlCommand):
    help = "Let relationships allow access to a bucket, or not."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument(
            "--allow", required=True, nargs="?", const=True, type=true_or_false, metavar="true|false", help="which"
        )

    def run(self, **options: Any) -> None:
        from control.management.rows import bucket_row
        from control.relations import bucket_relations
        from control.services.lookup import get_bucket

        allow = options["allow"]
        bucket = bucket_relations.set_enabled(get_bucket(options["bucket"]), on=allow, origin=self.origin(options))
        self.show({**bucket_row(bucket), "relations": allow})
        if allow and not bucket_relations.defines_s3_permissions(bucket.tenant_id):
            self.stderr.write(
                f"Nothing is allowed yet: the schema of {bucket.tenant.name!r} has no permission to read, write, "
                "delete or list a bucket, folder or object. Add the definitions that "
                f"`anvil relation schema --tenant-name {bucket.tenant.name} --for-buckets` prints."
            )
