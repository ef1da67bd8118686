"""The Cranfield collection: 1,400 abstracts on aerodynamics, 225 questions, and which abstracts answer each of them.

The judgments are those of Cyril Cleverdon's tests at the College of Aeronautics in Cranfield. They are fetched in
TREC's format from a public repository, at a fixed commit, and kept outside of version control.
"""

from __future__ import annotations

import re
import subprocess
from collections import defaultdict
from collections.abc import Mapping
from typing import Final, NamedTuple

from tests.support.node_process import ROOT

SOURCE: Final = "https://github.com/oussbenk/cranfield-trec-dataset"
COMMIT: Final = "1208e6edfb6cb2527b2c44398d3d8fefd3249144"
CACHE: Final = ROOT / ".cache" / "cranfield"

_DOCUMENT: Final = re.compile(r"<docno>(\d+)</docno>.*?<text>(.*?)</text>", re.DOTALL)
_QUESTION: Final = re.compile(r"<num>.*?<title>(.*?)</title>", re.DOTALL)


class Collection(NamedTuple):
    documents: Mapping[str, str]
    questions: Mapping[str, str]
    relevant: Mapping[str, frozenset[str]]
    """The IDs of the relevant documents for each question."""


def fetched(source: str) -> Collection:
    """Load the collection. Clone the git repository `source` first unless it is cached."""
    if not CACHE.exists():
        subprocess.run(["git", "clone", "--quiet", "--bare", source, str(CACHE)], check=True)
    relevant = defaultdict(set)
    for line in _file("cranqrel.trec.txt").splitlines():
        question, _, document, grade = line.split()
        if int(grade) > 0:
            relevant[question].add(document)
    return Collection(
        dict(_DOCUMENT.findall(_file("cran.all.1400.xml"))),
        # The judgments refer to questions by position. The numbers in the file have gaps.
        {str(place): text for place, text in enumerate(_QUESTION.findall(_file("cran.qry.xml")), 1)},
        {question: frozenset(documents) for question, documents in relevant.items()},
    )


def _file(name: str) -> str:
    shown = subprocess.run(
        ["git", "-C", str(CACHE), "show", f"{COMMIT}:{name}"], check=True, capture_output=True, text=True
    )
    return shown.stdout
