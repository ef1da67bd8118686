"""Lists the stores of one region or of all regions."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand, printable


class Command(ControlCommand):
    help = (
        "List the stores with their path, state, fault (why the store is lost), latency, utilization and errors, "
        "and whether they hold the embedded database or one of its mirrors."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--region", help="only this region's")

    def run(self, **options: Any) -> None:
        from control.management.store_rows import STORE_COLUMNS, StoreHealth, performance_cells, store_row
        from control.models import Store
        from control.services.lookup import get_region

        stores = Store.objects.select_related("region", "node").order_by("region__name", "number")
        if options["region"] is not None:
            stores = stores.filter(region=get_region(options["region"]))
        health = StoreHealth()
        rows = [store_row(store, health) for store in stores]
        if options["format"] != "table":
            self.list(rows, columns=STORE_COLUMNS)
            return
        for store, row in zip(stores, rows, strict=True):
            row.update(performance_cells(store), state=health.label(store))
            row["fault"] = row["health"] if row["problem"] else None
        self.list(rows, columns=STORE_COLUMNS)
        for row in rows:
            if row["problem"]:
                self.stderr.write(printable(row["problem"]))
