"""Measures the write overhead of the embedded database's mirrors, and the time to recover from a mirror.

    python -m benchmarks.mirror_cost [--parts put,recovery] [--keys 1000000,10000000]

`put` compares three nodes with six stores: without mirrors, with mirrors, and with mirrors and a lower inline limit.
`recovery` fills a node's database with copies of one row, kills the node, deletes the stores of the database and of one
mirror, and measures the time from the restart to the first successful read.
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from benchmarks import many_keys
from benchmarks.bench.cells import Bench, Body, Limits
from benchmarks.bench.loadgen import Driver, binary
from benchmarks.bench.process_cost import MIB, settle
from benchmarks.bench.signing import Signer
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from tests.support.crashes.drive_node import DriveNode, destroy, drive_node
from tests.support.node_process import ROOT, running_node
from tests.support.waiting import wait_until

VARIANTS = {
    "no mirrors": {"EMBEDDED_DATABASE_MIRRORS": "off"},
    "two mirrors": {},
    "two mirrors, inline up to 16 KiB": {"INLINE_OBJECT_BYTES": "16384"},
}
SIZES = [1 << 10, 64 << 10]
LONG_SECONDS = 3600


def compare_puts(folder: Path, rounds: int, seconds: float) -> None:
    with ExitStack() as stack:
        targets = []
        for number, (name, options) in enumerate(VARIANTS.items()):
            node = stack.enter_context(running_node(folder / f"put-{number}", stores=6, options=options))
            targets.append(target_of(node, name, disposable=True))
            targets[-1].make_bucket()
            settle(targets[-1].pids)
        driver, body = Driver(binary(ROOT / ".cache" / "bench"), folder), Body(folder / "body", max(SIZES))
        bench = Bench(targets, driver, body, Limits(seconds, 20_000, 1 << 30), rounds)
        print(f"| | clients | {' | '.join(VARIANTS)} |\n|---|--:|{'--:|' * len(VARIANTS)}")
        for cell in bench.run(["put"], SIZES, [1, 16]):
            assert not any(sample.outcome.errors for samples in cell.samples.values() for sample in samples)
            plain, *others = (
                [sample.outcome.requests_per_second for sample in cell.samples[name]] for name in VARIANTS
            )
            ratios = [median(rate / base for rate, base in zip(rates, plain, strict=True)) for rates in others]
            shown = [f"{median(rates):,.0f}/s ({ratio:.2f})" for rates, ratio in zip(others, ratios, strict=True)]
            print(f"| PUT {cell.size >> 10} KiB | {cell.clients} | {median(plain):,.0f}/s | {' | '.join(shown)} |")


def time_recovery(folder: Path, keys: int) -> None:
    with drive_node(folder, 6) as node:
        node.start()
        app, names = node.app, many_keys.Node("", keys, folder, scattered=False)
        signer = Signer(app.access_key, app.secret_key, app.region)
        target = Target("anvil", "127.0.0.1", int(node.url.rpartition(":")[2]), signer, "bench-anvil", set())
        many_keys.fill(node.primary, target, names)
        wait_until(lambda: _is_at_rest(node), "the mirrors are at rest", LONG_SECONDS, pause_seconds=1)
        lost, kept = [node.primary, node.mirrors()[0]], node.mirrors()[1]
        database_mib = _mib(node.primary / "postgres", "data/base/*/*")
        base_mib, wal_mib = _mib(kept, "mirror/*/base-*.tar"), _mib(kept, "mirror/*/wal/*")
        node.kill()
        destroy(*lost)
        os.sync()
        began = time.monotonic()
        node.launch()
        wait_until(node.is_ready, "the node serves", LONG_SECONDS, pause_seconds=0.1)
        assert target.call("GET", names.key(keys - 1))[0] == 200
        serving = time.monotonic() - began
        wait_until(lambda: len(node.mirrors()) == 2, "there are two mirrors", LONG_SECONDS, pause_seconds=0.2)
        print(
            f"| {keys:,} | {database_mib:,.0f} MiB | {base_mib:,.0f} + {wal_mib:,.0f} MiB | {serving:.0f} s | "
            f"{time.monotonic() - began:.0f} s |",
            flush=True,
        )
    destroy(*node.paths)


def _is_at_rest(node: DriveNode) -> bool:
    """Return whether there are two current mirrors with one base backup each and none under way."""
    files = [list(mirror.glob("mirror/*/base*")) for mirror in node.mirrors()]
    return [[path.suffix for path in found] for found in files] == [[".tar"], [".tar"]]


def _mib(directory: Path, pattern: str) -> float:
    return sum(path.stat().st_size for path in directory.glob(pattern)) / MIB


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", default="put,recovery")
    parser.add_argument("--keys", default="1000000,10000000", help="one recovery for each number, comma separated")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2.0, help="of one node in one round")
    parser.add_argument("--directory", type=Path, help="where the data goes (up to 35 GB for 10 million keys)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="anvil-mirrors-", dir=options.directory) as scratch:
        folder = Path(scratch)
        folder.chmod(0o755)
        if "put" in options.parts:
            compare_puts(folder, options.rounds, options.seconds)
        if "recovery" in options.parts:
            print("| keys | database | mirror: base backup + WAL | serves after | two mirrors after |")
            print("|--:|--:|--:|--:|--:|", flush=True)
            for keys in map(int, options.keys.split(",")):
                time_recovery(folder / str(keys), keys)


if __name__ == "__main__":
    main()
