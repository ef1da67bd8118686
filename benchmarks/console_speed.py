"""How long the console takes for folders among a million keys, and for its pages with a thousand buckets.

    python -m benchmarks.console_speed

on a node that it starts. Times are from the request to the page's last byte, on this machine; the processor time is
that of the node with its database.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from pathlib import Path
from statistics import median

from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from benchmarks.many_keys import FOLDERS, Node, fill
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode, running_node


def add_buckets(node: RunningNode, count: int) -> None:
    """With an object each, so that each has its usage and its statistics."""
    target = target_of(node, "anvil", disposable=True)
    for number in range(count):
        target.bucket = f"bucket-{number:04d}"
        target.make_bucket()
        assert target.call("PUT", "one", body=b"x")[0] == 200


def measure(person: ConsolePerson, target: Target, path: str, expected: str, rounds: int) -> str:
    """Cells of the table. The first request, which loads the page's code, does not count."""
    person.get(path)
    before, took = target.cost(), []
    for _ in range(rounds):
        began = time.monotonic()
        status, page = person.get(path)
        took.append(time.monotonic() - began)
        if status != 200 or expected not in page:
            raise SystemExit(f"/admin/{path} answers with {status}; it must show {expected!r}")
    cpu_seconds = (target.cost().cpu_seconds - before.cpu_seconds) / rounds
    return " | ".join(f"{seconds * 1000:.0f} ms" for seconds in (median(took), max(took), cpu_seconds))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1_000_000, help=f"a multiple of {FOLDERS}")
    parser.add_argument("--buckets", type=int, default=1_000)
    parser.add_argument("--rounds", type=int, default=20)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="anvil-console-") as scratch:
        Path(scratch).chmod(0o755)
        keys = Node("anvil", given.keys, Path(scratch) / "node", scattered=True)
        with running_node(keys.storage, workers=1) as node:
            target = target_of(node, keys.name, disposable=True)
            add_buckets(node, given.buckets - 1)
            fill(node.storage[0], target, keys)
            person = ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])
            objects, key = f"control/bucket/objects/{target.bucket}/", keys.key(FOLDERS // 2)
            folder, _, name = key.partition("/")
            pages = {
                f"the top of {given.keys:,} keys, in {FOLDERS:,} folders": (objects, "099/"),
                "one of these folders": (f"{objects}?prefix={folder}/", name),
                f"the overview with {given.buckets:,} buckets": ("", f"{given.buckets:,}"),
                "the list of buckets": ("control/bucket/", "bucket-0"),
            }
            print("| | median | longest | CPU |\n|---|--:|--:|--:|")
            for title, (path, expected) in pages.items():
                print(f"| {title} | {measure(person, target, path, expected, given.rounds)} |", flush=True)


if __name__ == "__main__":
    main()
