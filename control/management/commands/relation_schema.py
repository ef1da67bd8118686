"""Shows the schema of a tenant's relationships, or replaces it."""

from __future__ import annotations

import sys
from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_USAGE, ControlCommand
from control.management.relation_arguments import add_tenant, tenant_of


class Command(ControlCommand):
    help = "Show the schema of a tenant's relationships, or replace it by that of a file."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_tenant(parser)
        parser.add_argument("file", nargs="?", help="a schema in SpiceDB's language; - reads the standard input")
        parser.add_argument(
            "--for-buckets",
            action="store_true",
            help="print definitions of buckets to put into a schema; changes nothing",
        )

    def run(self, **options: Any) -> None:
        from control.relations import schemas
        from dataplane.relations.bucket_schema import DEFAULT_SCHEMA

        tenant = tenant_of(options)
        if options["file"] is None or options["for_buckets"]:
            text = DEFAULT_SCHEMA if options["for_buckets"] else schemas.read(tenant.pk)
            if options["format"] == "table":
                self.stdout.write(text.rstrip("\n"))
            else:
                self.show({"schema": text})
            return
        schema = schemas.write(tenant, _text_of(options["file"]), origin=self.origin(options))
        self.show({"definitions": sorted(schema.definitions), "caveats": sorted(schema.caveats)})


def _text_of(name: str) -> str:
    try:
        return sys.stdin.read() if name == "-" else Path(name).read_text(encoding="utf-8-sig")
    except (OSError, UnicodeDecodeError) as error:
        raise CommandError(f"The schema {name!r} cannot be read: {error}", returncode=EXIT_USAGE) from error
