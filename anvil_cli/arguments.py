"""Parses the arguments of the S3 client commands. It imports no HTTP or XML code, so usage errors appear quickly."""

from __future__ import annotations

import argparse
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NoReturn

from anvil_cli import COMMANDS
from anvil_cli.patterns import FilterRule
from dataplane.runtime.durations import parse_duration
from dataplane.runtime.sizes import parse_size

_LOCATION_HELP: Final = "s3://BUCKET/KEY or ALIAS:BUCKET/KEY"
_MAX_SHARED_SECONDS: Final = 604800


def parser() -> argparse.ArgumentParser:
    root = argparse.ArgumentParser("anvil", description="Commands for any S3 store.", allow_abbrev=False)
    commands = root.add_subparsers(dest="command", required=True, metavar="COMMAND")
    subparsers = {
        name: commands.add_parser(name, help=text, description=f"{text[0].upper()}{text[1:]}.", allow_abbrev=False)
        for name, text in COMMANDS.items()
    }
    _add_store_commands(subparsers)
    _add_personaldb(subparsers["personaldb"])
    _add_alias(subparsers["alias"])
    subparsers["completion"].add_argument("shell", choices=("bash", "zsh", "fish", "places"))
    subparsers["completion"].add_argument(
        "word", nargs="?", default="s3://", help="with `places`: what they begin with"
    )
    return root


def parse_quickly(argv: Sequence[str]) -> argparse.Namespace | None:
    """Parse a command that works on a store, or return None to leave help, errors and `--` to the whole `parser`.

    That one takes long to build, and loads the modules that format and color its help. An argument group loads none.
    """
    if any(word == "--" or word.startswith("-h") for word in argv):
        return None
    own = _SilentParser(argv[0], add_help=False, allow_abbrev=False)
    _add_store_commands(defaultdict(_IgnoredArguments, {argv[0]: own.add_argument_group()}))
    try:
        return own.parse_intermixed_args(argv[1:], argparse.Namespace(command=argv[0]))
    except _InvalidArguments:
        return None


class _InvalidArguments(Exception):
    pass


class _SilentParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise _InvalidArguments(message)


class _IgnoredArguments:
    """Takes the place of the parsers that a command line does not need."""

    def add_argument(self, *_: Any, **__: Any) -> None:
        pass

    def add_mutually_exclusive_group(self) -> _IgnoredArguments:
        return self


def _add_store_commands(subparsers: Mapping[str, Any]) -> None:
    for name in COMMANDS.keys() - {"alias", "completion", "cat", "personaldb"}:
        subparsers[name].add_argument("--json", action="store_true", help="one JSON object on each line")
    subparsers["ls"].add_argument(
        "place", nargs="?", default="s3://", help="s3://BUCKET/PREFIX or ALIAS:BUCKET; default: buckets"
    )
    subparsers["ls"].add_argument("-r", "--recursive", action="store_true", help="everything below, not folders")
    for name in ("cp", "mv"):
        subparsers[name].add_argument(
            "sources", nargs="+", metavar="source", help=f"files, {_LOCATION_HELP}, or - (standard input)"
        )
        subparsers[name].add_argument("target", help="the same, or a folder if it ends in /")
        subparsers[name].add_argument("-r", "--recursive", action="store_true", help="what is in the source, a folder")
    subparsers["sync"].add_argument("source", help=f"a folder, {_LOCATION_HELP}")
    subparsers["sync"].add_argument("target", help="the same")
    subparsers["sync"].add_argument("--delete", action="store_true", help="then remove what only the target has")
    subparsers["rm"].add_argument("places", nargs="+", metavar="place", help=_LOCATION_HELP)
    subparsers["rm"].add_argument("-r", "--recursive", action="store_true", help="everything below")
    subparsers["rm"].add_argument(
        "--force", action="store_true", help="with -r: allow a whole bucket without --include"
    )
    subparsers["cat"].add_argument("places", nargs="+", metavar="place", help=_LOCATION_HELP)
    subparsers["du"].add_argument("places", nargs="+", metavar="place", help="s3://BUCKET/PREFIX")
    subparsers["find"].add_argument("place", help="s3://BUCKET/PREFIX")
    for option, text in (("larger", "than this size, as 10M"), ("smaller", "than this size")):
        subparsers["find"].add_argument(f"--{option}", type=size, metavar="SIZE", help=text)
    for option, text in (("newer", "than this age, as 12h or 7d"), ("older", "than this age")):
        subparsers["find"].add_argument(f"--{option}", type=duration, metavar="AGE", help=text)
    subparsers["diff"].add_argument("source", help=f"a folder, {_LOCATION_HELP}")
    subparsers["diff"].add_argument("target", help="the same")
    subparsers["share"].add_argument("place", help=_LOCATION_HELP)
    subparsers["share"].add_argument(
        "--expires", type=_share_expiry, default=3600, metavar="TIME", help="default: 1h; at most 7d"
    )
    subparsers["share"].add_argument("--upload", action="store_true", help="for a PUT of this object instead of a GET")
    for name in ("mb", "rb"):
        subparsers[name].add_argument("places", nargs="+", metavar="bucket", help="s3://BUCKET or ALIAS:BUCKET")
    _add_comparison_options(subparsers)
    _add_lookup_options(subparsers)
    _add_history_options(subparsers)
    _add_common_options(subparsers)


