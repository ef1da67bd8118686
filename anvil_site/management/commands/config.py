"""Shows the value of every option in the current environment. For secrets, it shows only whether they are set."""

from __future__ import annotations

import json
import os
import sys
from argparse import ArgumentParser
from typing import Any

from anvil_site.configuration.ignored_options import ignored_option_warnings
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options, option_file_warnings
from anvil_site.configuration.options import OPTIONS
from anvil_site.configuration.sign_in_setup import sign_in_config
from anvil_site.management.option_rows import option_row
from control.management.command import AnvilCommand

USAGE = 2


class Command(AnvilCommand):
    help = (
        "Show every option of a node: name, value, default and description. Exit 2 with the reasons if an option is "
        "invalid."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--format", choices=("table", "json", "jsonl"), default="table", help="default: table")

    def handle(self, *_: Any, **given: Any) -> None:
        try:
            options = load_options(os.environ)
        except InvalidOptions as error:
            self.stderr.write("\n".join([str(error), *option_file_warnings(os.environ)]))
            sys.exit(USAGE)
        for warning in ignored_option_warnings(os.environ, options, embedded=options.embedded_database):
            self.stderr.write(f"anvil: warning: {warning}", style_func=str)
        rows = [option_row(option, options) for option in OPTIONS]
        match given["format"]:
            case "json":
                self.stdout.write(json.dumps(rows, indent=2))
            case "jsonl":
                for row in rows:
                    self.stdout.write(json.dumps(row))
            case _:
                width = max(len(row["option"]) for row in rows)
                for row in rows:
                    self.stdout.write(f"{row['option']:<{width}}  {row['value']}")
                if oidc := sign_in_config(options).oidc:
                    self.stdout.write(f"\nRegister this redirect URI at the OpenID provider: {oidc.redirect_uri}")
