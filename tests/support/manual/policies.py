"""Reads the policies that the manual prints, so that tests check what users copy."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

from markdown_it import MarkdownIt

from tests.support.manual.blocks import DOCS

_STATEMENT = re.compile(r"""\bEffect["']?\s*[:=]""")


def policy_blocks(markdown: str) -> list[str]:
    """Return the code blocks and code spans that contain a policy statement, in any language."""
    tokens = [each for token in MarkdownIt().parse(markdown) for each in token.children or [token]]
    code = (token.content for token in tokens if token.type in ("fence", "code_block", "code_inline"))
    return list(filter(_STATEMENT.search, code))


def policy_block(page: str, marker: str) -> str:
    blocks = [block for block in policy_blocks((DOCS / page).read_text()) if marker in block]
    assert len(blocks) == 1, f"{len(blocks)} policies of {page} contain {marker!r}"
    return blocks[0]


def printed_policy(page: str, marker: str, substitutions: Mapping[str, str]) -> str:
    """Return the page's only JSON policy that contains `marker`, with its placeholders replaced.

    Pass `page` and `marker` as literals: tests/tidy/test_manual_commands.py reads them to find untested policies.
    """
    block = policy_block(page, marker)
    policy, end = json.JSONDecoder().raw_decode(block, block.index("{"))
    assert not _STATEMENT.search(block, end), f"print each policy of {page} in a block of its own"
    text = json.dumps(policy)
    for placeholder, value in substitutions.items():
        assert placeholder in text, f"{placeholder!r} is not in this policy of {page}:\n{block}"
        text = text.replace(placeholder, value)
    return text
