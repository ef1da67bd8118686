"""Searches for inputs that break a parser: `make fuzz SECONDS=300 ARGS="--target http2"`.

Each target runs for so many seconds, with atheris (coverage-guided) where its wheel is installed and with the suite's
own mutations where it is not. What fails is printed, ready to be pasted into `tests/fuzz/corpus`. `--keep` adds the
smallest inputs that together reach all that a run has reached. Exits with 1 where anything failed.
"""

from __future__ import annotations

import argparse
import importlib.util
import os
import re
import shutil
import subprocess
import sys
import time
import traceback
from dataclasses import dataclass, field
from pathlib import Path

from tests.fuzz import corpus
from tests.fuzz.mutation import Mutator
from tests.fuzz.registry import TARGETS
from tests.fuzz.target import MAX_INPUT_BYTES, Target, check_time
from tests.support.seeds import SEED_VARIABLE, run_seed

ROOT = Path(__file__).resolve().parents[2]
MAX_KEPT = 30
_EXECUTED = re.compile(r"stat::number_of_executed_units:\s+(\d+)")
_GRACE_SECONDS = 120


@dataclass
class Result:
    executions: int = 0
    failures: list[tuple[bytes, str]] = field(default_factory=list)


def run_guided(target: Target, seconds: int, directory: Path) -> Result:
    failed = directory / "failed"
    shutil.rmtree(failed, ignore_errors=True)
    failed.mkdir(parents=True)
    finished = subprocess.run(
        [sys.executable, "-m", "tests.fuzz.guided", target.name, str(directory), str(seconds)],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        timeout=seconds + _GRACE_SECONDS,
        check=False,
    )
    log = finished.stdout.decode("utf-8", "replace")
    match = _EXECUTED.search(log)
    result = Result(int(match[1]) if match else 0)
    for path in sorted(failed.iterdir()):
        result.failures.append((path.read_bytes(), log[-4000:]))
    if finished.returncode and not result.failures:
        result.failures.append((b"", log[-4000:]))
    return result


def run_unguided(target: Target, seconds: int, _directory: Path) -> Result:
    result = Result()
    seed = run_seed()
    print(f'To repeat this search: {SEED_VARIABLE}={seed} make fuzz SECONDS={seconds} ARGS="--target {target.name}"')
    mutator = Mutator(seed, target.words, [*target.seeds(), *corpus.load(target.name)], MAX_INPUT_BYTES)
    stop_at = time.monotonic() + seconds
    while time.monotonic() < stop_at:
        data = mutator.next()
        result.executions += 1
        try:
            check_time(target, data)
        except Exception:
            result.failures.append((data, traceback.format_exc()))
            break
    return result


def keep(target: Target, directory: Path) -> int:
    """Adds to the corpus what libFuzzer's merge says is enough to reach all that `found` reaches."""
    merged = directory / "merged"
    shutil.rmtree(merged, ignore_errors=True)
    merged.mkdir()
    environment = os.environ | {"ANVIL_FUZZ_MERGE": str(merged)}
    subprocess.run(
        [sys.executable, "-m", "tests.fuzz.guided", target.name, str(directory), "0"],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        check=False,
    )
    inputs = sorted((path.read_bytes() for path in merged.iterdir()), key=len)
    small = [data for data in inputs if len(data) <= corpus.MAX_KEPT_BYTES]
    room = max(0, MAX_KEPT - len(corpus.load(target.name)))
    # Of all sizes: the smallest alone are those that are refused at once.
    step = max(1, -(-len(small) // room)) if room else 0
    chosen = small[::step] if step else []
    return corpus.add(target.name, chosen, "kept of a long run")


def main() -> int:
    options = _options()
    guided = importlib.util.find_spec("atheris") is not None
    run = run_guided if guided else run_unguided
    print(f"{'atheris' if guided else 'own mutations'}, {options.seconds} s for each of {len(options.target)} targets")
    failed = False
    for name in options.target:
        target, directory = TARGETS[name], options.directory / name
        directory.mkdir(parents=True, exist_ok=True)
        started = time.monotonic()
        result = run(target, options.seconds, directory)
        seconds = time.monotonic() - started
        print(f"{name}: {result.executions} executions in {seconds:.0f} s, {len(result.failures)} failures", flush=True)
        for data, text in result.failures:
            failed = True
            print(text, f"{name} fails for this input; add it to tests/fuzz/corpus/{name}.txt:", repr(data), sep="\n")
        if options.keep and guided and not result.failures:
            print(f"{name}: {keep(target, directory)} inputs kept", flush=True)
    return int(failed)


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make fuzz", description=__doc__.partition("\n\n")[0] if __doc__ else "")
    parser.add_argument("--seconds", type=int, default=60, help="for each target")
    parser.add_argument("--target", action="append", choices=sorted(TARGETS), help="repeat for several; default: all")
    parser.add_argument("--directory", type=Path, default=ROOT / ".cache" / "fuzz", help="where runs continue")
    parser.add_argument("--keep", action="store_true", help="add what was found to the corpus")
    options = parser.parse_args()
    options.target = options.target or list(TARGETS)
    return options


if __name__ == "__main__":
    sys.exit(main())
