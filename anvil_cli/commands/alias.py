"""The `anvil alias` command, which manages named endpoints and their credentials."""

from __future__ import annotations

import sys
from argparse import Namespace
from collections.abc import Mapping
from getpass import getpass

from anvil.s3.endpoints import (
    DEFAULT_REGION,
    Endpoint,
    read_aliases,
    validate_alias,
    validate_url,
    write_aliases,
)
from anvil.s3.errors import CommandFailed, UsageError
from anvil.s3.request_signing import Credential


def run_alias(environment: Mapping[str, str], arguments: Namespace) -> None:
    aliases = read_aliases(environment)
    if arguments.verb == "list":
        for name, endpoint in aliases.items():
            identity = endpoint.credential.access_key if endpoint.credential else "anonymous"
            sys.stdout.write(f"{name:<16} {endpoint.url}  {identity}\n")
        return
    if arguments.verb == "remove":
        if aliases.pop(arguments.name, None) is None:
            raise CommandFailed(f"there is no alias {arguments.name!r}")
    else:
        name, url = validate_alias(arguments.name), validate_url(arguments.url)
        region = arguments.region or environment.get("AWS_REGION") or DEFAULT_REGION
        aliases[name] = Endpoint(url, region, None if arguments.anonymous else _credential(environment, arguments))
    write_aliases(environment, aliases)


def _credential(environment: Mapping[str, str], arguments: Namespace) -> Credential:
    """Return credentials from the command line, the environment or an interactive prompt.

    An access key from the command line is never combined with the environment's secret, which belongs to another key.
    """
    access_key, secret_key = arguments.access_key or "", arguments.secret_key or ""
    if not access_key and environment.get("AWS_ACCESS_KEY_ID"):
        access_key, secret_key = environment["AWS_ACCESS_KEY_ID"], environment.get("AWS_SECRET_ACCESS_KEY", "")
    if arguments.access_key and not secret_key and not sys.stdin.isatty():
        raise UsageError(f"the secret key of {access_key!r} is missing: add it as the last argument")
    if not (access_key and secret_key) and not sys.stdin.isatty():
        raise UsageError("no keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add --anonymous")
    access_key = access_key or input("Access key: ").strip()
    secret_key = secret_key or getpass("Secret key (not shown): ").strip()
    if not access_key or not secret_key:
        raise UsageError("both keys are needed, or --anonymous")
    return Credential(access_key, secret_key)
