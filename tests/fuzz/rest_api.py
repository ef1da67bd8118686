"""schemathesis over the OpenAPI document of a node that this starts: `make proof NAME=rest-fuzz`.

Every reply must be one that the document has for the operation, none an error of the server's, and nothing may be seen
without a token. Not asked: that all is accepted which fits a schema, since names must exist and be free; and that all
else is refused, since numbers are taken as text too.

It runs twice: with made-up addresses, which seldom name anything; then with addresses of things that exist.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx

from tests.support.node_process import running_node

CHECKS = (
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
    "ignored_auth",
)
OUR_OWN = "/token/|/set-password/"
"""Would end the session, or be slowed down as who guesses passwords is."""
ANY_USER = r"/(users|tokens)/\{"
"""schemathesis takes names from listings, and would lock itself out: only the second run, which says whom, has it."""
POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}
TRUST = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}],
}
CLOSED_PORT = "http://127.0.0.1:9"
"""The URL of remotes and tiers, which are contacted when they are saved."""
KEPT, DELETED = "kept", "deleted"
ONE_THING = re.compile(r"/api/v1/([^{]+)/\{(\w+)\}")


def fill(api: httpx.Client, name: str, nowhere: str) -> dict[str, dict[str, Any]]:
    """One of everything that can be made, by its collection. Nothing is sent to the URL `nowhere`."""
    made: dict[str, dict[str, Any]] = {}

    def make(collection: str, **fields: Any) -> None:
        reply = api.post(f"{collection}/", json=fields)
        if reply.is_error:
            raise SystemExit(f"POST {reply.url} with {fields}: {reply.text}")
        made[collection] = reply.json()

    own = {"tenant": KEPT, "name": name}
    make("tenants", name=name)
    make("regions", name=name)
    make("users", username=name, password="correct-horse-battery", role="ReadOnlyViewer")
    for collection in ("apps", "encryption-keys", "iam/groups"):
        make(collection, **own)
    made["apps"] = api.get(f"apps/{KEPT}/{name}/").json()
    make("buckets", **own, region="us-east-1")
    make("access", bucket=KEPT, recipient_type="group", recipient=name, access="read")
    make("tokens", name=name, scope="read")
    make("iam/users", tenant=KEPT, name=f"{name}-user")
    make("iam/policies", **own, document=POLICY)
    make("iam/roles", **own, trust_policy=TRUST)
    make("webhooks", **own, url=nowhere)
    make("remotes", **own, url=CLOSED_PORT, access_key="key", secret_key="secret")
    make("credentials", app=f"{KEPT}/{KEPT}-user")
    made["credentials"]["access_key"] = made["credentials"]["client_id"]
    make("grants", app=f"{KEPT}/{KEPT}", action="*", resource=f"{name}*")
    return made


def existing(api: httpx.Client, paths: dict[str, dict[str, Any]], nowhere: str) -> Iterator[str]:
    """Lines of schemathesis's configuration. What is deleted is not what the other operations work on."""
    made = {name: fill(api, name, nowhere) for name in (KEPT, DELETED)}
    for path, operations in paths.items():
        if (found := ONE_THING.match(path)) is None:
            continue
        collection, field = found.groups()
        for method in operations:
            row = made[DELETED if method == "delete" else KEPT].get(collection)
            if row is None:  # of the node's own making
                listed = api.get(f"{collection}/").raise_for_status().json()
                row = next(iter(listed if isinstance(listed, list) else listed["results"]), None)
            if row is not None:
                yield f'[[operations]]\ninclude-name = "{method.upper()} {path}"'
                yield f'parameters = {{ "path.{field}" = {json.dumps(row[field])} }}'


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", type=Path, required=True, help="schemathesis's command `st`")
    parser.add_argument("--examples", type=int, default=20, help="for each operation")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", choices=("made-up", "existing"), help="one of the two runs")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="anvil-rest-") as scratch, running_node(Path(scratch) / "node") as node:
        values = node.credentials
        api = values["ANVIL_ADMIN_URL"].removesuffix("/admin/") + "/api/v1"
        who = {"username": values["ANVIL_ADMIN_USER"], "password": values["ANVIL_ADMIN_PASSWORD"]}
        token = httpx.post(f"{api}/token/", json=who, timeout=60).raise_for_status().json()["token"]
        signed_in = {"Authorization": f"Token {token}"}
        document, configuration = Path(scratch) / "openapi.json", Path(scratch) / "existing.toml"
        run = ["run", str(document), "--url", api.removesuffix("/api/v1")]
        run += ["--header", f"Authorization: Token {token}", "--request-timeout", "60"]
        run += ["--phases", "examples,coverage,fuzzing", "--checks", ",".join(CHECKS)]
        run += ["--max-examples", str(given.examples), "--seed", str(given.seed)]
        program, failed = str(given.program.resolve()), 0
        # The first request loads the console, which takes a busy machine long.
        with httpx.Client(base_url=api, headers=signed_in, timeout=300) as client:
            schema = client.get("schema/", params={"format": "json"}).raise_for_status().json()
            document.write_text(json.dumps(schema).replace("https://s3.example.com", CLOSED_PORT))
            if given.only != "existing":
                command = [program, *run, "--exclude-path-regex", f"{OUR_OWN}|{ANY_USER}"]
                failed |= subprocess.run(command, cwd=scratch, check=False).returncode
            if given.only != "made-up":
                configuration.write_text("\n".join(existing(client, schema["paths"], f"{node.url}/nowhere")))
                command = [program, "--config-file", str(configuration), *run, "--include-path-regex", r"\{"]
                command += ["--exclude-path-regex", OUR_OWN]
                failed |= subprocess.run(command, cwd=scratch, check=False).returncode
            if client.get("tenants/").is_error:
                raise SystemExit("the run has locked itself out, and asked the rest in vain")
        return failed


if __name__ == "__main__":
    sys.exit(main())
