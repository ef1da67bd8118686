"""Makes this region's copy the global database."""

from __future__ import annotations

import contextlib
import os
import time
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError

from anvil_site.configuration.option_sources import load_options
from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand

if TYPE_CHECKING:
    from anvil_durability.cluster.home_claims import HomeClaim
    from anvil_durability.storage_layout import StorageLayout
    from anvil_site.configuration.options import Options
    from control.models import Promotion

_ANSWER_SECONDS = 3
_POLL_SECONDS = 0.1
_RESUMING_SECONDS = 120.0


class Command(ControlCommand):
    help = (
        "Make this region's copy the global database, after the region that had it is lost. The other regions follow, "
        "and the lost one rejoins when it returns."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--database-url", metavar="URL", help="with your own PostgreSQL: an empty database")
        parser.add_argument("--yes", action="store_true", help="promote the copy, instead of showing its age")

    def run(self, **given: Any) -> None:
        import psycopg

        from anvil_durability.cluster.membership import ClusterError
        from anvil_durability.databases.external_checks import UnsuitableDatabase
        from anvil_durability.node_state.primary_store import find_layout
        from anvil_durability.storage_layout import StorageError
        from anvil_site.node.cluster.member_stores import guest_cluster
        from control.global_copy.link import LINK
        from dataplane.runtime import failpoints

        failpoints.arm_from(os.environ)
        options = load_options(os.environ)
        layout = find_layout(options.storage_paths)
        try:
            if LINK.settings is None or guest_cluster():
                promotion = self._promote_cluster(layout, options, given)
            else:
                promotion = self._promote_into(options, given)
        except (ClusterError, StorageError, UnsuitableDatabase, psycopg.Error) as error:
            raise CommandError(" ".join(str(error).split()), returncode=EXIT_FAILURE) from error
        self.show({"promoted": promotion.region, "generation": promotion.generation, "copied_at": promotion.copied_at})

    def _promote_cluster(self, layout: StorageLayout, options: Options, given: dict[str, Any]) -> Promotion:
        from anvil_durability.cluster import home_claims
        from anvil_durability.cluster.home import HomeRecord
        from anvil_durability.cluster.membership import load_membership
        from anvil_durability.databases.configured_urls import urls_by_alias
        from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
        from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
        from anvil_durability.promotion import loading
        from control.models import Promotion
        from dataplane.metadata.models.region import read_database_id

        if given["database_url"]:
            raise CommandError("Omit --database-url: this region runs its own database.", returncode=EXIT_USAGE)
        if (record := load_membership(layout)) is None or not record.is_guest:
            if (earlier := Promotion.objects.last()) is None or earlier.database_id != read_database_id():
                raise CommandError("This region has the global database. Nothing was changed.", returncode=EXIT_FAILURE)
            _await_node(layout, record.promotion if record else 0)
            return earlier
        home, urls = HomeRecord.load(layout), urls_by_alias(options)
        if problem := home.refusal or _describe_rival(home_claims.ask_peers(layout)):
            raise CommandError(f"{problem} Nothing was changed.", returncode=EXIT_FAILURE)
        self._confirm(urls[GLOBAL_ALIAS], given)
        before, _, after = urls[REGIONAL_ALIAS].partition(f"/{REGIONAL_DATABASE}?")
        urls[GLOBAL_ALIAS] = f"{before}/{GLOBAL_DATABASE}?{after}"
        loading.make_room(urls[GLOBAL_ALIAS], urls[REGIONAL_ALIAS])
        handover = loading.Handover(urls, record.cluster_id, home.cluster)
        promotion = loading.promote(handover, record.promotion, self.origin(given))
        home_claims.follow(layout, home_claims.HomeClaim(promotion.generation, {"cluster_id": record.cluster_id}))
        _await_node(layout, promotion.generation)
        return promotion

    def _promote_into(self, options: Options, given: dict[str, Any]) -> Promotion:
        from anvil_durability.databases.configured_urls import urls_by_alias
        from anvil_durability.databases.database_urls import DatabaseUrlError, django_database, to_writable
        from anvil_durability.databases.db_router import GLOBAL_ALIAS
        from anvil_durability.databases.external_checks import check_external_databases
        from anvil_durability.promotion import generations, loading

        try:
            django_database(url := given["database_url"] or "")
        except DatabaseUrlError as error:
            problem = f"--database-url {error}." if url else "Create an empty database, and pass it as --database-url."
            raise CommandError(problem, returncode=EXIT_USAGE) from error
        former_url = urls_by_alias(options)[GLOBAL_ALIAS]
        urls = urls_by_alias(options) | {GLOBAL_ALIAS: to_writable(url)}
        self._confirm(former_url, given)
        check_external_databases(urls)
        promotion = loading.promote(loading.Handover(urls, former_url=former_url), 0, self.origin(given))
        generations.require_current()
        self.stderr.write(
            "This region's nodes stop. Set GLOBAL_DATABASE_URL to the new database in every region, and start or "
            "restart all nodes.",
            style_func=str,
        )
        return promotion

    def _confirm(self, former_url: str, given: dict[str, Any]) -> None:
        """Raise unless the global database is silent, the copy can be promoted, and the operator has agreed."""
        import psycopg
        from django.utils import timezone

        from anvil_durability.promotion import fence, loading

        with (
            contextlib.suppress(psycopg.OperationalError),
            fence.connect(former_url, connect_timeout=_ANSWER_SECONDS) as former,
        ):
            if (found := fence.read(former)) is not None:
                problem = "Another region has been promoted, or this one already. Use the new global database."
            else:
                problem = "The global database answers, so no promotion is needed. To move it, stop it first."
            if found is not None or fence.is_in_use(former):
                raise CommandError(f"{problem} Nothing was changed.", returncode=EXIT_FAILURE)
        state = loading.require_copy()
        if not given["yes"]:
            copied_at = state.confirmed_at or state.as_of
            assert copied_at is not None
            self.show({"copied_at": copied_at, "age_seconds": round((timezone.now() - copied_at).total_seconds())})
            raise CommandError(
                "Nothing was changed. Later changes of tenants, keys and buckets are missing from this copy, and "
                "access that was revoked since works until the lost region returns. The audit trail, console sessions "
                "and REST tokens are missing too. Promote only one region, preferably the one with the latest copy. "
                "To promote this one, add --yes.",
                returncode=EXIT_FAILURE,
            )


def _describe_rival(claim: HomeClaim | None) -> str:
    return (
        ""
        if claim is None
        else f"The cluster {claim.home['cluster_id']} has been promoted, and this region follows it."
    )


def _await_node(layout: StorageLayout, generation: int) -> None:
    """Wait until the local node, if it runs, has registered with the new database."""
    from anvil_site.node.processes.running_node import is_node_running, read_running_node

    deadline = time.monotonic() + _RESUMING_SECONDS
    while is_node_running(layout):
        with contextlib.suppress(OSError, ValueError):
            if read_running_node(layout).promotion >= generation:
                return
        if time.monotonic() >= deadline:
            raise CommandError(
                "The region is promoted, but this node has not resumed. See its log.", returncode=EXIT_FAILURE
            )
        time.sleep(_POLL_SECONDS)
