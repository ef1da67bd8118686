"""Copies buckets from any S3 store, with all versions."""

from __future__ import annotations

from argparse import ArgumentParser
from contextlib import suppress
from typing import Any

from django.core.management.base import CommandError

from anvil.s3.client import ObjectPath
from anvil.s3.errors import EXIT_FAILURE, CommandFailed
from anvil_cli.minio_import.migration import guard_deletions, open_target
from anvil_cli.s3_import.buckets import SKIPPABLE_SETTINGS, import_bucket, report_deleted_buckets
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.journal_set import JournalSet
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.stores import S3Store
from anvil_cli.session import CommandSession
from anvil_site.management.import_command import add_target_arguments, import_session, journal_root
from control.management.command import AnvilCommand


class Command(AnvilCommand):
    help = (
        "Copy buckets from any S3 store, with versions, metadata, tags, locks and bucket settings. Run it again to "
        "resume, or to bring over what changed at the source; what was written at the target stays. It names all that "
        "it changes or leaves out. Exit 1 if anything failed, was left out, is in conflict, or was deleted at the "
        "source and is still at the target."
    )
    skippable: tuple[str, ...] = SKIPPABLE_SETTINGS
    json_help = "one JSON object for each bucket"

    def add_source_argument(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "sources",
            nargs="+",
            metavar="ALIAS:BUCKET",
            help="`anvil alias set` names a store; ALIAS: is all its buckets, ALIAS:BUCKET/PREFIX a part of one",
        )

    def reads_volume(self, _given: dict[str, Any], /) -> bool:
        return False

    def run_import(self, session: CommandSession, given: dict[str, Any], options: ImportOptions) -> None:
        _import(session, given["sources"], given["to"], options)

    def add_arguments(self, parser: ArgumentParser) -> None:
        self.add_source_argument(parser)
        add = parser.add_argument
        add_target_arguments(parser)
        add("--delete", action="store_true", help="delete unchanged copies of versions that the source has deleted")
        add("--delete-all", action="store_true", help="as --delete, even if the source has lost all that was imported")
        add("--replace-older", action="store_true", help="let newer objects replace ones that no import wrote")
        add("--restore-missing", action="store_true", help="copy again what was imported and deleted at the target")
        add(
            "--skip",
            action="append",
            choices=self.skippable,
            metavar="SETTING",
            help=f"neither copy nor check this setting; may be repeated: {', '.join(self.skippable)}",
        )
        add("--json", action="store_true", help=self.json_help)

    def handle(self, *_: Any, **given: Any) -> None:
        options = ImportOptions(
            journal_root(given),
            given["delete"],
            given["delete_all"],
            given["replace_older"],
            given["restore_missing"],
            frozenset(given["skip"] or ()),
        )
        with import_session(given, is_volume=self.reads_volume(given)) as session:
            self.run_import(session, given, options)
        if session.output.has_failed:
            raise CommandError("the import is incomplete; see the lines above", returncode=EXIT_FAILURE)


def _import(session: CommandSession, sources: list[str], to: str, options: ImportOptions) -> None:
    remotes = [session.remote(text) for text in sources]
    target = open_target(session, to, source_aliases=[remote.alias for remote in remotes])
    for remote in remotes:
        source = S3Store(session.store(remote).connection)
        places = [remote.place] if remote.place.bucket else list(map(ObjectPath, source.bucket_names()))
        journals = JournalSet(options.journal_folder, source.identity, target)
        if _is_minio(source, places) and source.connection.endpoint.current_credential():
            journals.identify(MinioAdminClient(source).deployment_id())
        journals.connect(session.output)
        options = guard_deletions(options, session.output, has_removal_begun=journals.has_removal_begun())
        for place in places:
            import_bucket(source, journals, place, options, workers=session.workers, output=session.output)
        if not remote.place.bucket:
            listed = [place.bucket for place in places]
            report_deleted_buckets(source, target, listed, options, journals=journals, output=session.output)


def _is_minio(source: S3Store, places: list[ObjectPath]) -> bool:
    for place in places:
        with suppress(CommandFailed):  # The import of that bucket reports the error.
            return source.product(place).startswith("minio")
    return False
