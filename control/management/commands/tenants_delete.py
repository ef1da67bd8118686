"""Deletes a tenant that has no apps or buckets, or purges a disabled one after showing what will go."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand
from dataplane.errors import NoSuchResource


class Command(ControlCommand):
    help = (
        "Delete a tenant; refused while it has apps, buckets, vector buckets or console users. With --purge, delete a "
        "disabled tenant with everything that it has in every region, unless an object is locked."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        parser.add_argument("--purge", action="store_true", help="show what would go with it in every region")
        parser.add_argument("--yes", action="store_true", help="with --purge: delete all of that, which is final")

    def run(self, **options: Any) -> None:
        from control.services.accounts import tenants
        from control.services.lookup import get_tenant

        if options["yes"] and not options["purge"]:
            raise CommandError("--yes confirms --purge. An empty tenant needs neither.", returncode=EXIT_USAGE)
        if options["yes"]:
            self._purge(options)
        elif options["purge"]:
            self._preview(options)
        else:
            tenant = get_tenant(options["name"])
            tenants.delete(tenant, origin=self.origin(options))
            self.show({"deleted": tenant.name})

    def _preview(self, options: dict[str, Any]) -> None:
        from control.services.lookup import get_tenant
        from control.services.tenancy import purge

        tenant = get_tenant(options["name"])
        survey = purge.survey(tenant, origin=self.origin(options), progress=self.stderr.write)
        reports = {region.name: purge.report_of(survey, region) for region in purge.involved_regions()}
        rows = [
            {"region": region, "kind": kind, "count": count, "names": report.get("names", {}).get(kind)}
            for region, report in (*reports.items(), (None, {"counts": purge.accounts(tenant)}))
            for kind, count in sorted(report.get("counts", {}).items())
            if count
        ]
        self.list(rows, columns=("region", "kind", "count", "names"))
        advice = " ".join(purge.obstacles(survey)) or "To delete the tenant with all of this for good, add --yes."
        raise CommandError(f"Nothing was deleted. {advice}", returncode=EXIT_FAILURE)

    def _purge(self, options: dict[str, Any]) -> None:
        from control.services.lookup import get_tenant
        from control.services.tenancy import purge

        try:
            entry = purge.run(get_tenant(options["name"]), origin=self.origin(options), progress=self.stderr.write)
        except NoSuchResource:  # The regions may have finished since an earlier command was interrupted.
            if (earlier := purge.completed(options["name"])) is None:
                raise
            entry = earlier
        traces = (entry.after or {})["traces"]
        if options["format"] == "table":
            self.stdout.write(f"The tenant {entry.target} has been purged (audit entry {entry.pk}). Traces remain in:")
            self.list(traces, columns=("region", "place", "until", "keeps"))
        else:
            self.show({"purged": entry.target, "audit_entry": entry.pk, "deleted": entry.before, "traces": traces})
