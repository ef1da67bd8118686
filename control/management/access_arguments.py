"""The arguments that name a bucket or folder and a recipient in the `access` commands."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Any, Final

_RECIPIENTS: Final = {
    "user": "an existing member of the bucket's tenant",
    "new-user": "a member to create; the generated password is printed once",
    "app": "an app of the bucket's tenant",
    "group": "a group of the identity provider, exactly as the provider reports it",
    "invitation": "the label of a single-use link, for a person who has not signed in yet",
}


def add_entry(parser: ArgumentParser, *, new_user: bool) -> None:
    parser.add_argument("--bucket", required=True, metavar="BUCKET[/FOLDER]", help="a bucket, or a folder in it")
    group = parser.add_mutually_exclusive_group(required=True)
    for kind, text in _RECIPIENTS.items():
        if new_user or kind != "new-user":
            group.add_argument(f"--{kind}", metavar="NAME", help=text)


def location_of(options: Mapping[str, Any]) -> tuple[str, str]:
    """Return the bucket's name and the folder."""
    bucket, _, folder = options["bucket"].removeprefix("s3://").partition("/")
    return bucket, folder


def recipient_of(options: Mapping[str, Any]) -> tuple[str, str]:
    """Return the recipient's kind and name."""
    return next((kind, name) for kind in _RECIPIENTS if (name := options.get(kind.replace("-", "_"))) is not None)
