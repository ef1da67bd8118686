"""Describes MinIO's variables, from the table that `anvil server` uses."""

from __future__ import annotations

from anvil_site.configuration.minio_variables import COMMENT, VARIABLES, Handling, MinioVariable
from anvil_site.configuration.options import OPTIONS
from docs.generator.markdown import code, table


def variables_section() -> str:
    applied = [
        (_names(row), " and ".join(map(code, row.option.split(" and "))), row.note)
        for row in VARIABLES
        if row.handling is not Handling.IGNORED
    ]
    applied += [
        (code(alias), code(option.variable), "")
        for option in OPTIONS
        for alias in option.aliases
        if alias.startswith("MINIO_")
    ]
    blocks = (
        "## Variables",
        "These tables cover the variables of MinIO's release of 2025-01-20, except for the internal ones that begin "
        "with an underscore. A `*` stands for all matching names that have no row of their own.",
        "### Variables that apply",
        "`anvil server` translates these variables to [options](options.md). Those for "
        "[LDAP and single sign-on](../security/sign-in.md) apply once a group has a role. The settings of "
        "[event targets](../use/events.md) have their own table.",
        table(("MinIO", "Anvil's option", "Notes"), applied),
        "### Protections that do not apply",
        "**These variables restrict access or protect data in MinIO, but not in Anvil.** The first start of "
        "`anvil server` refuses them. Later starts print a warning for each at every log level.",
        _ignored_table(protects=True),
        "### Other ignored variables",
        "The node logs a warning for each, unless the value describes what Anvil does anyway.",
        _ignored_table(protects=False),
    )
    return "\n\n".join(blocks)


def _ignored_table(*, protects: bool) -> str:
    rows = (row for row in (*VARIABLES, COMMENT) if row.handling is Handling.IGNORED and row.protects == protects)
    return table(("MinIO", "In Anvil"), ((_names(row), row.note) for row in rows))


def _names(row: MinioVariable) -> str:
    return ", ".join(map(code, row.names))
