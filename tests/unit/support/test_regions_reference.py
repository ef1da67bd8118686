"""The reference model of two regions notices lost writes and revived access, and allows what is in doubt."""

from __future__ import annotations

import pytest

from tests.model.reference import NULL, Violation
from tests.model.regions.reference import Access, Contents, Entry, Key

OLD, NEW = Entry("k", "1", "old"), Entry("k", "2", "new")


def written(*entries: Entry, is_versioned: bool = True) -> Contents:
    contents = Contents(is_versioned)
    for entry in entries:
        contents.begin_write(entry.key, entry.etag)
        contents.acknowledge_write(entry)
    return contents


@pytest.mark.parametrize(
    ("listed", "message"),
    [
        ([OLD], "has lost 1 acknowledged"),
        ([OLD, NEW._replace(id="3")], "has lost 1 acknowledged"),
        ([OLD, NEW, NEW._replace(id="3")], "deleted or never written"),
        ([OLD, NEW, NEW], "twice"),
        ([NEW, OLD], "another order"),
    ],
)
def test_a_listing_must_have_exactly_the_acknowledged_versions(listed: list[Entry], message: str) -> None:
    with pytest.raises(Violation, match=message):
        written(OLD, NEW).compare(listed, "It")


@pytest.mark.parametrize("listed", [[OLD], [NEW], [OLD, NEW], []])
def test_unanswered_requests_are_in_doubt_until_a_listing(listed: list[Entry]) -> None:
    contents = written(OLD)
    contents.begin_write(NEW.key, NEW.etag)
    contents.begin_deletion(OLD)
    contents.compare(listed, "It")
    with pytest.raises(Violation):
        contents.compare([] if listed else [OLD], "It")


@pytest.mark.parametrize("etags", [[], ["old"]])
def test_an_acknowledged_overwrite_replaces_the_object(etags: list[str]) -> None:
    contents = written(OLD._replace(id=NULL), NEW._replace(id=NULL), is_versioned=False)
    with pytest.raises(Violation, match="has lost"):
        contents.compare([Entry("k", NULL, etag) for etag in etags], "It")


def test_a_revoked_key_may_work_only_until_its_first_refusal() -> None:
    key = Key("ann", "", "", "", {"europe": Access.WORKS}, {"europe"})
    with pytest.raises(Violation, match="valid key"):
        key.observe("europe", works=False)
    key.begin_revocation()
    key.observe("europe", works=True)
    assert not key.is_settled_in("europe")
    key.observe("europe", works=False)
    with pytest.raises(Violation, match="works again"):
        key.observe("europe", works=True)
