"""How long a month's usage report takes for 1,000 tenants with 20,000 buckets.

    python -m benchmarks.usage_report

It starts a node, and fills its global database with 31 days on which every bucket stores data and gets requests.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median

import psycopg

from anvil_durability.databases.postgres import GLOBAL_DATABASE, running_socket_dir, socket_url
from tests.support.console_person import ConsolePerson
from tests.support.node_process import running_node

FILL = """
    INSERT INTO control_dailyusage
        (ledger_id, day, tenant_id, tenant, bucket_id, bucket, storage_class, bytes, byte_seconds, read_requests)
    SELECT id, date '2026-01-01' + days, number / 20, 'tenant-' || number / 20, number + 1, 'bucket-' || number,
        'STANDARD', number * 1e6, number * 1e6 * 86400, number + 1
    FROM control_usageledger, generate_series(0, 30) AS days, generate_series(0, %s - 1) AS number
    """
SIZE = "SELECT pg_total_relation_size('control_dailyusage') / count(*) FROM control_dailyusage"


def seconds(run: Callable[[], str], expected: str, rounds: int) -> float:
    took = []
    for _ in range(rounds):
        began = time.monotonic()
        if expected not in run():
            raise SystemExit(f"The report lacks {expected!r}.")
        took.append(time.monotonic() - began)
    return median(took)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--buckets", type=int, default=20_000, help="20 for each tenant")
    parser.add_argument("--rounds", type=int, default=3)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="anvil-usage-") as scratch:
        Path(scratch).chmod(0o755)
        with running_node(Path(scratch), workers=1) as node:
            socket_dir = running_socket_dir(node.storage[0] / "postgres")
            assert socket_dir is not None
            with psycopg.connect(socket_url(socket_dir, GLOBAL_DATABASE), autocommit=True) as database:
                database.execute("SET statement_timeout = 0")
                while not database.execute(FILL, [given.buckets]).rowcount:
                    time.sleep(1)  # The node is yet to start its ledger.
                database.execute("ANALYZE control_dailyusage")
                print(f"A bucket and day take {database.execute(SIZE).fetchall()[0][0]} bytes.\n")
            person = ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])

            def command(by: str) -> str:
                return node.manage("usage_show", "--to", "2026-01-31", "--by", by, "--format", "csv")

            reports: dict[str, Callable[[], str]] = {
                "the command, by tenant": lambda: command("tenant"),
                "the command, by bucket and region": lambda: command("bucket,region"),
                "the console's page with its charts": lambda: person.get("control/node/usage/?to=2026-01-31")[1],
            }
            print("| report | median |\n|---|--:|")
            for title, run in reports.items():
                print(f"| {title} | {seconds(run, f'tenant-{given.buckets // 20 - 1}', given.rounds):.2f} s |")


if __name__ == "__main__":
    main()
