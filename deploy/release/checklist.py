"""Runs all that must pass before a commit is released. A second run continues with the steps that have no result."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from anvil_site import __version__
from deploy.release.deployment_packages import missing_requirement
from deploy.release.source import ReleaseError, check_checkout, head_commit
from deploy.release.step_runner import ALONE, Step, StepRunner
from deploy.release.versions import ROOT

RESULTS = ROOT / ".cache" / "checklist"
S3TESTS = Path(os.environ.get("S3TESTS", "../s3-tests"))
_WAITING = 0.5
"""The cores of a step that mostly waits. One such step runs beside those that fill the machine."""
_RELEASE_STEPS = {"artifacts": ("chart", "deb", "image"), "containers": ("containers",)}


def _proof(name: str, *variables: str, cores: float = 1) -> Step:
    return Step(name, ("make", "proof", f"NAME={name}", *variables), cores)


def all_steps(results: Path) -> list[Step]:
    """Return the steps. The long ones come first, so that short ones fill the gaps at the end."""
    lines = (ROOT / "tests/upgrade/releases.txt").read_text().splitlines()
    releases = [line[:8] for line in reversed(lines) if line and not line.startswith("#")]
    return [
        Step("ci", (".ci/run",), cores=2),
        _proof("conformance", f"S3TESTS={S3TESTS}", f"ARGS=--output {results / 's3-tests.md'}", cores=_WAITING),
        _proof("containers"),
        _proof("power-loss", "EACH_POINT=once"),
        _proof("drive", "ARGS=-k 4+2"),
        Step("artifacts", ("make", "release", "ARGS=--without containers")),
        *(Step(f"upgrade-{release}", ("make", "upgrade", f"FROM={release}")) for release in releases),
        _proof("crash"),
        _proof("model"),
        _proof("minio-histories", "MINUTES=10"),
        _proof("restore"),
        _proof("rolling-upgrade"),
        _proof("production", cores=ALONE),
        _proof("pause", "RUNS=3", "ARGS=-k 'killed or frozen'", cores=ALONE),
        _proof("speed", cores=ALONE),
    ]


def check_requirements(names: Sequence[str]) -> None:
    """Refuse at once what would otherwise fail after hours."""
    missing = [(name, missing_requirement(part)) for name in names for part in _RELEASE_STEPS.get(name, ())]
    if "conformance" in names and not (S3TESTS / "s3tests").is_dir():
        missing.append(("conformance", f"a checkout of ceph/s3-tests in {S3TESTS}, or in the folder S3TESTS=..."))
    problems = [f'The step "{name}" needs {requirement}.' for name, requirement in missing if requirement]
    if os.geteuid() != 0:
        problems.append("The checklist needs root, because it simulates machines and drives.")
    if problems:
        raise ReleaseError("\n".join(problems))


def report(runner: StepRunner, steps: Sequence[Step]) -> str:
    lines = []
    for step in steps:
        result = runner.result(step)
        lines.append(f"{step.name:<20}{result or 'not run'}")
        if result and result.status:
            lines.append(f"    See {runner.log(step)}")
            lines.append(f"    If the machine was at fault, delete {runner.result_file(step)} to run it again.")
    return "\n".join(lines)


def main() -> None:
    commit = head_commit(ROOT)
    results = RESULTS / commit
    steps = all_steps(results)
    parser = argparse.ArgumentParser(prog="make checklist", description=__doc__)
    parser.add_argument("names", nargs="*", choices=[step.name for step in steps], help="run only these steps")
    names = parser.parse_args().names
    chosen = [step for step in steps if not names or step.name in names]
    runner = StepRunner(ROOT, results, (os.process_cpu_count() or 1) + _WAITING)

    def check_source() -> None:
        check_checkout(ROOT, __version__, None)
        if head_commit(ROOT) != commit:
            raise ReleaseError(f"The checkout has left the commit {commit}. Run the checklist again.")

    os.environ.setdefault("TEST_SEED", commit[:8])  # A second run must not hide a failure behind a new seed.
    try:
        check_source()
        check_requirements([step.name for step in chosen if runner.result(step) is None])
        runner.run(chosen, check_source)
    except ReleaseError as error:
        sys.exit(f"make checklist: {error}")
    except KeyboardInterrupt:
        sys.exit("make checklist: Interrupted. Run it again to continue.")
    print(f"\nAnvil {__version__}, commit {commit}:\n{report(runner, steps)}")
    if any((result := runner.result(step)) is None or result.status for step in chosen):
        sys.exit(1)


if __name__ == "__main__":
    main()
