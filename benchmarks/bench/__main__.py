"""Benchmarks a new node, alone or against other S3 endpoints, and prints the results as Markdown.

Examples:

    make bench
    make bench ARGS="--stores 6 --sizes 1m,64m --operations put,get"
    make bench ARGS="--nodes 3,6 --sizes 1m,64m --operations put,get"
    make bench ARGS="--target other=http://127.0.0.1:9000,access_key=K,secret_key=S"
    make bench ARGS="--operations none --listing 1000000"
    make bench PEERS=minio,minio-encrypted,garage,seaweedfs ARGS="--quick"
    make bench PEERS=minio-encrypted ARGS="--quick --no-node --production --before ../previous"
    make bench PEERS=minio ARGS="--hard-drives"
    make bench PEERS=minio,garage ARGS="--tenants 1000"
    make bench PEERS=minio-encrypted,garage ARGS="--applications"

Standalone servers take turns. Clusters of different products or sizes run one after another, so that the background
work of one does not slow the others.
A turn writes at least one object per client, so 256 MiB with 16 clients needs 6.5 GB of disk with 4+2 and 13 GB with
three copies. Distributed MinIO needs root for its network namespace, and the check of fsync needs root and strace.
"""

from __future__ import annotations

import argparse
import math
import shlex
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

from benchmarks.bench import comparison, guarantees, hard_drives, listing, production, report, sustained, tenants
from benchmarks.bench.applications import suite
from benchmarks.bench.cells import MIXED_OPERATIONS, OPERATIONS, Bench, Body, Cell, Limits, Turn
from benchmarks.bench.loadgen import Driver, binary
from benchmarks.bench.peers import HELP as PEERS_HELP
from benchmarks.bench.peers import PeerMissing, parse_peers
from benchmarks.bench.started import NodeSpec, node_names, started
from benchmarks.bench.target import HELP, Target, TargetRefused, parse_target
from dataplane.runtime.sizes import parse_size
from tests.support.crashes.termination import termination_as_interrupt
from tests.support.node_process import PRESENT, ROOT, NodeFailed, Software

BESIDE_PEERS = {"stores": "1,6", "sizes": "1k,64k,1m,16m,256m", "operations": "put,get", "seconds": 3.0}
"""The default options for a run with `--peers`."""
QUICK = {"sizes": "1k,64k,1m,16m", "seconds": 1.5, "most_requests": 10_000}


def parse_sizes(text: str) -> list[int]:
    return [parse_size(one) for one in text.split(",")]


def parse_counts(text: str) -> list[int]:
    if not all(one.isdigit() and int(one) for one in text.split(",")):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of numbers; write 1,16")
    return [int(one) for one in text.split(",")]


def parse_round_trips(text: str) -> list[int]:
    asked = [] if text == "none" else text.split(",")
    if not all(one.isdigit() for one in asked):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of milliseconds; write 0,2,50 or none")
    return [int(one) for one in asked]


def parse_operations(text: str) -> list[str]:
    asked = [] if text == "none" else text.split(",")
    if set(asked) - set(known := OPERATIONS + MIXED_OPERATIONS):
        raise argparse.ArgumentTypeError(f"{text!r}: choose from {','.join(known)}, or none")
    return asked


def parse_checkout(text: str) -> Software:
    root = Path(text).resolve()
    python = root / ".venv" / "bin" / "python"
    for required in (root / "manage.py", python):
        if not required.exists():
            raise argparse.ArgumentTypeError(f"{required} does not exist; name a checkout of Anvil that has a .venv")
    return Software(root, str(python))


