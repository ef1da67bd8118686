"""The version number has one source, and its generated copies are current."""

from __future__ import annotations

from deploy.release.versions import outdated_copies


def test_the_client_and_the_chart_have_the_version_of_the_server() -> None:
    assert not list(outdated_copies()), "run `make version`"
