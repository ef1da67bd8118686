"""Documents point at things that exist, have column headings in their tables, stay short, and tell no history."""

from __future__ import annotations

import re
from pathlib import Path

from benchmarks.__main__ import benchmarks
from deploy.release.checklist import all_steps
from docs.generator.__main__ import pages
from tests.proofs import PROOFS
from tests.tidy import repository

LINK = re.compile(r"\[[^\]]*\]\(([^)\s]+)\)")
HEADING = re.compile(r"^#{1,6} +(.*?) *$", re.MULTILINE)
MAKE_CALL = re.compile(r"(?:`|^ {4}|\$ )make ([a-z][a-z-]*)", re.MULTILINE)
MAKE_TARGET = re.compile(r"^([a-z][a-z-]*):", re.MULTILINE)
LISTED_TARGET = re.compile(r"^([a-z][a-z-]*):.*## \S", re.MULTILINE)
COMMENTED_TARGET = re.compile(r"^# .+\n\.PHONY: (\S+)", re.MULTILINE)
NAMED_CALL = re.compile(r"make (bench|proof) NAME=([a-z][a-z0-9-]*)")
TABLE_HEADER = re.compile(r"^ *(\|.*\|)\n *\|[-:| ]+\|$", re.MULTILINE)
VERSION_HISTORY = re.compile(
    r"\b(?:earlier|older)\s+(?:version|release|node|device|chart)s?\b|\bprevious\s+(?:release|chart)s?\b"
    r"|\b(?:old|previous)\s+versions?\s+of\s+Anvil\b|\bAnvil\s+\d+\.\d+\.\d+",
    re.IGNORECASE,
)
RELEASE_NUMBER = re.compile(
    r"\b(?:versions?|releases?|nodes? of)\s+(?:\w+\s+){0,2}0\.\d+|(?<![\d.])0\.[1-9]\d*\.0\b", re.IGNORECASE
)
PAGES_ABOUT_VERSIONS = re.compile(r"operate/upgrade")
SOURCE_PATH = re.compile(r"`((?:[\w.-]+/)+[\w.-]*)`")


def documents() -> list[Path]:
    return [path for path in repository.files() if path.suffix == ".md"]


def anchors(path: Path) -> set[str]:
    """Heading anchors as GitHub makes them."""
    found = set()
    for title in HEADING.findall(repository.text(path)):
        plain = re.sub(r"[`*]", "", title).lower()
        found.add(re.sub(r"[^\w\- ]", "", plain).replace(" ", "-"))
    return found


def test_relative_links_and_anchors_resolve() -> None:
    broken = []
    for path in documents():
        for target in LINK.findall(repository.text(path)):
            if re.match(r"[a-z]+:", target):
                continue
            name, _, anchor = target.partition("#")
            linked = (repository.ROOT / path.parent / name).resolve() if name else repository.ROOT / path
            if not linked.exists():
                broken.append(f"{path}: {target}")
            elif anchor and linked.suffix == ".md" and anchor not in anchors(linked.relative_to(repository.ROOT)):
                broken.append(f"{path}: {target} (no such heading)")
    assert not broken, "\n".join(broken)


def test_make_targets_are_documented_and_exist() -> None:
    makefile = repository.text(Path("Makefile"))
    targets = set(MAKE_TARGET.findall(makefile))
    listed = set(LISTED_TARGET.findall(makefile))
    assert len(listed) <= 16, "Keep `make help` short: add a proof or a benchmark, or put the comment above the target."
    assert not targets - listed - set(COMMENTED_TARGET.findall(makefile))
    for path in documents():
        unknown = set(MAKE_CALL.findall(repository.text(path))) - targets
        assert not unknown, f"{path} calls make {sorted(unknown)}"


def test_the_proofs_and_benchmarks_that_are_named_exist() -> None:
    known = {"proof": {*PROOFS}, "bench": {*benchmarks(), "list"}}
    unknown = [
        f"{path}: {call[0]}"
        for path in repository.files()
        if path.suffix in {".md", ".py"}
        for call in NAMED_CALL.finditer(repository.text(path))
        if call[2] not in known[call[1]]
    ]
    assert not unknown


