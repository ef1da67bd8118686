"""Generates the page of differences from MinIO from the table that the server's refusals quote."""

from __future__ import annotations

from dataplane.contracts.minio_differences import Difference, MinioDifference, Refusal
from docs.generator.markdown import code, page, table
from docs.generator.minio_variables import variables_section

_INTRODUCTION = """\
This page lists what `mc` and minio-py find different when Anvil runs
[in place of MinIO](../start/minio.md). Names without `mc` are methods of minio-py.

A test runs the commands and flags in the help of `mc` 2025-08-13, and minio-py's methods, against a single node of
Anvil and of MinIO 2025-01-20. It compares their results and the stored objects, apart from generated IDs, times of day
and the wording of errors. It omits options that affect only the client, updates, `mc license`, `mc support`,
`mc ilm restore`, `mc ready --maintenance` and `prompt_object`. Of a refused group of commands, it runs a sample."""
_HEADER = ("Command or method", "Difference", "With Anvil")


def minio_differences_page() -> str:
    differences = [each.value for each in MinioDifference]
    return page(
        "Differences from MinIO",
        _INTRODUCTION,
        "## Refused commands",
        "The server's error names the equivalent. For traces, metrics and exports, `mc` prints only its status, 501.",
        table(_HEADER, (_row(each) for each in differences if isinstance(each, Refusal))),
        "## Different results",
        table(_HEADER, (_row(each) for each in differences if not isinstance(each, Refusal))),
        variables_section(),
    )


def _row(difference: Difference) -> tuple[str, str, str]:
    usage = ", ".join(map(code, difference.usage))
    return usage, difference.behavior, f"{difference.equivalent} [Details](../{difference.page})"
