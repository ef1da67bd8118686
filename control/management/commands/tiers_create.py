"""Adds a remote tier to this node's region."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand
from control.management.tier_arguments import add_tier_settings, tier_row, tier_settings


class Command(ControlCommand):
    help = "Create a tier: a bucket in another S3 store that holds the data of a storage class."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_tier_settings(parser, required=True)

    def run(self, **options: Any) -> None:
        from control.services import tiers

        self.show(tier_row(tiers.create(options["name"], tier_settings(options), origin=self.origin(options))))