def words_in_code(path: str, heading: str) -> set[str]:
    """Return the single lower-case words that a section sets in code font, which is how it names proofs."""
    section = repository.text(Path(path)).partition(f"## {heading}\n")[2].partition("\n## ")[0]
    return set(re.findall(r"`([a-z][a-z0-9-]*)`", section))


def test_the_release_checklist_has_every_proof_that_the_readme_cites() -> None:
    cited = words_in_code("README.md", "What has been tested")
    listed = {step.name for step in all_steps(Path())}
    assert cited, "The README's section on tests names no proof, or has another heading."
    assert not cited - PROOFS.keys(), "The README cites proofs that tests/proofs.py does not have."
    cited |= PROOFS.keys() & set(re.findall(r"`(?:make proof NAME=)?([\w-]+)`", repository.text(Path("README.md"))))
    assert not cited - listed, "Add these proofs to deploy/release/checklist.py."
    named = {word.removeprefix("NAME=") for step in all_steps(Path()) for word in step.command if "NAME=" in word}
    assert not named - PROOFS.keys(), "The checklist has proofs that tests/proofs.py does not have."


def test_pages_that_the_source_names_exist() -> None:
    missing = {
        f"{path}: {page}"
        for path in repository.files()
        if path.suffix in (".py", ".yml", ".yaml", ".html", ".toml", ".conf") and not repository.is_test(path)
        for page in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", repository.text(path))
        if not (repository.ROOT / page).exists()
    }
    assert not missing


def test_every_document_is_reachable_from_the_index() -> None:
    index = Path("docs/README.md")
    seen, todo = set(), [index]
    while todo:
        path = todo.pop()
        if path in seen:
            continue
        seen.add(path)
        for target in LINK.findall(repository.text(path)):
            name = target.partition("#")[0]
            if name.endswith(".md") and not re.match(r"[a-z]+:", name):
                todo.append((repository.ROOT / path.parent / name).resolve().relative_to(repository.ROOT))
    lost = [str(path) for path in documents() if path.parts[0] == "docs" and path not in seen]
    assert not lost, f"link these from {index} or a page below it: {lost}"


def test_every_table_column_has_a_heading() -> None:
    unnamed = [
        f"{path}: {header}"
        for path in documents()
        for header in TABLE_HEADER.findall(repository.text(path))
        if re.search(r"\| *\|", header)
    ]
    assert not unnamed, "\n".join(unnamed)


def test_the_manual_describes_only_the_current_version() -> None:
    found = [
        f"{path}: {' '.join(phrase.split())}"
        for path in documents()
        if (path.parts[0] == "docs" or path == Path("README.md")) and not PAGES_ABOUT_VERSIONS.search(str(path))
        for pattern in (VERSION_HISTORY, RELEASE_NUMBER)
        for phrase in pattern.findall(repository.text(path))
    ]
    advice = 'Move version history to CHANGELOG.md. For versions of objects, write "noncurrent".'
    assert not found, "\n".join([advice, *found])


def test_the_source_files_that_guide_a_developer_exist() -> None:
    top_level = {path.parts[0] for path in repository.files()}
    named = {
        name
        for path in documents()
        if path.parent in (Path("docs/design"), Path("docs/develop"))
        for name in SOURCE_PATH.findall(repository.text(path))
        if name.partition("/")[0] in top_level
    }
    assert "s3gateway/pipeline.py" in named
    assert not {name for name in named if not (repository.ROOT / name).exists()}


def test_the_written_pages_stay_short() -> None:
    """Words are counted as by `wc -w`. `test_reference.py` limits the generated pages."""
    generated = {Path("docs/reference", name) for name in pages()}
    written = [Path("README.md"), *(path for path in documents() if path.parts[0] == "docs" and path not in generated)]
    words = {path: len(repository.text(path).split()) for path in written}
    advice = "Keep what a reader does, decides or must expect, and move internals beside their code."
    assert words[Path("README.md")] <= 900, advice
    assert sum(words.values()) <= 70_000, advice
