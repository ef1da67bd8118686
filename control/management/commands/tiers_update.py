"""Changes the settings of a remote tier."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand
from control.management.tier_arguments import add_tier_settings, tier_row, tier_settings


class Command(ControlCommand):
    help = "Change a tier's keys or location. A tier that holds data must be paused and copied before it moves."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_tier_settings(parser, required=False)

    def run(self, **options: Any) -> None:
        from control.services import tiers

        tier = tiers.get_tier(options["name"])
        self.show(tier_row(tiers.update(tier, tier_settings(options), origin=self.origin(options))))
