"""Converts the embedded database to a new major version of PostgreSQL."""

from __future__ import annotations

import os
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand


class Command(ControlCommand):
    help = (
        "Convert the embedded database to the major version of the PostgreSQL programs that the node is configured "
        "with. Stop the node first. In a cluster, restart the other database nodes with the new programs, and run it "
        "on the former primary. If it is interrupted, run it again."
    )

    def run(self, **given: Any) -> None:
        import psycopg

        from anvil_durability.cluster.membership import ClusterError
        from anvil_durability.databases import binaries
        from anvil_durability.storage_layout import StorageError
        from anvil_site.configuration.option_definition import InvalidOptions
        from anvil_site.configuration.option_sources import load_options
        from anvil_site.node.state.major_upgrade import upgrade_database
        from dataplane.runtime import failpoints

        failpoints.arm_from(os.environ)
        try:
            options = load_options(os.environ)
            if not options.embedded_database:
                raise StorageError("GLOBAL_DATABASE_URL is set. Upgrade your own PostgreSQL with its own tools.")
            binaries.select_binaries(options.embedded_database_binaries)
            binaries.find_binaries()
            is_converted = upgrade_database(options, self._notify)
        except InvalidOptions as error:
            raise CommandError(str(error), returncode=EXIT_USAGE) from error
        except (ClusterError, StorageError, binaries.EmbeddedPostgresError) as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        except (psycopg.Error, OSError) as error:
            message = f"The upgrade has stopped: {' '.join(str(error).split())}. Correct this and repeat the command."
            raise CommandError(message, returncode=EXIT_FAILURE) from error
        self.show({"version": binaries.selected_version(), "converted": is_converted})
        if is_converted:
            self._notify("The old database is in set-aside/. Delete it once you have checked your data.")
        else:
            self._notify(f"The database already has the version of the programs, which {binaries.OPTION} selects.")
        self._notify("Start the node with `anvil serve`.")

    def _notify(self, text: str) -> None:
        self.stderr.write(text, style_func=str)
