"""Lists stored relationships, without evaluating permissions."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import MAX_LIST_LIMIT, ControlCommand
from control.management.relation_arguments import add_tenant, tenant_of


class Command(ControlCommand):
    help = "List relationships: all of a tenant, or those of an object or a subject."

    def arguments(self, parser: ArgumentParser) -> None:
        add_tenant(parser)
        parser.add_argument("--object", metavar="TYPE[:ID]", help="only of this object, or of objects of this type")
        parser.add_argument("--relation", help="only of this relation")
        parser.add_argument("--subject", metavar="TYPE[:ID]", help="only to this subject, or to subjects of this type")
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.relations import relationships
        from dataplane.relations.api_types import RelationshipFilter

        object_type, _, object_id = (options["object"] or "").partition(":")
        subject_type, _, subject_id = (options["subject"] or "").partition(":")
        relation_filter = RelationshipFilter(
            object_type=object_type or None,
            object_id=object_id or None,
            relation=options["relation"],
            subject_type=subject_type or None,
            subject_id=subject_id or None,
        )
        limit = options["limit"]
        found = relationships.read(tenant_of(options).pk, relation_filter, limit=limit + 1)
        rows = [
            {
                "object": str(each.resource),
                "relation": each.relation,
                "subject": str(each.subject),
                "caveat": each.caveat or None,
                "expires": each.expires,
            }
            for each in found[:limit]
        ]
        self.list(rows, columns=("object", "relation", "subject", "caveat", "expires"))
        if len(found) > limit:
            self.stderr.write(
                f"These are the first {limit}, and there are others: --limit shows more, up to {MAX_LIST_LIMIT}."
            )
