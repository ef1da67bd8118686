"""The `mb` and `rb` commands."""

from __future__ import annotations

from argparse import Namespace

from anvil.s3.errors import UsageError
from anvil_cli.names import escape_unprintable
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import RemoteLocation
from anvil_cli.session import CommandSession


def mb(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    for one in _buckets(session, arguments):
        session.store(one).make_bucket(one.place.bucket)
        session.output.done(f"made {escape_unprintable(str(one))}", name=str(one), status="done")


def rb(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    for one in _buckets(session, arguments):
        session.store(one).remove_bucket(one.place.bucket)
        session.output.done(f"removed {escape_unprintable(str(one))}", name=str(one), status="done")


def _buckets(session: CommandSession, arguments: Namespace) -> list[RemoteLocation]:
    found = [session.remote(text) for text in arguments.places]
    for one in found:
        if not one.place.bucket or one.place.key:
            raise UsageError(f"{escape_unprintable(str(one))} is no bucket: write s3://BUCKET")
    return found
