"""The `anvil alias` command, which manages named endpoints and their credentials."""

from __future__ import annotations

import sys
from argparse import Namespace
from collections.abc import Mapping
from getpass import getpass
from http.client import HTTPException
from typing import Final

from anvil.s3.connection import S3Connection, read_error_response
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
from anvil_cli.names import escape_unprintable

_WRONG_KEY_CODES: Final = ("InvalidAccessKeyId", "SignatureDoesNotMatch")
_NOT_SAVED: Final = "The alias was not saved; --no-verify saves it anyway."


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
        if not arguments.no_verify and (reason := _verify(aliases[name])):
            sys.stderr.write(
                escape_unprintable(f"anvil: saving the alias, but it could not be verified: {reason}") + "\n"
            )
    write_aliases(environment, aliases)


def _verify(endpoint: Endpoint) -> str:
    """Try to list the buckets. Return "" on success, or the reason why the result is inconclusive.

    Raise `CommandFailed` only if the alias is certainly wrong. A store may be offline, or forbid the listing.
    """
    try:
        with S3Connection(endpoint).stream("/", (), {}) as reply:
            if reply.status in (200, 302) and reply.headers.get_content_type() == "text/html":
                raise CommandFailed(
                    f"{endpoint.url} is a web page, not an S3 endpoint. Use the S3 port (50051 for Anvil, 9000 for "
                    f"MinIO) and not the console's. {_NOT_SAVED}"
                )
            if reply.status == 200 or (reply.status == 403 and endpoint.credential is None):
                return ""
            refusal = read_error_response(reply)
    except (OSError, HTTPException) as error:
        return f"cannot connect to {endpoint.url}: {error}"
    if refusal.code in _WRONG_KEY_CODES:
        raise CommandFailed(f"{endpoint.url} rejects these keys ({refusal.code}). Check both of them. {_NOT_SAVED}")
    return f"listing the buckets failed with {refusal}"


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
