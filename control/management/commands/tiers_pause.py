"""Pauses the uploads to a tier and the deletions from it."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand
from control.management.tier_arguments import tier_row


class Command(ControlCommand):
    help = "Pause a tier. Uploads and deletions wait, and its objects stay readable."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.services import tiers

        tier = tiers.get_tier(options["name"])
        self.show(tier_row(tiers.update(tier, {}, origin=self.origin(options), paused=True)))