def add_modes(parser: argparse.ArgumentParser) -> None:
    """Add the options that choose a cluster or another load, and their settings."""
    clusters = parser.add_mutually_exclusive_group()
    clusters.add_argument(
        "--production", action="store_true", help="also a self-managed cluster: three nodes of four drives, with TLS"
    )
    clusters.add_argument(
        "--nodes", type=parse_counts, default=[], help="also clusters of Anvil and the peers, of these sizes: 3,6"
    )
    clusters.add_argument(
        "--hard-drives", action="store_true", help="instead, a fixed load on six throttled drives (needs root)"
    )
    clusters.add_argument("--tenants", type=int, help="instead, small requests of so many tenants with 20 buckets each")
    clusters.add_argument(
        "--applications", action="store_true", help="instead, files in parts, conditional PUTs and a versioned bucket"
    )
    parser.add_argument(
        "--round-trips",
        type=parse_round_trips,
        default="0,2,50",
        metavar="MS,...",
        help="with --applications: the delays between three machines (needs root), or none (default 0,2,50)",
    )
    parser.add_argument("--fill-seconds", type=float, default=60, help="with --tenants: a peer's time to add buckets")
    parser.add_argument("--minutes", type=float, help="with --tenants: instead, a mixed load at half the peak rate")
    parser.add_argument("--idle-seconds", type=float, default=120, help="with --hard-drives; 0 omits the idle row")


def arguments() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="make bench ARGS=...", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--target", action="append", default=[], type=parse_target, metavar="TARGET", help=HELP)
    parser.add_argument("--no-node", action="store_true", help="start no single node; with --nodes, only clusters")
    parser.add_argument("--peers", type=parse_peers, default={}, metavar="NAME,...", help=PEERS_HELP)
    parser.add_argument("--before", type=parse_checkout, metavar="PATH", help="also run the Anvil of this checkout")
    parser.add_argument("--quick", action="store_true", help=f"shorter rounds: {QUICK}")
    parser.add_argument(
        "--stores",
        type=parse_counts,
        default="1",
        help="stores of the started node (default 1; 6 makes 4+2); 1,6 starts one of each",
    )
    add_modes(parser)
    parser.add_argument("--workers", type=int, default=2, help="worker processes of the started node (default 2)")
    parser.add_argument("--directory", type=Path, help="where its data lives (default: a temporary directory)")
    parser.add_argument(
        "--operations",
        type=parse_operations,
        default=list(OPERATIONS),
        help=f"default: {','.join(OPERATIONS)}; for large objects also {','.join(MIXED_OPERATIONS)}",
    )
    parser.add_argument("--sizes", type=parse_sizes, default="1k,64k,1m,64m", help="default: 1k,64k,1m,64m")
    parser.add_argument("--clients", type=parse_counts, default="1,16", help="default: 1,16")
    parser.add_argument("--seconds", type=float, default=5, help="of one cell on one target in one round (default 5)")
    parser.add_argument("--rounds", type=int, default=3, help="the median of so many counts (default 3)")
    parser.add_argument("--most-requests", type=int, default=40_000, help="of one cell, target and round")
    parser.add_argument("--most-bytes", type=parse_size, default="2g", help="of one cell, target and round")
    parser.add_argument(
        "--total-seconds",
        type=float,
        default=math.inf,
        help="start no further round for a target that has spent this long on one size and client count",
    )
    parser.add_argument("--listing", type=int, default=0, metavar="KEYS", help="also list a bucket of so many keys")
    parser.add_argument("--output", type=Path, help="write the Markdown here as well, after every cell")
    return parser


def parsed(given: list[str]) -> tuple[argparse.ArgumentParser, argparse.Namespace]:
    """Parse the arguments. Explicit options override `QUICK`, which overrides `BESIDE_PEERS`."""
    parser = arguments()
    asked = parser.parse_args(given)
    parser.set_defaults(**(BESIDE_PEERS if asked.peers else {}) | (QUICK if asked.quick else {}))
    return parser, parser.parse_args(given)


def show(cell: Cell) -> None:
    for row in report.rows(cell):
        print(report.table_line(row), flush=True)
    for line in report.failures(cell)[:3]:
        print(f"  ! {line}", file=sys.stderr, flush=True)


def show_turn(turn: Turn, cells: list[Cell]) -> None:
    results = [
        f"{report.label(cell)} {report.show_number(sample.outcome.requests_per_second)}/s "
        f"for {sample.outcome.seconds:.1f} s, {report.show_number(sample.cpu_ms_per_request)} ms CPU"
        for cell in cells
        for sample in cell.samples[turn.target.name][-1:]
    ]
    print(f"  {turn.target.name} ({time.time() - turn.started_at:.0f} s): {'; '.join(results)}", file=sys.stderr)


