"""Shows one region."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show a region."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.management.region_rows import region_row
        from control.services import region_status
        from control.services.lookup import get_region

        self.show(region_row(region_status.describe(get_region(options["name"]))))