def add_endpoint_url(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--endpoint-url", type=_not_empty, metavar="URL", help="the store for s3://; overrides AWS_ENDPOINT_URL"
    )


def _add_comparison_options(subparsers: Mapping[str, argparse.ArgumentParser]) -> None:
    for name in ("sync", "diff"):
        group = subparsers[name].add_mutually_exclusive_group()
        group.add_argument("--checksum", action="store_true", help="compare again what an earlier run found equal")
        group.add_argument("--size-only", action="store_true", help="compare only names and sizes, not contents")


def _add_lookup_options(subparsers: Mapping[str, argparse.ArgumentParser]) -> None:
    subparsers["du"].add_argument(
        "-d", "--depth", type=_depth, default=0, metavar="N", help="also show the folders down to N levels"
    )
    subparsers["stat"].add_argument("places", nargs="+", metavar="place", help=f"{_LOCATION_HELP}, or a bucket")
    subparsers["stat"].add_argument("--version-id", default="", metavar="ID", help="default: the current version")
    subparsers["find"].add_argument(
        "--name",
        type=_not_empty,
        metavar="TEXT",
        help="a part of the file name, or a pattern for all of it such as '*.jpg'; ignores case",
    )


def _add_history_options(subparsers: Mapping[str, argparse.ArgumentParser]) -> None:
    when = "an age such as 2h, or a time such as 2026-01-31T12:00, which is local unless it ends in Z or an offset"
    listing = subparsers["ls"].add_mutually_exclusive_group()
    listing.add_argument("--versions", action="store_true", help="list all versions and delete markers")
    for options in (listing, subparsers["cp"], subparsers["cat"]):
        options.add_argument("--at", type=past_time, metavar="TIME", help=f"read the versions of that time: {when}")
    for name, option in (("undelete", "--since"), ("rewind", "--to")):
        subparsers[name].add_argument("place", help=f"a bucket, folder or object: {_LOCATION_HELP}")
        subparsers[name].add_argument(option, dest="moment", required=True, type=past_time, metavar="TIME", help=when)
        subparsers[name].add_argument("-y", "--yes", action="store_true", help="apply the plan without asking")


def _add_common_options(subparsers: Mapping[str, argparse.ArgumentParser]) -> None:
    for name in COMMANDS.keys() - {"alias", "completion", "personaldb"}:
        subparsers[name].add_argument("--profile", default="", metavar="NAME", help="of ~/.aws/config, for s3://")
        add_endpoint_url(subparsers[name])
    for name in ("cp", "mv", "sync", "rm", "find", "diff", "undelete", "rewind"):
        for option in ("include", "exclude"):
            subparsers[name].add_argument(
                f"--{option}",
                dest="rules",
                action=_AddRule,
                metavar="PATTERN",
                help="files or folders below the source, such as '*.jpg' or 'site/uploads'; the last match decides",
            )
    for name in ("cp", "mv", "sync", "rm", "undelete", "rewind"):
        subparsers[name].add_argument("--dry-run", action="store_true", help="print what would be done")
        subparsers[name].add_argument("-q", "--quiet", action="store_true", help="print only errors")
        subparsers[name].add_argument(
            "--jobs", type=_jobs, default=8, metavar="N", help="transfers at a time; default: 8"
        )
    for name in ("cp", "mv", "sync"):
        subparsers[name].add_argument(
            "--content-type", type=_media_type, metavar="TYPE", help="default: by the file's name"
        )
        subparsers[name].add_argument("--no-tags", action="store_true", help="copy objects without their tags")


