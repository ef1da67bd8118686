"""Only `dataplane.access` evaluates grants, policies and ACLs. Every API asks `dataplane/access/decide.py`."""

from __future__ import annotations

import ast
from pathlib import Path

from tests.tidy import repository

EVALUATING_METHODS = {
    **dict.fromkeys(("evaluate", "evaluate_any", "matches_action", "matches_principal", "matches_resource"), ""),
    "applies": "statement",
    "standing": "policies",
}
"""Method -> how the name of its owner ends. Other classes have methods of these names too."""
EVALUATING_FUNCTIONS = {"matches", "covers_action", "covers_resource", "overlaps_prefix", "reach", "bucket_permission"}
EXCEPTIONS = {
    # These call other methods of the same name: a caveat's expression, and the shared decision itself.
    ("dataplane/relations/caveats.py", "evaluate"),
    ("s3gateway/authorization/stages.py", "evaluate"),
    # These only list the grants and statements that apply to a request. The decision is the gateway's.
    ("anvil_site/explain/explanation.py", "matches"),
    ("anvil_site/explain/explanation.py", "applies"),
    ("anvil_site/explain/explanation.py", "principal.grants"),
    # Token scopes are cut to the app's grants.
    ("dataplane/native/authentication.py", "principal.grants"),
    ("dataplane/native/servicers/auth.py", "principal.grants"),
    # A relationship is added to the caller's grants before the decision.
    ("s3gateway/authorization/stages.py", "principal.grants"),
}


def evaluations(tree: ast.AST) -> set[str]:
    """Return the names by which a module looks at permissions itself."""
    found: set[str] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("dataplane.access"):
            found |= {alias.name for alias in node.names} & EVALUATING_FUNCTIONS
        elif isinstance(node, ast.Attribute):
            owner = ast.unparse(node.value)
            if node.attr == "grants" and owner.endswith(("principal", "caller")):
                found.add("principal.grants")
            elif node.attr in EVALUATING_METHODS and owner.endswith(EVALUATING_METHODS[node.attr]):
                found.add(node.attr)
    return found


def test_no_api_has_an_authorization_rule_of_its_own() -> None:
    outside = (path for path in repository.package_files() if not path.is_relative_to(Path("dataplane/access")))
    found = {(str(path), name) for path in outside for name in evaluations(repository.tree(path))}
    assert found == EXCEPTIONS, "add a function to dataplane/access/decide.py, and call that"


def test_a_second_rule_is_noticed() -> None:
    second_rule = """
from dataplane.access.grants import matches
allowed = any(matches(grant, action, resource) for grant in principal.grants)
allowed = allowed and principal.policies.standing(question) and document.evaluate(question)
"""
    assert evaluations(ast.parse(second_rule)) == {"matches", "principal.grants", "standing", "evaluate"}
