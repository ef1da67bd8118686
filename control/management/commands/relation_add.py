"""Adds relationships, updating the caveat and expiration of those that already exist."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand
from control.management.relation_arguments import RELATIONSHIP_SYNTAX, add_tenant, tenant_of


class Command(ControlCommand):
    help = "Add relationships: all of them, or none."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_tenant(parser)
        parser.add_argument("relationships", nargs="+", metavar="RELATIONSHIP", help=RELATIONSHIP_SYNTAX)

    def run(self, **options: Any) -> None:
        from control.relations import relationships
        from dataplane.relations.api_types import RelationshipUpdate, UpdateKind
        from dataplane.relations.relationship import parse_relationship

        updates = [RelationshipUpdate(UpdateKind.TOUCH, parse_relationship(text)) for text in options["relationships"]]
        relationships.write(tenant_of(options), updates, origin=self.origin(options))
        self.show({"added": [str(update.relationship) for update in updates]})
