"""MaxItems and Marker of listings that need no query."""

from __future__ import annotations

import pytest

from control.iam.call import IamCall, IamConfig, IamResult, ListingPosition
from control.iam.resource_types import IamResourceType
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument
from dataplane.ports import AccountCall


def call(**parameters: str) -> IamCall:
    request = AccountCall("iam", parameters, None, lambda _key: None, 0.0, "id")
    return IamCall(request, IamResourceType.USER, IamConfig(KeyRing("k", {"k": bytes(32)})))


def all_pages(items: dict[ListingPosition, str], size: int) -> list[list[str]]:
    found, rest = call(MaxItems=str(size)).page_of(items)
    pages = [found]
    while rest["IsTruncated"]:
        found, rest = call(MaxItems=str(size), Marker=rest["Marker"]).page_of(items)
        pages.append(found)
    assert "Marker" not in rest
    return pages


def test_pages_are_full_and_in_order() -> None:
    items = {("b", 0): "3", ("a", 2): "2", ("a", 1): "1", ("ü", 0): "4"}
    assert all_pages(items, 2) == [["1", "2"], ["3", "4"]]
    assert all_pages(items, 3) == [["1", "2", "3"], ["4"]]
    assert all_pages({}, 1) == [[]]


def test_tags_that_are_removed_between_pages_shift_nothing() -> None:
    def keys(page: IamResult) -> list[str]:
        return [tag["Key"] for tag in page["Tags"]]

    first = call(MaxItems="2").page_of_tags({"c": "", "a": "", "b": "", "d": ""})
    assert (keys(first), first["IsTruncated"]) == (["a", "b"], True)
    second = call(MaxItems="2", Marker=first["Marker"]).page_of_tags({"c": "", "d": ""})
    assert (keys(second), second["IsTruncated"]) == (["c", "d"], False)


@pytest.mark.parametrize("parameters", [{"MaxItems": "0"}, {"MaxItems": "many"}, {"Marker": "x"}])
def test_what_is_refused(parameters: dict[str, str]) -> None:
    with pytest.raises(InvalidArgument):
        call(**parameters).page_of_tags({"a": "1"})
