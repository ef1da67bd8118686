"""Arguments that several of the administrator's commands share, so that they are spelled the same everywhere."""

from __future__ import annotations

from argparse import ArgumentParser, ArgumentTypeError, _ActionsContainer
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from django.core.management.base import CommandError

from anvil.s3.text_files import read_text_file
from control.management.output import EXIT_USAGE, MAX_LIST_LIMIT
from dataplane.errors import InvalidArgument
from dataplane.runtime.sizes import parse_size

if TYPE_CHECKING:
    from control.models import App, EncryptionKey, Node, Store, Webhook
    from control.services.accounts.limits import LimitChanges

LIST_LIMIT = 1_000
QUOTA_OPTIONS: Final = {
    "quota_bytes": "for example 10GiB; unfinished uploads count too",
    "quota_objects": "versions and delete markers",
}
_UNLIMITED: Final = "none"


def add_app(parser: ArgumentParser, *, required: bool = True) -> None:
    parser.add_argument("--app-name", required=required, help="the app")
    parser.add_argument("--tenant-name", help="its tenant; optional if the app's name is unique")


def app_of(options: Mapping[str, Any]) -> App:
    from control.services.lookup import get_app

    return get_app(options["app_name"], tenant_name=options["tenant_name"])


def add_key(parser: ArgumentParser) -> None:
    parser.add_argument("--name", required=True, help="the key's name or id")
    parser.add_argument("--tenant-name", help="its tenant; optional if the key's name is unique")


def key_of(options: Mapping[str, Any]) -> EncryptionKey:
    from control.services.lookup import get_encryption_key

    return get_encryption_key(options["name"], tenant_name=options["tenant_name"])


def add_webhook(parser: ArgumentParser) -> None:
    parser.add_argument("--tenant-name", help="optional if there is only one tenant")
    parser.add_argument("--webhook-name", required=True)


def webhook_of(options: Mapping[str, Any]) -> Webhook:
    from control.services.lookup import get_webhook

    return get_webhook(options["webhook_name"], tenant_name=options["tenant_name"])


def add_credential_file(parser: _ActionsContainer) -> None:
    parser.add_argument(
        "--credential-file", help="holds the bearer token or the broker's password; - reads standard input"
    )


def credential_of(options: Mapping[str, Any]) -> str | None:
    if (path := options["credential_file"]) is None:
        return None
    if not (credential := read_text_file(path, secret=True).strip("\r\n")):
        raise InvalidArgument("--credential-file", path, "the file is empty.")
    return credential


def add_store(parser: ArgumentParser) -> None:
    parser.add_argument("--number", type=int, required=True, help="the store's number, see stores_list")
    parser.add_argument("--region", help="its region; optional if only one region has a store of that number")


def store_of(options: Mapping[str, Any]) -> Store:
    from control.services.topology.stores import get_store

    return get_store(options["number"], region=options["region"])


def add_node(parser: ArgumentParser) -> None:
    parser.add_argument("--node", required=True, help="its id, a prefix of the id, or its host name")
    parser.add_argument("--region", help="its region; optional if only one region has a node of that name")


def node_of(options: Mapping[str, Any]) -> Node:
    from control.services.topology.node_lifecycle import get_node

    return get_node(options["node"], region=options["region"])


def add_limit(parser: ArgumentParser, *, default: int = LIST_LIMIT) -> None:
    parser.add_argument("--limit", type=limit, default=default, help=f"maximum number of rows; default: {default}")


def limit(text: str) -> int:
    """Parse the `--limit` argument, raising ValueError if it is out of range."""
    number = int(text)
    if not 1 <= number <= MAX_LIST_LIMIT:
        raise ValueError(text)
    return number


def add_limit_options(parser: ArgumentParser, fields: Mapping[str, str]) -> None:
    """Add `--none` and an option for each limit in `fields`, which maps field names to help texts.

    A limit whose option is omitted is left unchanged.
    """
    parser.add_argument("--none", action="store_true", help="remove all limits")
    for field, help_text in fields.items():
        is_size = "bytes" in field
        parser.add_argument(
            _option(field),
            dest=field,
            type=_size_or_none if is_size else _number_or_none,
            metavar="SIZE|none" if is_size else "N|none",
            help=help_text,
        )


def limit_changes(parser_options: Mapping[str, Any], fields: Mapping[str, str]) -> LimitChanges:
    """Return the limit changes that the options specify.

    Raises `InvalidArgument` if there are none, or if `--none` is combined with a limit.
    """
    given = {field: parser_options[field] for field in fields if parser_options[field] is not None}
    if parser_options["none"] == bool(given):
        options = ", ".join(map(_option, fields))
        raise InvalidArgument("options", "", f"give --none, or some of {options}.")
    changes = given or dict.fromkeys(fields, _UNLIMITED)
    return {field: None if value == _UNLIMITED else value for field, value in changes.items()}


def _option(field: str) -> str:
    return "--" + field.removeprefix("quota_").replace("_", "-")


def _size_or_none(text: str) -> int | str:
    try:
        return _UNLIMITED if text == _UNLIMITED else parse_size(text)
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} {error}, or none") from None


def _number_or_none(text: str) -> int | str:
    try:
        return _UNLIMITED if text == _UNLIMITED else int(text)
    except ValueError:
        raise ArgumentTypeError(f"{text!r} is neither a whole number nor none") from None


def add_chosen_key(parser: ArgumentParser) -> None:
    parser.add_argument("--access-key", help="the client id to use, of 3 to 128 characters; default: generated")
    add_chosen_secret(parser)


def add_chosen_secret(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--secret-key-file",
        type=Path,
        help="a file with the secret to use, of 8 to 256 characters; - reads standard input; default: generated",
    )


def read_remote_secret(path: Path) -> str:
    """Return the secret key of a tier or a remote from its file."""
    secret = read_text_file(path, secret=True).strip()
    if not secret or not secret.isprintable() or " " in secret:
        source = "Standard input" if str(path) == "-" else f"The file {path}"
        problem = "has spaces or several lines" if secret else "is empty"
        raise CommandError(
            f"{source} {problem}. It must contain only the secret key. If you have a CSV file of keys, copy the "
            "secret access key from it.",
            returncode=EXIT_USAGE,
        )
    return secret


def chosen_secret(options: Mapping[str, Any]) -> str | None:
    path = options["secret_key_file"]
    return None if path is None else read_text_file(path, secret=True).rstrip("\r\n")
