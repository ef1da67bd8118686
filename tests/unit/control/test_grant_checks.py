"""Grants that can never match are rejected with their likely meaning."""

from __future__ import annotations

import pytest

from control.services.accounts.grant_checks import caution, require_matchable
from dataplane.errors import InvalidArgument


@pytest.mark.parametrize(
    ("action", "resource", "meant"),
    [
        ("object:*", "photos", "photos/*"),
        ("object:list", "photos/", "photos/*"),
        ("*", "photos/", "photos/*"),
        ("*", "s3://photos/*", "photos/*"),
        ("object:read", "arn:aws:s3:::photos/*", "photos/*"),
        ("object:read", "arn:aws:s3:::*", "*"),
        ("object:read", "/Photos/Cats/", "photos/Cats/*"),
        ("object:read", "'photos/a'", "photos/a"),
        ("bucket:list", "photos/*", "photos"),
        ("relation:read", "folder:recipes", "folder"),
        ("relation:schema", "folder", "*"),
    ],
)
def test_the_error_suggests_a_grant_that_is_accepted(action: str, resource: str, meant: str) -> None:
    with pytest.raises(InvalidArgument) as error:
        require_matchable(action, resource)
    assert f"Did you mean {meant!r}?" in str(error.value)
    require_matchable(action, meant)


def test_nothing_is_suggested_without_a_likely_meaning() -> None:
    with pytest.raises(InvalidArgument, match="Write BUCKET"):
        require_matchable("object:read", "photos,videos")


@pytest.mark.parametrize(
    ("action", "resource"),
    [("object:read", "p*"), ("bucket:create", "team-*"), ("*", "shared_folder"), ("relation:*", "docs/*")],
)
def test_unusual_grants_that_can_match_are_accepted(action: str, resource: str) -> None:
    require_matchable(action, resource)


def test_grants_that_omit_the_contents_get_a_warning() -> None:
    assert "'photos/*'" in caution("*", "photos")
    assert "'photos/2026/*'" in caution("object:read", "photos/2026/")
    assert not caution("bucket:list", "photos")