def run(options: argparse.Namespace, targets: list[Target], scratch: Path) -> Iterator[Cell]:
    driver = Driver(binary(ROOT / ".cache" / "bench"), scratch)
    body = Body(scratch / "body", max(options.sizes))
    limits = Limits(options.seconds, options.most_requests, options.most_bytes, options.total_seconds)
    print("\n".join(report.table_head()), flush=True)
    bench = Bench(targets, driver, body, limits, options.rounds, on_turn=show_turn)
    if options.operations:
        bench.warm_up(max(options.clients))
    yield from bench.run(options.operations, options.sizes, options.clients)
    for target in targets:
        if not target.disposable:
            target.remove_bucket()
    if options.listing:
        for target in targets:
            target.bucket += "-listing"
            target.make_bucket()
            listing.fill(target, driver, options.listing)
        yield from listing.measure(
            targets, driver, options.listing, clients=options.clients, seconds=options.seconds, rounds=options.rounds
        )


@dataclass(slots=True)
class Results:
    """The results of a run so far."""

    output: Path | None
    notes: list[str] = field(default_factory=list)
    comparisons: list[str] = field(default_factory=list)
    groups: list[dict[tuple[str, int, int], Cell]] = field(default_factory=list)

    def add(self, cell: Cell) -> None:
        """Add a cell to the last group, beside the samples of the servers that ran earlier."""
        self.groups[-1].setdefault((cell.operation, cell.size, cell.clients), cell).samples |= cell.samples
        self.save(complete=False)

    @property
    def cells(self) -> list[Cell]:
        return [cell for group in self.groups for cell in group.values()]

    def save(self, *, complete: bool) -> None:
        if self.output:
            notes = self.notes if complete else ["This run is incomplete.", *self.notes]
            self.output.write_text(
                report.document(shown_command(sys.argv[1:]), notes, self.comparisons[1:], self.cells)
            )


def measure(options: argparse.Namespace, targets: list[Target], results: Results) -> bool:
    """Measure the targets in turns and report each cell as it finishes. Return whether they keep their guarantees."""
    for target in targets:
        target.make_bucket()
    observed, problems = guarantees.verify(targets)
    print("\n".join([*observed, "", *problems]), flush=True)
    results.notes += ["", *problems, "", *observed]
    with tempfile.TemporaryDirectory(dir=ram()) as scratch:
        for cell in run(options, targets, Path(scratch)):
            show(cell)
            results.add(cell)
    return not problems


def measure_group(options: argparse.Namespace, wanted: NodeSpec, nodes: int, results: Results) -> bool:
    """Measure and compare the servers with this node count. Return whether any ran, and all kept their guarantees."""
    own, others, outcomes = list[str](), list[str](), list[bool]()
    results.groups.append({})
    for part in wanted.parts(nodes):
        with (
            tempfile.TemporaryDirectory(prefix="anvil-bench-") as made,
            started(
                part, nodes, (options.directory or Path(made)).resolve(), disposable=not options.directory
            ) as group,
        ):
            for line in group.missing:
                print(f"bench: {line}", file=sys.stderr)
                results.notes += ["", line]
            own += [target.name for target in group.own]
            others += [target.name for target in group.others]
            external = map(replace, options.target if part.has_anvil else ())  # A listing changes its target's bucket.
            if targets := [*group.own, *group.others, *external]:
                outcomes.append(measure(options, targets, results))
    if others:
        others += [target.name for target in options.target]
        table = comparison.table(list(results.groups[-1].values()), own, others)
        results.comparisons += ["", *table]
        print("\n".join(["", *table, ""]), flush=True)
    return bool(outcomes) and all(outcomes)


def measure_groups(options: argparse.Namespace, wanted: NodeSpec) -> bool:
    """Start, measure and stop each group of servers in turn. Return whether everything succeeded."""
    results = Results(options.output)
    outcomes = [measure_group(options, wanted, nodes, results) for nodes in wanted.node_counts]
    results.save(complete=True)
    return all(outcomes) and not any(map(report.failures, results.cells))