def _add_declarations(verbs: Mapping[str, argparse.ArgumentParser]) -> None:
    create, sync, watch, restore = (verbs[name] for name in ("create", "sync", "watch", "restore"))
    for parsers, name, value, text in (
        ((sync,), "--rename", "OLD=NEW", "a table was renamed, or with TABLE.OLD=NEW a column"),
        ((sync,), "--drop", "TABLE[.COLUMN]", "a table or a column was dropped, not renamed"),
        ((sync, restore), "--fill", "TABLE.COLUMN=SQL", "the value for rows that have none in a NOT NULL column"),
        (
            (create, sync),
            "--reference",
            "TABLE.COLUMN=PARENT",
            "the column holds row numbers of PARENT, or of no table",
        ),
        ((sync, watch), "--same-rows", "TABLE", "new rows that are equal or share a unique value are one row"),
        ((sync, watch), "--distinct-rows", "TABLE", "equal new rows are two rows, even if they look like copies"),
        ((sync, watch), "--edited-rows", "TABLE", "a changed last row was edited, not deleted and added"),
        ((sync, watch), "--replaced-rows", "TABLE", "a changed last row is a new row with a reused number"),
        ((sync, watch), "--counter", "TABLE.COLUMN", "the changes of two devices to this number are added"),
        ((sync, watch), "--same-value", "TABLE.COLUMN", "equal changes of two devices to this number are one change"),
    ):
        for parser in parsers:
            parser.add_argument(name, action="append", default=[], metavar=value, help=f"{text}; repeatable")
    for parser in (sync, watch):
        parser.add_argument("--allow-deletions", action="store_true", help="do not ask before deleting most rows")
    sync.add_argument(
        "--schema", choices=("mine", "theirs"), help="whose schema is the newer one, if both have changed"
    )


def _add_personaldb(personaldb: argparse.ArgumentParser) -> None:
    names = "create|sync|watch|conflicts|references|log|verify|repair|restore|project"
    verbs = personaldb.add_subparsers(dest="verb", required=True, metavar=names)
    subparsers = {}
    for name, text in (
        ("create", "make a group that shares this file"),
        ("sync", "exchange changes with the group; makes the file where there is none"),
        ("watch", "sync whenever something changes, here or in the group, without end"),
        ("conflicts", "print what merges on this device have dropped or renumbered"),
        ("references", "print the columns that follow a row when it gets another number"),
        ("log", "print what was agreed, and who changed it"),
        ("verify", "check the whole history and its certificates, offline"),
        ("repair", "upload missing or damaged objects again, and withdraw a schema that nobody can apply"),
        ("restore", "bring rows back as they were, in a new file or for everybody"),
        ("project", "keep read-only files with some tables, columns and rows in the group's bucket"),
    ):
        subparsers[name] = verbs.add_parser(
            name, help=text, description=f"{text[0].upper()}{text[1:]}.", allow_abbrev=False
        )
        subparsers[name].add_argument("file", help="a SQLite file; FILE-anvil beside it is what was last agreed")
        subparsers[name].add_argument("--json", action="store_true", help="one JSON object on each line")
    for name in ("create", "sync", "watch", "repair", "restore", "project"):
        subparsers[name].add_argument(
            "--group", required=name == "create", metavar="BUCKET/GROUP", help="or ALIAS:BUCKET/GROUP"
        )
    for name in ("sync", "watch"):
        subparsers[name].add_argument(
            "--keep", choices=("mine", "theirs"), default="mine", help="if others changed the same value; default: mine"
        )
    _add_declarations(subparsers)
    subparsers["conflicts"].add_argument(
        "--clear", nargs="+", default=[], metavar="ID", help="remove these conflicts with their values, or `all`"
    )
    subparsers["log"].add_argument(
        "--limit", type=int, default=100, metavar="N", help="the last N entries; default: 100"
    )
    wanted = """a file with {"KEY": {"TABLE": {"columns": ["id"], "where": {"owner": "ann"}}}}; default: print them"""
    subparsers["project"].add_argument("definition", nargs="?", help=wanted)
    when = "the number of an entry, or a time as 2026-12-31T18:00 (UTC)"
    subparsers["restore"].add_argument("--at", required=True, metavar="WHEN", help=when)
    subparsers["restore"].add_argument(
        "--to", metavar="NEW", help="write this file, and leave the present rows as they are"
    )


