"""Prints the present tenants and their settings as a file for `anvil apply`."""

from __future__ import annotations

import os
import textwrap
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError
from django.db import InterfaceError, OperationalError

from control.management.command import AnvilCommand
from control.management.output import printable
from dataplane.errors import DomainError

_HEADER = """\
# Secrets are left out. For another deployment, add `secret_key` to each key, and `secret` and `credential` to webhooks,
# and set the variables that stand for their URLs.
version: {version}
tenants:"""


class Command(AnvilCommand):
    help = (
        "Print the tenants with their buckets, apps, policies and webhooks as a file for `anvil apply`. Secrets are "
        "left out, and so are URLs that may contain one. Comments name what the file cannot describe, and "
        "standard error names everybody whose rights would differ in a deployment that is set up from it."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="default: all tenants")
        parser.add_argument("--region", help="describe the buckets of this region; default: the node's")

    def handle(self, *_: Any, **given: Any) -> None:
        from control.management.forwarding import forward, other_region

        try:
            if region := other_region(given["region"]):
                forward(self, "describe", region, given | {"region": None}, is_optional=False)
            else:
                self._describe(given["tenant_name"])
        except (DomainError, OperationalError, InterfaceError) as error:
            raise CommandError(str(error)) from error

    def _describe(self, name: str | None) -> None:
        import yaml

        from anvil_site.apply.files import FORMAT
        from anvil_site.apply.gateway import SettingsGateway
        from anvil_site.apply.tenants import describe_tenant, differing_rights, omissions
        from anvil_site.configuration.option_sources import load_options
        from control.models import Tenant
        from control.services.lookup import get_tenant

        options = load_options(os.environ)
        gateway, tenants = SettingsGateway(options, ""), [get_tenant(name)] if name else Tenant.objects.all()
        self.stdout.write(_HEADER.format(version=FORMAT))
        for tenant in tenants:
            described = {tenant.name: describe_tenant(tenant, gateway, options.region)}
            text = yaml.safe_dump(described, sort_keys=False, width=118)
            if omitted := ", ".join(omissions(tenant, options.region)):
                text = f"# Not described: {omitted}.\n{text}"
            self.stdout.write(textwrap.indent(text, "  "))
            for difference in differing_rights(tenant, options.region):
                self.stderr.write(printable(f"The rights would differ for {difference}."))
