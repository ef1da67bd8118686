"""The text form of relationships."""

from __future__ import annotations

import pytest

from dataplane.errors import InvalidArgument
from dataplane.relations.relationship import parse_relationship


@pytest.mark.parametrize("context", [r'{"a":"\u0000"}', r'{"\\\u0000":1}', r'{"a":["\ud800"]}', '{"a":NaN}'])
def test_a_context_that_cannot_be_stored_is_refused(context: str) -> None:
    with pytest.raises(InvalidArgument, match="caveat context"):
        parse_relationship(f"doc:a#reader@user:b[hours:{context}]")


def test_a_context_may_spell_out_an_escape() -> None:
    assert parse_relationship(r'doc:a#reader@user:b[hours:{"a":"\\u0000"}]').context == {"a": r"\u0000"}
