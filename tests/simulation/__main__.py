"""Simulates one cluster for each seed, on all cores: `make proof NAME=simulation SEEDS=500 NODES=100`.

Ends with status 1 where a rule was broken, and prints the command that shows it again.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from functools import partial

from tests.simulation.story import Outcome, Story


def replay(seed: int, nodes: int, loss: float) -> str:
    return f'make proof NAME=simulation SEEDS=1 NODES={nodes} ARGS="--first {seed} --loss {loss}"'


def run(seed: int, nodes: int, loss: float) -> tuple[int, Outcome | str, float]:
    """With what was wrong in place of the outcome, and the processor time it took."""
    started = time.process_time()
    result: Outcome | str
    try:
        result = Story(seed, nodes, loss).tell()
    except Exception as error:  # whatever a core raises is a finding
        result = f"{type(error).__name__}: {error}"
    return seed, result, time.process_time() - started


def main() -> int:
    options = _options()
    outcomes: list[Outcome] = []
    failures, seconds = 0, 0.0
    seeds = range(options.first, options.first + options.seeds)
    with ProcessPoolExecutor(options.processes) as pool:
        for seed, result, took in pool.map(partial(run, nodes=options.nodes, loss=options.loss), seeds):
            if isinstance(result, Outcome):
                outcomes.append(result)
                seconds += took
            else:
                failures += 1
                print(f"seed {seed}: {result}\n    {replay(seed, options.nodes, options.loss)}", flush=True)
    if outcomes:
        print(_summary(outcomes, seconds))
    print(f"{options.seeds} seeds of {options.nodes} nodes, {options.loss:.0%} loss: {failures} failed")
    return int(failures > 0)


def _summary(outcomes: list[Outcome], seconds: float) -> str:
    count = len(outcomes)
    rate = sum(outcome.datagrams_per_second for outcome in outcomes) / count
    most = max(outcome.datagrams_per_second for outcome in outcomes)
    size = sum(outcome.bytes_per_second for outcome in outcomes) / count
    microseconds = 1e6 * seconds / sum(outcome.datagrams for outcome in outcomes)
    agreed = sorted(outcome.agreed_after_seconds for outcome in outcomes)
    return (
        f"quiet: a node sends {rate:.1f} datagrams a second (at most {most:.1f}), {size:.0f} bytes\n"
        f"cost: {microseconds:.0f} us a datagram, simulation included: {rate * microseconds / 1e4:.2f} % of a core\n"
        f"agreement after all faults: {agreed[count // 2]:.0f} s in the middle, {agreed[-1]:.0f} s at most\n"
        f"broadcasts: {sum(outcome.missed_broadcasts for outcome in outcomes)} nodes missed one of {count}"
    )


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="make proof NAME=simulation", description=__doc__.partition("\n\n")[0] if __doc__ else ""
    )
    parser.add_argument("--seeds", type=int, default=20, help="how many (default 20)")
    parser.add_argument("--first", type=int, default=0, help="the first of them (default 0)")
    parser.add_argument("--nodes", type=int, default=100, help="of each cluster (default 100)")
    parser.add_argument("--loss", type=float, default=0.2, help="share of datagrams that get lost (default 0.2)")
    parser.add_argument("--processes", type=int, default=os.cpu_count(), help="at a time (default: one for each core)")
    options = parser.parse_args()
    if options.nodes < 3 or options.seeds < 1:
        parser.error("a cluster that loses a member and still has several needs 3 nodes; and there must be a seed")
    return options


if __name__ == "__main__":
    sys.exit(main())
