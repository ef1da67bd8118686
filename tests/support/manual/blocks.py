"""Reads code blocks from the manual, so that tests run what is printed. Pages are named relative to docs/."""

from __future__ import annotations

from collections.abc import Mapping

from markdown_it import MarkdownIt

from tests.support.node_process import ROOT

DOCS = ROOT / "docs"
SHELL_LANGUAGES = ("sh", "bash", "shell", "console", "")
"""An indented block has no language, and counts as a shell block."""


def parse_blocks(markdown: str, *languages: str) -> list[str]:
    blocks = (token for token in MarkdownIt().parse(markdown) if token.type in ("fence", "code_block"))
    return [block.content for block in blocks if block.info.partition(" ")[0] in languages]


def code_blocks(page: str, *languages: str) -> list[str]:
    return parse_blocks((DOCS / page).read_text(), *languages)


def shell_block(page: str, marker: str, substitutions: Mapping[str, object] | None = None) -> str:
    """Return the only shell block that contains `marker`, with its placeholders replaced.

    Pass `page` and `marker` as literals: tests/tidy/test_manual_commands.py reads them to find untested blocks.
    """
    blocks = [block for block in code_blocks(page, *SHELL_LANGUAGES) if marker in block]
    assert len(blocks) == 1, f"{len(blocks)} shell blocks of {page} contain {marker!r}"
    [block] = blocks
    for placeholder, value in (substitutions or {}).items():
        assert placeholder in block, f"{placeholder!r} is not in this block of {page}:\n{block}"
        block = block.replace(placeholder, str(value))
    return block


def inline_command(page: str, command: str) -> str:
    """Return `command` after checking that the page prints it within a sentence."""
    assert f"`{command}`" in " ".join((DOCS / page).read_text().split()), f"{page} does not print `{command}`"
    return command


def split_transcript(block: str) -> tuple[str, str]:
    """Return the command of a `console` block and the output that is shown for it."""
    command, _, output = block.partition("\n")
    assert command.startswith("$ ")
    assert "\n$ " not in block, "the transcript has several commands"
    return command.removeprefix("$ "), output
