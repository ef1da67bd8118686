"""Runs a soak test (`make bench NAME=soak`): a steady mixed load on a node with six stores and two workers.

Grace periods and intervals are shortened, so that daily and weekly jobs run many times. The exit status is 0 if every
response was correct, no data was left behind, and all monitored resource usage levelled out.

    python -m benchmarks.soak --minutes 30 --output .cache/soak
    python -m benchmarks.soak --judge .cache/soak/samples.jsonl            (judges and draws an earlier run again)
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

from benchmarks.soak import recording, report
from benchmarks.soak.run import Plan, SoakFailed, soak
from tests.support.node_process import ROOT, NodeFailed

DEFAULT_RECORD = ROOT / ".cache" / "soak" / "samples.jsonl"


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="make bench NAME=soak", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=float, default=30, help="of load (default 30)")
    parser.add_argument("--users", type=int, default=8, help="at once (default 8)")
    parser.add_argument("--per-second", type=float, default=60, help="actions of all users together (default 60)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--directory", type=Path, help="where the node's data lives (default: a temporary directory)")
    parser.add_argument("--record", type=Path, default=DEFAULT_RECORD, help="where the samples go, a line each")
    parser.add_argument("--output", type=Path, help="write OUTPUT.md and OUTPUT.svg as well")
    parser.add_argument("--judge", type=Path, metavar="RECORD", help="start nothing: judge what was recorded")
    return parser.parse_args()


def main() -> int:
    options = arguments()
    if options.judge:
        records = recording.load(options.judge)
        problems: list[str] = []
    else:
        plan = Plan(options.minutes * 60, options.users, options.per_second, options.seed)
        with tempfile.TemporaryDirectory(prefix="anvil-soak-") as made:
            try:
                records, problems = soak(plan, options.directory or Path(made), options.record)
            except (NodeFailed, SoakFailed) as failure:
                print(f"soak: {failure}", file=sys.stderr)
                return 1
    result = report.Result.of(records, problems)
    print(result.text())
    if options.output:
        result.write(options.output)
    return 0 if result.good else 1


if __name__ == "__main__":
    sys.exit(main())
