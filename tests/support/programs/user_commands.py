"""Runs `anvil cp` and the other commands for users in the test's process, with an empty home and environment."""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import pytest

from anvil_cli.main import main
from tests.support.doubles.aws_s3 import AwsS3, aws_s3
from tests.support.programs.other_stores import OtherStore


class Result(NamedTuple):
    status: int
    output: str
    errors: str


@dataclass(frozen=True)
class Anvil:
    home: Path
    _monkeypatch: pytest.MonkeyPatch
    _capsys: pytest.CaptureFixture[str]

    def __call__(self, *arguments: str | Path) -> Result:
        self._capsys.readouterr()
        try:
            status = main([str(argument) for argument in arguments])
        finally:
            gc.unfreeze()
        return Result(status, *self._capsys.readouterr())

    def succeeds(self, *arguments: str | Path) -> str:
        result = self(*arguments)
        assert result.status == 0, result.errors
        return result.output

    def set(self, **variables: str | None) -> None:
        for name, value in variables.items():
            if value is None:
                self._monkeypatch.delenv(name, raising=False)
            else:
                self._monkeypatch.setenv(name, value)

    def alias(self, name: str, store: OtherStore) -> None:
        keys = (store.access_key, store.secret_key)
        self.succeeds("alias", "set", name, store.url, *keys, "--region", store.region, "--no-verify")


@pytest.fixture
def anvil(
    tmp_path: Path,
    tmp_path_factory: pytest.TempPathFactory,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> Anvil:
    """The command, with `tmp_path` as its working directory."""
    made = Anvil(tmp_path_factory.mktemp("home"), monkeypatch, capsys)
    inherited = ("AWS_", "XDG_", "STORAGE_PATH", "REQUESTS_CA_BUNDLE")
    made.set(**{name: None for name in os.environ if name.startswith(inherited) or name.lower().endswith("_proxy")})
    made.set(HOME=str(made.home), AWS_EC2_METADATA_DISABLED="true")
    monkeypatch.chdir(tmp_path)
    return made


@pytest.fixture
def aws(anvil: Anvil) -> Iterator[AwsS3]:
    """A mock of AWS with the empty bucket `b`, as the endpoint of `anvil`."""
    with aws_s3() as s3:
        s3.fill("b", {})
        anvil.set(**s3.store.environment())
        yield s3


def write_files(folder: str | Path, contents: Mapping[str, str]) -> None:
    for name, text in contents.items():
        path = Path(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def read_files(folder: str | Path) -> dict[str, str]:
    return {str(path.relative_to(folder)): path.read_text() for path in Path(folder).rglob("*") if path.is_file()}
