"""Translates MinIO's command line and variables into the environment of a node.

Flags take precedence over MINIO_OPTS, which is followed by Anvil's own variables and then by MinIO's.
"""

from __future__ import annotations

import argparse
import os
import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NoReturn

from anvil_site.configuration.minio_settings import InheritedOptions, convert_settings
from anvil_site.configuration.minio_sources import CORS_VARIABLE, read_secret, with_minio_files
from anvil_site.configuration.minio_variables import (
    ANY_REGION_VARIABLE,
    EQUIVALENTS,
    OFF,
    ROOT_PAIRS,
    SERVER_MODE_VARIABLE,
)
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import add_flags, environment_with_flags, is_option_set, option_text
from anvil_site.configuration.options import OPTIONS
from anvil_site.configuration.provisioning_options import root_user_problems
from anvil_site.container_image import without_image_address
from anvil_site.server_registry import parse_paths
from anvil_site.tls.directory import PAIR_NAMES, read_authorities

DEFAULT_ADDRESS: Final = ":9000"
_OPTIONS: Final = {option.variable: option for option in OPTIONS}
_UNSUPPORTED_FLAGS: Final = {
    "ftp": "Anvil has no FTP server. Remove the flag",
    "sftp": "Anvil has no SFTP server. Remove the flag",
    "config": "Anvil does not read MinIO's YAML file. Give its directories and addresses on the command line",
}


