"""Notices that tell the caller what a search did not cover, and what to do about it."""

from __future__ import annotations

from typing import NamedTuple


class SearchNotice(NamedTuple):
    code: str
    """A stable name for programs."""
    message: str


def no_index(bucket: str) -> SearchNotice:
    return SearchNotice(
        "no-index",
        "Only names were searched, because the bucket has no text index. "
        f"To search contents, create one with `anvil index create s3://{bucket}`.",
    )


def fields_only(bucket: str) -> SearchNotice:
    return SearchNotice(
        "fields-only",
        "Only names were searched, because the bucket's index has only fields. "
        f"To search contents, run `anvil index create s3://{bucket}` again without --fields-only.",
    )


def building(bucket: str) -> SearchNotice:
    return SearchNotice(
        "building",
        "Only names were searched, because the text index is still being built. "
        f"`anvil index show s3://{bucket}` says when it is ready.",
    )


def outside_index(bucket: str) -> SearchNotice:
    return SearchNotice(
        "outside-index",
        "Objects outside the prefix and suffix of the text index were searched by name only. "
        f"To search their contents, run `anvil index create s3://{bucket}` without a prefix or suffix.",
    )


def missing_text(bucket: str) -> SearchNotice:
    return SearchNotice(
        "missing-text",
        "Some files could not be indexed in full, so the search may have missed them. "
        f"`anvil index show s3://{bucket}` lists them with the reasons.",
    )


def names_truncated() -> SearchNotice:
    return SearchNotice(
        "names-cut",
        "There are too many objects outside the text index to compare all their names. "
        'Narrow the prefix, or page through all names with `--names-only` ("names_only": true).',
    )


def outdated_index(bucket: str) -> SearchNotice:
    return SearchNotice(
        "outdated-index",
        "The text index is being rebuilt after an upgrade. Until then it matches words only as written, and misses "
        f"phrases late in long documents. `anvil index show s3://{bucket}` says when it is ready.",
    )
