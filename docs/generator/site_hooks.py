"""MkDocs hooks that make links to files outside docs/ work in the built site.

Pages use relative links to files such as deploy/nginx/nginx.conf, so that they also work as plain Markdown. The site
gets a page for each such file, and the links are redirected to it. A link to a missing file fails the strict build.
"""

from __future__ import annotations

import os
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

DOCS = Path(__file__).resolve().parents[1]
ROOT = DOCS.parent
REPOSITORY_PAGES = DOCS / "repository"
"""The virtual folder of the added pages. It does not exist on disk."""
RELATIVE_LINK = re.compile(r"(?<=\]\()(?![a-z]+:)[^)#\s]+(?=[)#])")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add a page for every file outside docs/ that a page links to, directly or through another added page."""
    pending = [DOCS / file.src_uri for file in files.documentation_pages()]
    while pending:
        source = pending.pop()
        for link in RELATIVE_LINK.findall(source.read_text(encoding="utf-8")):
            target = (source.parent / link).resolve()
            if target.is_relative_to(DOCS) or not target.is_file():
                continue
            uri = _site_path(target).relative_to(DOCS).as_posix()
            if uri in files.src_uris:
                continue
            content = target.read_text(encoding="utf-8")
            if target.suffix == ".md":
                pending.append(target)
                content = _redirect_links(content, target)
            else:
                content = f"# {target.relative_to(ROOT)}\n\n````{target.suffix[1:]}\n{content}\n````\n"
            files.append(File.generated(config, uri, content=content))
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Redirect a page's links to the pages that `on_files` added."""
    return _redirect_links(markdown, DOCS / page.file.src_uri)


def _site_path(path: Path) -> Path:
    if path.is_relative_to(DOCS):
        return path
    return REPOSITORY_PAGES / f"{str(path.relative_to(ROOT)).removesuffix('.md')}.md"


def _redirect_links(markdown: str, source: Path) -> str:
    folder = _site_path(source).parent
    return RELATIVE_LINK.sub(
        lambda link: os.path.relpath(_site_path((source.parent / link[0]).resolve()), folder), markdown
    )