def _add_alias(alias: argparse.ArgumentParser) -> None:
    verbs = alias.add_subparsers(dest="verb", required=True, metavar="set|list|remove")
    new = verbs.add_parser("set", help="make or replace one", description="Name an endpoint.", allow_abbrev=False)
    new.add_argument("name")
    new.add_argument("url", help="http://HOST:PORT or https://HOST")
    new.add_argument("access_key", nargs="?", help="default: AWS_ACCESS_KEY_ID, else you are asked")
    new.add_argument("secret_key", nargs="?", help="better left out: you are asked, and no other program sees it")
    new.add_argument("--region", default="", help="default: us-east-1")
    new.add_argument("--anonymous", action="store_true", help="without keys")
    new.add_argument("--no-verify", action="store_true", help="save the alias without trying the URL and the keys")
    verbs.add_parser("list", help="print names and URLs", description="Print names and URLs.", allow_abbrev=False)
    old = verbs.add_parser("remove", help="forget one", description="Forget an endpoint.", allow_abbrev=False)
    old.add_argument("name")


class _AddRule(argparse.Action):
    """An argparse action that collects `--include` and `--exclude` in one list, because their order matters."""

    def __call__(
        self,
        parser: argparse.ArgumentParser,
        namespace: argparse.Namespace,
        values: str | Sequence[Any] | None,
        option_string: str | None = None,
    ) -> None:
        rules = getattr(namespace, self.dest) or []
        setattr(namespace, self.dest, [*rules, FilterRule(option_string == "--include", str(values))])


def size(text: str) -> int:
    try:
        return parse_size(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} {error}") from None


def duration(text: str) -> int:
    """Parse a duration into whole seconds, which are also the default unit."""
    try:
        return round(parse_duration(f"{text}s" if text.isdecimal() else text))
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} {error}") from None


def past_time(text: str) -> datetime:
    """Parse an age or an ISO 8601 time into a whole second. The default zone is the local one, in which `ls` prints."""
    now = datetime.now(UTC)
    try:
        if text[-1:].islower():
            moment = now - timedelta(seconds=parse_duration(text))
        else:
            moment = datetime.fromisoformat(text).astimezone(UTC)
    except ValueError, OverflowError, OSError:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a time: write 30m, 2h, 7d, 2026-01-31T12:00 or 2026-01-31T11:00Z"
        ) from None
    if moment > now:
        raise argparse.ArgumentTypeError(
            f"{text!r} is in the future: it is now {now.astimezone().isoformat(timespec='seconds')}"
        )
    return moment.replace(microsecond=0)


def _depth(text: str) -> int:
    if not text.isdecimal() or len(text) > 3:
        raise argparse.ArgumentTypeError(f"{text!r} must be 0 to 999")
    return int(text)


def _not_empty(text: str) -> str:
    if not text:
        raise argparse.ArgumentTypeError("the value is empty; if it is a shell variable, check that it is set")
    return text


def _share_expiry(text: str) -> int:
    if not 0 < (seconds := duration(text)) <= _MAX_SHARED_SECONDS:
        raise argparse.ArgumentTypeError(f"{text!r} must be more than 0 and at most 7d")
    return seconds


def _media_type(text: str) -> str:
    if not re.fullmatch(r"[\w.+-]+/[\w.+-]+(\s*;[ -~]*)?", text, re.ASCII):
        raise argparse.ArgumentTypeError(f"{text!r} is no type: write one as text/plain")
    return text


def _jobs(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 64:
        raise argparse.ArgumentTypeError(f"{text!r} must be 1 to 64")
    return int(text)
