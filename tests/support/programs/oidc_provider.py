"""A real OpenID Connect provider (npm's oidc-provider) over HTTPS. It sends names and groups only in userinfo."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import trustme

from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import Program, accepts, installed, running

CLIENT_ID = "anvil-console"
CLIENT_SECRET = "a secret+with/special%characters"
PASSWORD = "provider-password"
"""The password of every person. The provider's form has the fields `login` and `password`."""


@dataclass(frozen=True)
class OidcProvider:
    url: str
    program: Program
    people_file: Path

    @property
    def options(self) -> dict[str, str]:
        """The options of a node that uses this provider."""
        return {
            "OIDC_ISSUER": self.url,
            "OIDC_CLIENT_ID": CLIENT_ID,
            "OIDC_CLIENT_SECRET": CLIENT_SECRET,
            "OIDC_SCOPES": "profile,email,groups",
            "OIDC_DISPLAY_NAME": "Example ID",
        }

    def set_person(self, name: str, *groups: str) -> None:
        """Add a person, or replace their groups."""
        self._write(name, {"preferred_username": name, "email": f"{name}@example.com", "groups": groups})

    def delete_person(self, name: str) -> None:
        self._write(name, None)

    def _write(self, name: str, claims: object) -> None:
        draft = self.people_file.with_suffix(".new")  # The provider may be reading the file.
        draft.write_text(json.dumps(json.loads(self.people_file.read_text()) | {name: claims}))
        draft.replace(self.people_file)


@contextmanager
def oidc_provider(directory: Path, authority: trustme.CA, console_origin: str) -> Iterator[OidcProvider]:
    """Run a provider at `localhost`, which a browser treats as another site than a console at 127.0.0.1."""
    (port,) = free_ports(1)
    url, people_file, settings_file = f"https://localhost:{port}", directory / "people.json", directory / "oidc.json"
    redirect_uri = f"{console_origin}/admin/login/oidc/callback/"
    settings = {
        "issuer": url,
        "port": port,
        "pem": authority.issue_cert("localhost").private_key_and_cert_chain_pem.bytes().decode(),
        "client": {"client_id": CLIENT_ID, "client_secret": CLIENT_SECRET, "redirect_uris": [redirect_uri]},
        "people": str(people_file),
        "password": PASSWORD,
    }
    people_file.write_text("{}")
    settings_file.write_text(json.dumps(settings))
    command = [installed("node", "nodejs"), str(Path(__file__).with_suffix(".mjs")), str(settings_file)]
    with running(command, os.environ, directory / "oidc.log", lambda: accepts(port)) as program:
        yield OidcProvider(url, program, people_file)
