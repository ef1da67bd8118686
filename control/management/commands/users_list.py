"""Lists the console's users."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the console's users."

    def arguments(self, parser: ArgumentParser) -> None:
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import USER_COLUMNS, user_row
        from control.models import AdminUser

        rows = AdminUser.objects.select_related("tenant").order_by("username")
        self.list_page(options["limit"], rows, user_row, columns=USER_COLUMNS)
