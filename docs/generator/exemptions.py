"""The page of the work to which a rule of object access does not apply."""

from __future__ import annotations

from dataplane.access.exemptions import EXEMPTIONS
from docs.generator.markdown import page, table


def exemptions_page() -> str:
    return page(
        "Exemptions from the rules of access",
        "The same access rules apply to S3 requests, native API calls and [background "
        "work](../design/architecture.md). This table lists all exceptions.",
        table(
            ("work", "is exempt from", "reason"),
            [(row.work, ", ".join(row.rules), row.reason) for row in EXEMPTIONS],
        ),
    )
