"""Sends JSON requests from management commands to the S3 port, using the same client as `anvil cp`."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from typing import Any, Final

from django.core.management.base import CommandError

from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint, endpoint_from_environment
from anvil.s3.errors import EXIT_USAGE, CommandFailed
from anvil_site.configuration.option_sources import client_variables

Caller = Endpoint
_SCHEME: Final = "s3://"


def require_endpoint(url: str | None) -> Endpoint:
    """Return the endpoint at `url` or from the AWS environment variables, defaulting to the local node.

    Raise `CommandError` if a setting is missing.
    """
    try:
        return endpoint_from_environment(os.environ | client_variables(os.environ), url=url or "")
    except CommandFailed as error:
        raise CommandError(str(error), returncode=error.status) from error


def bucket_and_prefix(target: str) -> tuple[str, str]:
    """Split `s3://BUCKET/PREFIX` into its bucket and prefix. Raise `CommandError` if it is malformed."""
    bucket, _, prefix = target.removeprefix(_SCHEME).partition("/")
    if not target.startswith(_SCHEME) or not bucket:
        raise CommandError(f"{target!r} is not s3://BUCKET or s3://BUCKET/PREFIX", returncode=EXIT_USAGE)
    return bucket, prefix


def send_json_request(
    caller: Endpoint, method: str, bucket: str, query: Mapping[str, str], document: object = None
) -> Any:
    """Send a request and return its parsed JSON response, or None if it is empty. Raise `CommandError` on failure."""
    body = b"" if document is None else json.dumps(document).encode()
    connection = S3Connection(caller)
    try:
        return json.loads(connection.request(method, f"/{bucket}", query, body=body).body or b"null")
    except CommandFailed as error:
        raise CommandError(str(error), returncode=error.status) from error
    finally:
        connection.close()
