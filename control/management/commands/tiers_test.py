"""Tests a tier."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand
from control.management.tier_arguments import tier_row


class Command(ControlCommand):
    help = "Test a tier by writing, reading and deleting an object."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.services import destination_health, tiers

        tier = tiers.get_tier(options["name"])
        destination_health.check(tier, request_id=options["request_id"])
        self.show(tier_row(tier))
