"""Times every operation and the common commands beside MinIO and Garage, and prints the worst ratios first.

    python -m benchmarks.sweep [--only 'Select|BucketPolicy'] [--transports http,tls,caddy] [--clients 1,16]

The servers take turns at each feature. Requests are signed in advance and sent in batches, and every answer is checked.
The time is that of the median request with one client, and the inverse of the median batch's rate with several. A peer
that gives a wrong answer has no time for that feature, and the progress lines say why. One from Anvil fails the run.
"""

from __future__ import annotations

import argparse
import re
import signal
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from benchmarks.bench.peers import HELP, PeerMissing, parse_peers
from benchmarks.sweep.catalog import CASES, NOT_TIMED, without_case
from benchmarks.sweep.report import REFERENCE, report
from benchmarks.sweep.scene import BATCH, Case, Scene
from benchmarks.sweep.servers import ANVIL, TRANSPORTS, running_servers
from benchmarks.sweep.timing import Effort, Timings, time_case


def _cases(pattern: str) -> list[Case]:
    try:
        found = [case for case in CASES if re.search(pattern, case.name, re.IGNORECASE)]
    except re.PatternError as error:
        raise argparse.ArgumentTypeError(f"{pattern!r} is no regular expression: {error}") from None
    if not found:
        raise argparse.ArgumentTypeError(f"no feature matches {pattern!r}; --list prints their names")
    return found


def _transports(text: str) -> list[str]:
    if not set(names := text.split(",")) <= set(TRANSPORTS):
        raise argparse.ArgumentTypeError(f"{text!r} names an unknown transport; choose from {','.join(TRANSPORTS)}")
    return list(dict.fromkeys(names))


def _client_counts(text: str) -> list[int]:
    if not all(count.isdecimal() and 1 <= int(count) <= BATCH for count in text.split(",")):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of numbers from 1 to {BATCH}, such as 1,16")
    return [int(count) for count in text.split(",")]


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", type=_cases, default="", metavar="REGEX", help="the features to time, by name")
    parser.add_argument("--list", action="store_true", help="print the features, and the operations without one")
    parser.add_argument("--transports", type=_transports, default=",".join(TRANSPORTS))
    parser.add_argument("--clients", type=_client_counts, default="1,16")
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 100), metavar="N", help="turns of a server")
    parser.add_argument("--seconds", type=float, default=0.1, help="the least duration of a turn")
    parser.add_argument("--peers", type=parse_peers, default=f"{REFERENCE},garage", help=HELP)
    return parser.parse_args(arguments)


def _sweep(options: argparse.Namespace, transport: str) -> Iterator[Timings]:
    effort = Effort(options.clients, options.rounds, options.seconds)
    with tempfile.TemporaryDirectory(prefix="anvil-sweep-") as folder:
        Path(folder).chmod(0o755)  # Under root, PostgreSQL runs as another account.
        with running_servers(transport, options.peers, Path(folder)) as servers:
            scenes = [Scene(server) for server in servers]
            for case in options.only:
                timings = time_case(case, transport, scenes, effort)
                print(_progress(timings), file=sys.stderr, flush=True)
                yield timings


def _progress(timings: Timings) -> str:
    times = [
        f"{name} x{clients} {value:.2f} ms"
        for clients, by_name in timings.milliseconds.items()
        for name, value in by_name.items()
    ]
    failures = [f"\n    {name}: {reason[:200]}" for name, reason in timings.failures.items()]
    return f"{timings.transport} {timings.case}: {', '.join(times)}{''.join(failures)}"


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    results: list[Timings] = []
    if options.list:
        print(*(case.name for case in options.only), sep="\n")
        print(*(f"Not timed: {name}. {reason}" for name, reason in NOT_TIMED.items()), sep="\n")
    else:
        try:
            results = [timings for transport in options.transports for timings in _sweep(options, transport)]
        except PeerMissing as problem:
            raise SystemExit(f"A peer did not start: {problem}") from None
        print(*report(results, [peer.name for peer in options.peers]), sep="\n")
    if missing := without_case():
        print(f"Operations without a case: {', '.join(missing)}")
    return int(any(ANVIL in timings.failures for timings in results))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Stop the servers too.
    sys.exit(main())
