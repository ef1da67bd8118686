"""Compares the calls and SQL statements per request with the baseline in `recorded.json`. `--update` rewrites it.

make bench NAME=request-cost
make bench NAME=request-cost ARGS=--update
"""

from __future__ import annotations

import argparse
import asyncio
import os
import tempfile
from pathlib import Path

import django


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="make bench NAME=request-cost", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--update", action="store_true", help="write today's costs to recorded.json")
    options = parser.parse_args()
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "anvil_site.settings")
    django.setup()

    from benchmarks.request_cost import recorded
    from benchmarks.request_cost.measure import measure
    from tests.support.postgres import test_cluster

    with test_cluster().databases() as databases, tempfile.TemporaryDirectory() as folder:
        now = asyncio.run(measure(databases.regional_url, Path(folder)))
    _, before = recorded.read() if recorded.FILE.exists() else ("", {})
    print(f"{'':16}{'calls':>8}{'before':>8}{'SQL':>6}{'before':>8}")
    for name, cost in now.items():
        old = before.get(name)
        calls, statements = (f"{old.total:,}", f"{old.statements}") if old else ("", "")
        print(f"{name:16}{cost.total:8,}{calls:>8}{cost.statements:6}{statements:>8}")
    if options.update:
        recorded.write(now)


if __name__ == "__main__":
    main()