def add_minio_flags(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--address", "-address", metavar="HOST:PORT", help=f"listen address of S3; default: {DEFAULT_ADDRESS}")
    add("--console-address", "-console-address", metavar="HOST:PORT", help="listen address of the console")
    add("--certs-dir", "-certs-dir", "-S", metavar="DIR", help="directory for TLS; default: ~/.minio/certs")
    add("--quiet", dest="log_level", action="store_const", const="warning", help="log only warnings and errors")
    add("--json", dest="log_format", action="store_const", const="json", help="log in JSON")
    add("--anonymous", action="store_true", default=None, help="has no effect; logs contain bucket and object names")
    for name in _UNSUPPORTED_FLAGS:
        add(f"--{name}", help=argparse.SUPPRESS)


def translate_command_line(
    environ: Mapping[str, str], flags: Mapping[str, Any], inherited: InheritedOptions = lambda _: {}
) -> tuple[dict[str, str], list[str]]:
    """Return the node's environment and warnings about flags and values. Raise `InvalidOptions`."""
    warnings: list[str] = []
    result, given = _with_files_and_flags(environ, flags, warnings)
    result = _with_root_user(_with_equivalents(result, given, warnings))
    if not is_option_set("REGION", result):
        result[ANY_REGION_VARIABLE] = "1"
    warnings += ["--anonymous has no effect: logs contain bucket and object names."] if given.get("anonymous") else []
    result = _with_certificates(result, given.get("certs_dir"), warnings)
    result |= convert_settings(result, inherited, warnings)
    if not is_option_set("CORS_ALLOW_ORIGINS", result):  # An unusable restriction must not allow every origin.
        result["CORS_ALLOW_ORIGINS"] = "none" if result.get(CORS_VARIABLE, "").strip() else "*"
    return result | {SERVER_MODE_VARIABLE: "1"}, warnings


def find_directories(environ: Mapping[str, str], flags: Mapping[str, Any]) -> list[Path]:
    """Return the node's directories, or [] if the command line and the variables do not give valid ones."""
    try:
        return parse_paths(option_text("STORAGE_PATH", _with_files_and_flags(environ, flags, [])[0]))
    except InvalidOptions:
        return []


def minio_region(environ: Mapping[str, str], flags: Mapping[str, Any]) -> str:
    """Return the region that MinIO's variables ask for, or "". Raise `InvalidOptions`."""
    variables = _with_files_and_flags(environ, flags, [])[0]
    texts = (variables.get(name, "").strip() for name, option in EQUIVALENTS.items() if option == "REGION")
    return next(filter(None, texts), "")


def _with_files_and_flags(
    environ: Mapping[str, str], flags: Mapping[str, Any], warnings: list[str]
) -> tuple[dict[str, str], dict[str, Any]]:
    """Return the environment with the directories and the variables of both files, and the flags with MINIO_OPTS."""
    result = environment_with_flags(without_image_address(environ), flags)
    result = with_minio_files(result, warnings)
    given = _parse_opts(result.get("MINIO_OPTS", "")) | {name: text for name, text in flags.items() if text is not None}
    if refused := [f"--{name}: {reason}" for name, reason in _UNSUPPORTED_FLAGS.items() if given.get(name)]:
        raise InvalidOptions(refused)
    result = environment_with_flags(result, given)
    if given.get("directories") and given.get("storage_paths"):
        raise InvalidOptions(["--storage-path: directories are also given as arguments; use only one of the two"])
    if not given.get("storage_paths"):
        result = _with_directories(result, given.get("directories") or result.get("MINIO_VOLUMES", "").split())
    return result, given


class _OptsParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise InvalidOptions([f"MINIO_OPTS: {message}. `anvil server --help` lists the flags"])


def _parse_opts(text: str) -> dict[str, Any]:
    parser = _OptsParser(add_help=False, allow_abbrev=False)
    add_minio_flags(parser)
    add_flags(parser)
    try:
        return vars(parser.parse_args(shlex.split(text)))
    except ValueError as error:
        parser.error(str(error))


def _with_option(environ: Mapping[str, str], variable: str, text: str, source: str) -> dict[str, str]:
    """Set an option. It is validated here so that an error names `source`, which is what the user wrote."""
    option = _OPTIONS[variable]
    try:
        option.kind.parse(text)
    except ValueError as error:
        raise InvalidOptions([f"{source}: {text!r} {error}"]) from None
    return environment_with_flags(environ, {option.name: text})


def _with_directories(environ: dict[str, str], directories: Sequence[str]) -> dict[str, str]:
    for directory in directories:
        if re.match(r"https?://", directory, re.IGNORECASE):
            advice = (
                "Anvil does not form a cluster from a list of URLs. Run `anvil cluster init` on the first machine and "
                "`anvil cluster join` on the others (docs/deploy/cluster.md). For one node, give only "
                "its directories"
            )
            raise InvalidOptions([f"DIR: {directory!r} belongs to a distributed MinIO. {advice}"])
        if "," in directory:
            raise InvalidOptions([f"DIR: {directory!r} contains a comma; separate directories with spaces"])
    if directories:
        return _with_option(environ, "STORAGE_PATH", ",".join(directories), "DIR")
    if not is_option_set("STORAGE_PATH", environ):
        raise InvalidOptions(["DIR is missing: give a directory, as in `anvil server /data`, or set MINIO_VOLUMES"])
    return environ


def _with_equivalents(environ: dict[str, str], flags: Mapping[str, Any], warnings: list[str]) -> dict[str, str]:
    has_console = environ.get("MINIO_BROWSER", "").strip().lower() not in OFF
    if flags.get("address"):
        environ = _with_option(environ, "API_LISTEN_ADDR", flags["address"], "--address")
    if flags.get("console_address") and has_console:
        environ = _with_option(environ, "ADMIN_LISTEN_ADDR", flags["console_address"], "--console-address")
    for name, variable in EQUIVALENTS.items():
        text = environ.get(name, "").strip()
        if not text or is_option_set(variable, environ) or (variable == "ADMIN_LISTEN_ADDR" and not has_console):
            continue
        if name.endswith("_PORT_NUMBER"):
            text = f":{text}"
        try:
            environ = _with_option(environ, variable, text, name)
        except InvalidOptions as error:
            if variable != "REGION":  # MinIO also accepts capitals and underscores.
                raise
            warnings.append(f"{error.problems[0]}. It is ignored, so clients may sign for any region.")
    return environ if is_option_set("API_LISTEN_ADDR", environ) else environ | {"API_LISTEN_ADDR": DEFAULT_ADDRESS}


def _with_root_user(environ: dict[str, str]) -> dict[str, str]:
    """Use the first pair of variables that is set. The name and the password never come from different pairs."""
    if all(is_option_set(variable, environ) for variable in ("ROOT_USER", "ROOT_PASSWORD")):
        return environ
    for pair in ROOT_PAIRS:
        name, password = (read_secret(environ, variable) for variable in pair)
        if bool(name) != bool(password):
            present, missing = pair if name else pair[::-1]
            raise InvalidOptions([f"{missing} is missing: {present} is set, and the root user needs both"])
        if problems := root_user_problems(name, password, pair):
            raise InvalidOptions(problems)
        if name:
            return environment_with_flags(environ, {"root_user": name, "root_password": password})
    return environ


def _with_certificates(environ: dict[str, str], given: str | None, warnings: list[str]) -> dict[str, str]:
    """Enable TLS if the directory has a certificate. Like MinIO, serve HTTP if it is empty or missing."""
    if not given and (option_text("TLS_DIRECTORY", environ) or not environ.get("HOME")):
        return environ
    directory = Path(given).absolute() if given else Path(environ["HOME"], ".minio", "certs")
    try:
        names = set(os.listdir(directory))
        has_authorities = "CAs" in names and bool(os.listdir(directory / "CAs"))
    except OSError as error:
        if not isinstance(error, FileNotFoundError) and (given or os.access(directory, os.F_OK)):
            problem = f"cannot read {error.filename}: {error.strerror}. Make it a directory that this account can read"
            raise InvalidOptions([f"--certs-dir: {problem}"]) from None
        names, has_authorities = set(), False
    if any(names.intersection(pair) for pair in PAIR_NAMES):
        return environment_with_flags(environ, {"tls_directory": directory})
    if given:
        warnings.append(f"--certs-dir {directory} does not enable TLS. Add public.crt and private.key to it.")
    if has_authorities and not option_text("TLS_DIRECTORY", environ):
        skipped: list[str] = []
        if not read_authorities(directory, skipped):
            warnings += skipped
            return environ
        required = None if is_option_set("TLS_REQUIRED", environ) else "false"
        return environment_with_flags(environ, {"tls_directory": directory, "tls_required": required})
    return environ
