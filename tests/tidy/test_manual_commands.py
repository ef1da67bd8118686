"""Tests use every policy of the manual, and every shell block of its start, deploy and operate pages that can run."""

from __future__ import annotations

import ast
import functools

from tests.support.manual.blocks import DOCS, SHELL_LANGUAGES, code_blocks, inline_command, parse_blocks, shell_block
from tests.support.manual.policies import policy_block, policy_blocks
from tests.tidy import repository

SECTIONS = ("start", "deploy", "operate")
NOT_RUN = {
    ("start/quickstart.md", "docker build"): "It needs a Docker daemon.",
    ("deploy/containers.md", "create secret"): "It needs a Kubernetes cluster.",
    ("deploy/containers.md", "helm install"): "It needs a Kubernetes cluster.",
    ("deploy/one-node.md", "make deb"): "It installs system packages. `make try-deb` tests the package.",
    ("deploy/one-node.md", "useradd"): "It creates a system account and installs a systemd service.",
    ("operate/automate.md", "rest tenants/"): "tests/interop/test_rest_walk.py runs all shell blocks of this page.",
    ("operate/automate.md", "rest onboarding/"): "The same test runs it.",
    ("operate/back-up.md", "systemctl stop"): "It stops and starts a systemd service.",
    ("deploy/one-node.md", "https_proxy="): "It has no command, and affects only requests to other hosts.",
    ("operate/back-up.md", "export /mnt/backups"): "It needs mounts. test_export.py runs it with other paths.",
    ("operate/back-up.md", "/mnt/node1"): "It needs mounts. The model test runs it with other paths.",
    ("start/minio.md", "/mnt/disk"): "It needs mounts. test_minio_volumes.py runs it with other paths.",
    ("start/minio-tools.md", "mc alias set"): "tests/interop/minio_differential runs its commands with other names.",
}
"""The reason for each block, which is identified by its page and a text that only this block contains."""


@functools.cache
def references(function: str) -> list[tuple[str, str]]:
    """Return the page and the text of each call of `function` in the tests."""
    found = []
    for path in repository.python_files():
        if repository.is_test(path) and f"{function}(" in repository.text(path):
            for node in ast.walk(repository.tree(path)):
                match node:
                    case ast.Call(ast.Name(name), [ast.Constant(str(page)), ast.Constant(str(text)), *_]):
                        if name == function:
                            found.append((page, text))
    return found


def test_every_shell_block_is_run_or_listed() -> None:
    pages = [str(path.relative_to(DOCS)) for section in SECTIONS for path in (DOCS / section).rglob("*.md")]
    printed = {(page, block) for page in pages for block in code_blocks(page, *SHELL_LANGUAGES)}
    run = {(page, shell_block(page, marker)) for page, marker in references("shell_block")}
    listed = {(page, shell_block(page, marker)) for page, marker in NOT_RUN}
    assert not run & listed, "remove the blocks that a test runs from NOT_RUN"
    missing = "\n".join(f"{page}:\n{block}" for page, block in sorted(printed - run - listed))
    assert not missing, f"run these blocks in tests/integration/manual, or add them to NOT_RUN:\n{missing}"


def test_every_policy_is_read_by_a_test() -> None:
    pages = ["../README.md", *(str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md"))]
    printed = {(page, block) for page in pages for block in policy_blocks((DOCS / page).read_text())}
    read = [*references("printed_policy"), *references("policy_block")]
    untested = printed - {(page, policy_block(page, marker)) for page, marker in read}
    for page, language in references("code_blocks"):  # A policy may be part of the page's only file of settings.
        if language == "yaml" and len(files := code_blocks(page, language)) == 1:
            untested.discard((page, files[0]))
    missing = "\n".join(f"{page}:\n{block}" for page, block in sorted(untested))
    assert not missing, f"read these policies with printed_policy, and test what they allow and prevent:\n{missing}"


def test_policies_are_found_in_any_kind_of_code() -> None:
    page = 'Effect: none\n\n    {"Effect": 1}\n\n- Use `{"Effect" : 2}`.\n\n  ```yaml\n  Effect: 3\n  ```\n'
    assert policy_blocks(page) == ['{"Effect": 1}\n', '{"Effect" : 2}', "Effect: 3\n"]


def test_the_inline_commands_that_tests_run_are_printed() -> None:
    for page, command in references("inline_command"):
        inline_command(page, command)


def test_fenced_indented_and_nested_blocks_are_found() -> None:
    page = (
        "```sh\na\n```\n\n    b\n    c\n\n```yaml\nx:\n\n    y: 1\n```\n\n1. Run:\n\n    ```console\n    $ d\n    ```\n"
    )
    assert parse_blocks(page, *SHELL_LANGUAGES) == ["a\n", "b\nc\n", "$ d\n"]
