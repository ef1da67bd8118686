"""Compares the names of loggers, by which operators filter messages. The names are read from the source code."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator

DEFINITION = r"getLogger\(|_LOGGER.* = "
"""An extended regular expression that finds the files which define a logger."""
_NAME = re.compile(r'getLogger\(\s*(__name__|"[\w.]+")|^\w+_LOGGER(?:: Final)? = ("[\w.]+")', re.MULTILINE)
_MESSAGE = re.compile(r'logger\.(?:debug|info|warning|error|exception|critical)\(\s*("[^"\n]+")')


def loggers(release: str, old: Iterable[tuple[str, str]], new: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield the names that are gone, and the messages that only other loggers write now.

    `old` and `new` hold the path and the text of each module.
    """
    before, after = _source_by_logger(old), _source_by_logger(new)
    current = {message for source in after.values() for message in _MESSAGE.findall(source)}
    for name, source in sorted(before.items()):
        if name not in after:
            yield f"logger {name} of {release[:8]} is gone"
            continue
        for message in sorted(current.intersection(_MESSAGE.findall(source))):
            if message not in after[name]:
                yield f"logger {name} of {release[:8]} does not write {message} any more"


def _source_by_logger(modules: Iterable[tuple[str, str]]) -> dict[str, str]:
    sources: defaultdict[str, str] = defaultdict(str)
    for path, text in modules:
        module = path.removeprefix("client/").removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        for argument, constant in _NAME.findall(text):
            sources[module if argument == "__name__" else (argument or constant).strip('"')] += text
    return sources
