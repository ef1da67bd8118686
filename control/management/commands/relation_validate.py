"""Checks a relationship schema or a SpiceDB validation file without storing anything."""

from __future__ import annotations

from argparse import ArgumentParser
from datetime import UTC, datetime
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_USAGE, ControlCommand, printable


class Command(ControlCommand):
    help = (
        "Check a schema, or a SpiceDB validation file with its relationships, assertions and expected subjects. "
        "It needs no node and changes nothing. Exit 1 if a check fails."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", help="a schema or a validation file in YAML; - reads standard input")

    def run(self, **options: Any) -> None:
        from control.relations.validation import find_failures, validated_schema
        from control.relations.validation_file import read_validation_file

        file = read_validation_file(options["file"])
        schema = validated_schema(file.schema)
        if not schema.definitions:
            raise CommandError(f"The schema in {options['file']!r} has no definitions.", returncode=EXIT_USAGE)
        if failures := find_failures(file, schema, datetime.now(UTC)):
            raise CommandError(
                "\n  ".join([f"The validation of {options['file']!r} failed:", *map(printable, failures)])
            )
        self.show(
            {
                "definitions": sorted(schema.definitions),
                "relationships": len(file.relationships),
                "assertions": len(file.assertions),
                "expected_subject_lists": len(file.expected_subjects),
            }
        )
        if file.expected_subjects:
            self.stderr.write("The expected subjects match. The paths after `is` were not compared.", style_func=str)
