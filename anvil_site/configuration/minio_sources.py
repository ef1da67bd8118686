"""Reads MinIO's variables from the files that may hold them: files of variables, and those of single secrets."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from anvil.s3.text_files import UnreadableText, decode_text, read_text_file
from anvil_site.configuration.env_file import parse_env_file, parse_minio_env_file
from anvil_site.configuration.minio_variables import STRICT
from anvil_site.configuration.option_definition import InvalidOptions

CORS_VARIABLE: Final = "MINIO_API_CORS_ALLOW_ORIGIN"
_DOCKER_SECRETS: Final = Path("/run/secrets")


def read_secret(environ: Mapping[str, str], variable: str) -> str:
    """Return a variable or the content of its file. A relative file name may be that of a Docker secret."""
    value = environ.get(variable, "").strip()
    if not (name := environ.get(f"{variable}_FILE")):
        return value
    path = _DOCKER_SECRETS / name if os.access(_DOCKER_SECRETS / name, os.F_OK) else Path(name).absolute()
    if value and not os.access(path, os.F_OK):
        return value  # MinIO also ignores a secret that is not mounted.
    try:
        value = read_text_file(path, secret=True).strip() or value
    except UnreadableText as error:
        raise InvalidOptions([f"{variable}_FILE: {error}"]) from None
    if not value:
        raise InvalidOptions([f"{variable}_FILE: {path} is empty; write the value into it"])
    return value


def with_minio_files(environ: Mapping[str, str], warnings: list[str]) -> dict[str, str]:
    """Add the MINIO_* variables of ENV_FILE and, with precedence, MINIO_CONFIG_ENV_FILE. Raise `InvalidOptions`."""
    result = {**_read_options_file(environ, warnings), **environ}
    return result | _read_minio_file(result, warnings)


def _read_minio_file(environ: Mapping[str, str], warnings: list[str]) -> dict[str, str]:
    """Return the MINIO_* variables in MINIO_CONFIG_ENV_FILE. Like MinIO, accept a missing file and any encoding."""
    if not (path := environ.get("MINIO_CONFIG_ENV_FILE", "").strip()):
        return {}
    try:
        data = Path(path).read_bytes()
    except FileNotFoundError:
        warnings.append(f"MINIO_CONFIG_ENV_FILE: {path} does not exist, so none of its settings apply.")
        return {}
    except OSError as error:
        raise InvalidOptions([f"MINIO_CONFIG_ENV_FILE: cannot read {path}: {error.strerror}"]) from None
    try:
        text = decode_text(data, path)
    except UnreadableText:
        text = data.decode(errors="surrogateescape")
    values, problems = parse_minio_env_file(text)
    warnings += problems
    if any(problem.startswith(f"{CORS_VARIABLE}:") for problem in problems):
        values.setdefault(CORS_VARIABLE, "none")
    return values


def _read_options_file(environ: Mapping[str, str], warnings: list[str]) -> dict[str, str]:
    """Return the MINIO_* variables in ENV_FILE."""
    if not (path := environ.get("ENV_FILE", "").strip()):
        return {}
    try:
        text = read_text_file(Path(path).absolute())
    except UnreadableText as error:
        raise InvalidOptions([f"ENV_FILE: {error}"]) from None
    values, problems = parse_env_file(text, set(re.findall(r"MINIO_\w+", text)))
    if refused := [problem for problem in problems if problem.partition(":")[0] in STRICT]:
        raise InvalidOptions(refused)
    warnings += [f"{problem}. The line is ignored." for problem in problems]
    if any(problem.startswith(f"{CORS_VARIABLE}:") for problem in problems):
        values[CORS_VARIABLE] = "none"
    return {name: value for name, value in values.items() if name.startswith("MINIO_")}
