"""Runs random steps against a deployment and a reference model, each seed on a new deployment.

The driver acts and checks through S3, the catalog, REST, metrics and commands. It touches the drives only to damage
them and to look for leftovers. Only during a fault may a request fail, and its change then happens whole or not at all.

A run unmounts its drives unless it gets SIGKILL. In that case, end its node, and unmount each `driveN` and then each
`driveN.fuse` in its directory, which is normally `/dev/shm/anvil-model-*`.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
import tempfile
import time
import traceback
from collections.abc import Sequence
from pathlib import Path

from tests.model.driver import run, shrink
from tests.model.regions import driver as regions
from tests.model.steps import KINDS, Step, Trait, draw_steps, draw_steps_around, parse_steps
from tests.support.cluster.distant_regions import why_no_regions
from tests.support.crashes.crashable_drive import FILE_SYSTEMS
from tests.support.crashes.termination import termination_as_interrupt
from tests.support.crashes.volatile_drive import why_not_volatile
from tests.support.seeds import further_seeds
from tests.support.temporary_files import fastest_directory


def _steps(text: str) -> list[Step]:
    try:
        return parse_steps(text, KINDS | regions.KINDS)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _seed(text: str) -> str:
    if not text.isalnum():
        raise argparse.ArgumentTypeError(f"{text!r} is not a seed, such as 058beb76. To name steps, use --steps.")
    return text


def _minutes(text: str) -> float:
    if not text.replace(".", "", 1).isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of minutes, such as 30.")
    return float(text)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.model",
        description=__doc__,
        epilog=f"The steps are {', '.join(KINDS)}. Those of two regions are {', '.join(regions.KINDS)}.",
    )
    parser.add_argument(
        "--on",
        choices=(*FILE_SYSTEMS, "cluster", "regions"),
        help="one node with this file system, three machines, or two regions of one machine; "
        "default: the seed chooses a file system, or ext4",
    )
    given = parser.add_mutually_exclusive_group()
    given.add_argument(
        "--minutes",
        type=_minutes,
        default=os.environ.get("MINUTES", "0"),
        help="begin new seeds for this long; default: MINUTES, or one seed",
    )
    given.add_argument("--seed", type=_seed, help="repeat this seed")
    given.add_argument("--steps", type=_steps, help="run these steps, such as 'put:17 pack back_up restore'")
    parser.add_argument("--around", type=_steps, help="let each seed run these steps, each after a random other one")
    parser.add_argument("--shrink-minutes", type=_minutes, default=0, help="shrink a failure on one node for this long")
    arguments = parser.parse_args()
    if arguments.minutes and (arguments.seed or arguments.steps):
        parser.error("MINUTES applies only to new seeds. Omit it to use --seed or --steps.")
    if arguments.around and arguments.steps:
        parser.error("--around applies only to seeds. Omit it to use --steps.")
    if arguments.on in ("cluster", "regions") and arguments.shrink_minutes:
        parser.error(f"A concurrent run cannot be shrunk. Omit --shrink-minutes or --on {arguments.on}.")
    if arguments.on == "regions" and arguments.around:
        parser.error("--around does not apply to regions. Name their steps with --steps.")
    excluded = Trait.ONE_NODE if arguments.on == "cluster" else Trait.THREE_MACHINES
    for step in arguments.steps or arguments.around or ():
        if step.name not in (regions.KINDS if arguments.on == "regions" else KINDS):
            parser.error(
                f"The step {step.name} runs only {'without' if arguments.on == 'regions' else 'with'} --on regions."
            )
        if arguments.on != "regions" and excluded in KINDS[step.name].traits:
            parser.error(
                f"The step {step.name} runs only {'without' if arguments.on == 'cluster' else 'with'} --on cluster."
            )
    return arguments


def _attempt(setup: str, steps: Sequence[Step], *, keeps_logs: bool = True) -> tuple[list[Step], Exception | None]:
    """Return the steps that have begun, and the failure if there was one."""
    directory, done, failure = Path(tempfile.mkdtemp(prefix="anvil-model-")), [], None
    try:
        if setup == "regions":
            regions.run(directory, steps, done)
        else:
            run(directory, setup, steps, done)
    except KeyboardInterrupt:
        sys.exit(f"The run was interrupted. The logs are in {directory}.")
    except Exception as error:
        failure = error
    if failure is not None and keeps_logs:
        failure.add_note(f"The logs are in {directory}.")
    else:
        shutil.rmtree(directory)
    return done, failure


def _report(setup: str, steps: list[Step], error: Exception, shrink_minutes: float) -> None:
    def show(sequence: Sequence[Step]) -> None:
        words = " ".join(map(str, sequence))
        print(f"To repeat: make proof NAME=model ARGS=\"--on {setup} --steps '{words}'\"", flush=True)

    def place(failure: Exception) -> object:
        return [(frame.filename, frame.lineno) for frame in traceback.extract_tb(failure.__traceback__)][-3:]

    def fails(shorter: Sequence[Step]) -> bool:
        print(f"Shrinking: trying {len(shorter)} of {len(steps)} steps.", flush=True)
        _, failure = _attempt(setup, shorter, keeps_logs=False)
        return failure is not None and place(failure) == place(error)

    traceback.print_exception(error)
    show(steps)
    if shrink_minutes:
        show(shrink(steps, fails, shrink_minutes * 60))


def main() -> int:
    arguments = _parse_arguments()
    tempfile.tempdir = os.environ["TMPDIR"] = str(fastest_directory())
    with tempfile.TemporaryDirectory() as directory:
        if reason := why_no_regions() if arguments.on == "regions" else why_not_volatile(Path(directory)):
            sys.exit(f"The model test cannot run here: {reason}.")
    began, passed, seeds = time.monotonic(), 0, further_seeds()
    while not passed or time.monotonic() - began < arguments.minutes * 60:
        seed = arguments.seed or next(seeds)
        setup = arguments.on or FILE_SYSTEMS[0 if arguments.steps else sum(seed.encode()) % len(FILE_SYSTEMS)]
        if setup == "regions":
            steps = arguments.steps or regions.draw_steps(seed)
        elif arguments.around:
            steps = draw_steps_around(seed, [step.name for step in arguments.around], is_concurrent=setup == "cluster")
        else:
            steps = arguments.steps or draw_steps(seed, is_concurrent=setup == "cluster")
        print(f"{'The given steps' if arguments.steps else f'Seed {seed}'} on {setup}:", flush=True)
        done, error = _attempt(setup, steps)
        if error is not None:
            has_upgrade = [step for step in steps if step.name == "upgrade" and step not in done]
            _report(setup, done + has_upgrade, error, arguments.shrink_minutes)
            return 1
        passed += 1
    print(f"Sequences passed: {passed}, in {(time.monotonic() - began) / 60:.0f} minutes.")
    return 0


if __name__ == "__main__":
    with termination_as_interrupt():
        sys.exit(main())
