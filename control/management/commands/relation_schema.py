"""Shows the schema of a tenant's relationships, or replaces it."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_USAGE, ControlCommand
from control.management.relation_arguments import add_tenant, tenant_of


class Command(ControlCommand):
    help = "Show the schema of a tenant's relationships, or replace it by that of a file."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_tenant(parser)
        parser.add_argument("file", nargs="?", help="a SpiceDB schema or validation file; - reads standard input")
        parser.add_argument("--allow-empty", action="store_true", help="accept a file without definitions")
        parser.add_argument(
            "--for-buckets",
            action="store_true",
            help="print definitions of buckets to put into a schema; changes nothing",
        )

    def run(self, **options: Any) -> None:
        from control.relations import schemas
        from control.relations.validation import validated_schema
        from control.relations.validation_file import read_validation_file
        from dataplane.relations.bucket_schema import DEFAULT_SCHEMA

        tenant = tenant_of(options)
        if options["file"] is None or options["for_buckets"]:
            text = DEFAULT_SCHEMA if options["for_buckets"] else schemas.read(tenant.pk)
            if options["format"] == "table":
                self.stdout.write(text.rstrip("\n"))
            else:
                self.show({"schema": text})
            return
        file = read_validation_file(options["file"])
        if not validated_schema(file.schema).definitions and not options["allow_empty"]:
            raise CommandError(
                f"The schema in {options['file']!r} has no definitions. To remove the stored ones, add --allow-empty.",
                returncode=EXIT_USAGE,
            )
        schema = schemas.write(tenant, file.schema.text, origin=self.origin(options))
        if file.relationships:
            self.stderr.write("Only the schema was stored, not the file's sample relationships.", style_func=str)
        self.show({"definitions": sorted(schema.definitions), "caveats": sorted(schema.caveats)})