def measure_fixed_load(options: argparse.Namespace) -> bool:
    versions = {"anvil": PRESENT} | ({"anvil before": options.before} if options.before else {})
    with (
        tempfile.TemporaryDirectory(prefix="anvil-bench-", dir=options.directory) as directory,
        tempfile.TemporaryDirectory(dir=ram()) as scratch,
    ):
        Path(directory).chmod(0o755)
        lines: Iterable[str]
        if options.applications:
            plan = suite.Plan(not options.no_node, options.round_trips, options.rounds, options.seconds)
            lines = suite.measure(versions, options.peers, Path(directory), Path(scratch), plan)
        elif options.minutes:
            lines = sustained.measure(Path(directory), options.tenants, options.minutes)
        elif options.tenants:
            lines = tenants.measure(versions, options.peers, Path(directory), options.tenants, options.fill_seconds)
        else:
            lines = hard_drives.measure(versions, options.peers, Path(directory), Path(scratch), options.idle_seconds)
        table = []
        for line in lines:
            print(line, flush=True)
            table.append(line)
    if options.output:
        options.output.write_text("\n".join([f"    {shown_command(sys.argv[1:])}", "", *table, ""]))
    return True


def main() -> int:
    parser, options = parsed(sys.argv[1:])
    stores = [] if options.no_node else options.stores
    if options.production:
        options.nodes = [production.NODES]
    if options.no_node and not (options.target or options.nodes or options.peers or options.applications):
        parser.error("--no-node needs at least one --target, --peers or --nodes")
    names = [*node_names(stores), *(peer.name for peer in options.peers), *(target.name for target in options.target)]
    if len(set(names)) != len(names):
        parser.error(f"every target needs a name of its own, and these are {', '.join(names)}")
    if options.before and not (stores or options.nodes or options.applications):
        parser.error("--before needs a node or a cluster: remove --no-node or add --nodes")
    for name in ("seconds", "rounds", "total_seconds", "workers", "most_requests"):
        if (value := getattr(options, name)) <= 0:
            parser.error(f"--{name.replace('_', '-')} must be greater than 0, but is {value:g}")
    if options.tenants is not None and options.tenants < 2:
        parser.error(f"--tenants must be at least 2, but is {options.tenants}")
    if options.minutes is not None and (options.minutes <= 0 or not options.tenants or options.peers or options.before):
        parser.error("--minutes needs a positive number and --tenants, and works without PEERS and --before")
    if options.output and not options.output.parent.is_dir():
        parser.error(f"--output: the directory {options.output.parent} does not exist; create it first")
    if options.hard_drives and (refusal := hard_drives.refusal(options.peers)):
        parser.error(refusal)
    if options.applications and (refusal := suite.refusal(options.peers, options.round_trips, bool(stores))):
        parser.error(refusal)
    wanted = NodeSpec(stores, options.workers, options.nodes, options.peers, options.before, options.production)
    try:
        with termination_as_interrupt():
            is_fixed = options.hard_drives or options.tenants or options.applications
            succeeded = measure_fixed_load(options) if is_fixed else measure_groups(options, wanted)
        return 0 if succeeded else 1
    except (TargetRefused, NodeFailed, PeerMissing) as problem:
        print(f"bench: {problem}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("bench: the run was interrupted", file=sys.stderr)
        return 130


def shown_command(given: list[str]) -> str:
    """Return the command that repeats this run, without secrets or local paths."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--peers")
    parser.add_argument("--output")
    parser.add_argument("--directory")
    parser.add_argument("--before")
    known, others = parser.parse_known_args(given)
    others += ["--before", "PATH"] if known.before else []
    shown = ["make bench"]
    if known.peers:
        shown.append(f"PEERS={','.join(one.partition('=')[0] for one in known.peers.split(','))}")
    if others:
        others = [part.partition(",")[0] + ",..." if "secret_key=" in part else part for part in others]
        shown.append(f"ARGS={shlex.quote(' '.join(others))}")
    return " ".join(shown)


def ram() -> str | None:
    """Return a tmpfs directory for the load generator's files, or None if there is none."""
    shm = Path("/dev/shm")
    return str(shm) if shm.is_dir() else None


if __name__ == "__main__":
    sys.exit(main())
