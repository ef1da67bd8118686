"""The `diff` command, which prints the names that differ between two folders."""

from __future__ import annotations

from argparse import Namespace
from functools import partial
from typing import Final

from anvil.s3.errors import CommandFailed, FatalError
from anvil_cli.commands.folder_comparison import ComparisonMode, FolderComparison
from anvil_cli.names import escape_unprintable
from anvil_cli.patterns import NameFilter
from anvil_cli.session import CommandSession
from anvil_cli.spool import ListingSpool
from anvil_cli.tree_diff import EntryPair, pair_entries

DIFFERENT: Final = 1
_PAIRS_AHEAD: Final = 256


def diff(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> int:
    """Print the differences in the order of their names. Like diff(1), return exit status 1 if there are any."""
    first, second = (session.location(text) for text in (arguments.source, arguments.target))
    comparison, status = FolderComparison(session, first, second, ComparisonMode.of(arguments)), 0
    with comparison, ListingSpool() as firsts, ListingSpool() as seconds:
        firsts.extend(session.entries(first, name_filter))
        seconds.extend(session.entries(second, name_filter))
        pairs = (
            pair for pair in pair_entries(firsts, seconds) if name_filter(pair.name) and not _is_equal(comparison, pair)
        )
        for name, found in session.workers.in_order(partial(_compare, comparison), pairs, ahead=_PAIRS_AHEAD):
            if isinstance(found, Exception):
                session.output.failure(name, found)
            elif found:
                status = DIFFERENT
                session.output.result(f"{found:<12} {escape_unprintable(name)}", name=name, difference=found)
        comparison.forget_others(firsts)
    return status


def _is_equal(comparison: FolderComparison, pair: EntryPair) -> bool:
    """Return whether the listings prove that both sides are equal, so that the pair needs no thread."""
    if pair.source is None or pair.target is None:
        return False
    return comparison.listed_difference(pair.source, pair.target) == ""


def _compare(comparison: FolderComparison, pair: EntryPair) -> tuple[str, str | Exception]:
    """Return the pair's name with its difference, or with the reason why that is unknown."""
    if pair.source is None or pair.target is None:
        return pair.name, "only second" if pair.source is None else "only first"
    try:
        return pair.name, comparison.difference(pair.source, pair.target)
    except FatalError:
        raise
    except (OSError, CommandFailed) as error:
        return pair.name, error
