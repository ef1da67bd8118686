"""Runs random steps against a deployment and a reference model, each seed on a new deployment."""

from __future__ import annotations

import argparse
import os
import secrets
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Sequence
from pathlib import Path

from tests.model.driver import run, shrink
from tests.model.steps import KINDS, Step, Trait, draw_steps, parse_steps
from tests.support.crashes.crashable_drive import FILE_SYSTEMS
from tests.support.crashes.volatile_drive import why_not_volatile
from tests.support.temporary_files import fastest_directory


def _steps(text: str) -> list[Step]:
    try:
        return parse_steps(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make proof NAME=model ARGS=", description=__doc__)
    parser.add_argument(
        "--on",
        choices=(*FILE_SYSTEMS, "cluster"),
        help="one node with this file system, or three machines; default: one node, and the seed chooses",
    )
    given = parser.add_mutually_exclusive_group()
    given.add_argument("--minutes", type=float, default=0, help="begin new seeds for this long; default: one seed")
    given.add_argument("--seed", help="repeat this seed")
    given.add_argument("--steps", type=_steps, help="run these steps, such as 'put:17 pack back_up restore'")
    parser.add_argument("--shrink-minutes", type=float, default=0, help="shrink a failure on one node for this long")
    arguments = parser.parse_args()
    excluded = Trait.ONE_NODE if arguments.on == "cluster" else Trait.THREE_MACHINES
    for step in arguments.steps or ():
        if excluded in KINDS[step.name].traits:
            parser.error(
                f"The step {step.name} runs only {'without' if arguments.on == 'cluster' else 'with'} --on cluster."
            )
    return arguments


def _attempt(setup: str, steps: Sequence[Step]) -> tuple[list[Step], Exception | None]:
    """Return the steps that have begun, and the failure if there was one. Its logs are kept."""
    directory, done = Path(tempfile.mkdtemp(prefix="anvil-model-")), []
    try:
        run(directory, setup, steps, done)
    except Exception as error:
        error.add_note(f"The logs are in {directory}.")
        return done, error
    shutil.rmtree(directory)
    return done, None


def _report(setup: str, steps: list[Step], error: Exception, shrink_minutes: float) -> None:
    traceback.print_exception(error)

    def place(failure: Exception | None) -> object:
        return (
            failure and [(frame.filename, frame.lineno) for frame in traceback.extract_tb(failure.__traceback__)][-3:]
        )

    if setup != "cluster":
        steps = shrink(steps, lambda shorter: place(_attempt(setup, shorter)[1]) == place(error), shrink_minutes * 60)
    words = " ".join(map(str, steps))
    print(f"To repeat: make proof NAME=model ARGS=\"--on {setup} --steps '{words}'\"")


def main() -> int:
    arguments = _parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The drives must be unmounted.
    tempfile.tempdir = os.environ["TMPDIR"] = str(fastest_directory())
    with tempfile.TemporaryDirectory() as directory:
        if reason := why_not_volatile(Path(directory)):
            sys.exit(f"The model test cannot run here: {reason}.")
    until = time.monotonic() + arguments.minutes * 60
    while True:
        seed = arguments.seed or secrets.token_hex(4)
        setup = arguments.on or FILE_SYSTEMS[0 if arguments.steps else sum(seed.encode()) % len(FILE_SYSTEMS)]
        steps = draw_steps(seed, is_concurrent=setup == "cluster") if arguments.steps is None else arguments.steps
        print(f"{'The given steps' if arguments.steps else f'Seed {seed}'} on {setup}:", flush=True)
        done, error = _attempt(setup, steps)
        if error is not None:
            has_upgrade = [step for step in steps if step.name == "upgrade" and step not in done]
            _report(setup, done + has_upgrade, error, arguments.shrink_minutes)
            return 1
        if time.monotonic() >= until:
            return 0


if __name__ == "__main__":
    sys.exit(main())
