"""`make checklist` runs each step once for a commit, and succeeds only if all have passed."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from deploy.release.step_runner import ALONE, Step, StepRunner
from deploy.release.versions import ROOT
from tests.support.git_repository import git

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="It needs root.")


def shell_step(name: str, script: str, cores: float = 1) -> Step:
    return Step(name, ("timeout", "60", "sh", "-ec", script), cores)


def test_steps_share_the_cores_unless_they_must_be_alone(tmp_path: Path) -> None:
    for name in ("pipe", "release"):
        os.mkfifo(tmp_path / name)  # Opening it blocks until the other step does, too.
    steps = [
        shell_step("writer", "echo word > pipe; touch written"),
        shell_step("timed", "test -e written; test -e read; test -e third", ALONE),
        shell_step("reader", "cat pipe; cat release; touch read"),
        shell_step("third", ": > release; test -e written; touch third"),
    ]
    runner = StepRunner(tmp_path, tmp_path / "results", 2, os.environ)
    runner.run(steps, lambda: None)
    assert [str(runner.result(step)) for step in steps] == ["passed in 0 min"] * 4
    assert runner.log(steps[2]).read_text() == "word\n"


def run_checklist(checkout: Path, recipe: str, *names: str) -> subprocess.CompletedProcess[str]:
    """Run the checklist as `make` does, in a repository whose proofs run `recipe`."""
    (checkout / "Makefile").write_text(f"proof release:\n\t@echo $(NAME) $(ARGS) $(ROUNDS) >> ../calls; {recipe}\n")
    (checkout / "tests/upgrade").mkdir(parents=True, exist_ok=True)
    (checkout / "tests/upgrade/releases.txt").touch()
    for name in ("tests/proofs.py", "tests/upgrade/releases.py"):
        shutil.copy(ROOT / name, checkout / name)
    if git(checkout, "status", "--porcelain"):
        git(checkout, "add", ".")
        git(checkout, "commit", "--quiet", "--message", "Change the proofs")
    (programs := checkout.with_name("bin")).mkdir(exist_ok=True)
    for name in ("docker", "dpkg-deb", "helm"):
        shutil.copy("/bin/true", programs / name)
    environment = {"PATH": f"{programs}:{os.environ['PATH']}", "ARGS": "x", "MAKEFLAGS": "ARGS=x", "ROUNDS": "1"}
    command = [sys.executable, "-m", "deploy.release.checklist", *names]
    return subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, check=False)


def calls(checkout: Path) -> list[str]:
    return sorted(checkout.with_name("calls").read_text().splitlines())


@as_root
def test_a_second_run_continues_and_a_failure_lasts_until_the_next_commit(checkout: Path) -> None:
    assert run_checklist(checkout, "test $(NAME) != crash", "crash", "model").returncode == 1
    second = run_checklist(checkout, "test $(NAME) != crash", "crash", "model", "restore")
    assert (second.returncode, calls(checkout)) == (1, ["crash", "model", "restore"])
    lines = {" ".join(line.split()) for line in second.stdout.splitlines()}
    assert lines >= {"crash FAILED in 0 min", "model passed in 0 min", "restore passed in 0 min", "speed not run"}
    assert run_checklist(checkout, "true", "crash", "model").returncode == 0
    assert calls(checkout) == ["crash", "crash", "model", "model", "restore"]


@as_root
@pytest.mark.parametrize("then", ["true", "git checkout CHANGELOG.md"], ids=["kept", "undone"])
def test_no_result_counts_after_the_files_have_changed(checkout: Path, then: str) -> None:
    recipe = f"echo changed >> CHANGELOG.md; {then}"
    result = run_checklist(checkout, recipe, "crash")
    assert (result.returncode, "change" in result.stderr) == (1, True)
    git(checkout, "checkout", "CHANGELOG.md")
    run_checklist(checkout, recipe, "crash")
    assert calls(checkout) == ["crash", "crash"]


@as_root
def test_the_artifacts_must_be_those_of_the_commit(checkout: Path) -> None:
    recipe = "mkdir dist && cd dist && echo one > package && sha256sum package > SHA256SUMS"
    assert [run_checklist(checkout, recipe, "artifacts").returncode for _ in range(2)] == [0, 0]
    (checkout / "dist/package").write_text("another")
    assert "no longer has the artifacts of this commit" in run_checklist(checkout, recipe, "artifacts").stderr
    assert "dist is not empty" in run_checklist(checkout, "true", "crash", "artifacts").stderr
    assert calls(checkout) == ["--without containers"]


def test_a_missing_requirement_stops_the_run_before_any_step(checkout: Path) -> None:
    result = run_checklist(checkout, "true", "crash", "conformance")
    assert (result.returncode, "needs a checkout of ceph/s3-tests in ../s3-tests" in result.stderr) == (1, True)
    assert not checkout.with_name("calls").exists()
