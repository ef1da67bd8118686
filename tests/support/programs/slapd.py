"""A real OpenLDAP server with LDAPS and StartTLS, in which only the search account can read entries."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import trustme

from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import Program, accepts, installed, running

SUFFIX = "dc=example,dc=com"
PEOPLE = f"ou=people,{SUFFIX}"
GROUPS = f"ou=groups,{SUFFIX}"
BIND_DN = f"cn=search,{SUFFIX}"
BIND_PASSWORD = "search-account-password"
PASSWORD = "Tr0ubadour & pässword+1"
"""The password of every person."""

# Access rules do not apply to BIND_DN. To hide an attribute, add the person `restricted` and search as them.
# With bind_anon_dn, a bind with a DN and an empty password succeeds as an anonymous bind.
_CONFIG = """\
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
include /etc/ldap/schema/nis.schema
attributetype ( 1.2.840.113556.1.4.2 NAME 'objectGUID' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
attributetype ( 1.2.840.113556.1.4.8 NAME 'userAccountControl' SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )
attributetype ( 1.2.840.113556.1.4.159 NAME 'accountExpires' SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )
attributetype ( 1.2.840.113556.1.4.221 NAME 'sAMAccountName' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )
modulepath /usr/lib/ldap
moduleload back_mdb
allow bind_anon_dn
TLSCertificateFile {directory}/slapd.crt
TLSCertificateKeyFile {directory}/slapd.key
database mdb
dbnosync
directory {directory}
suffix "{suffix}"
rootdn "{bind_dn}"
rootpw {password}
access to filter=(description=hidden) attrs=shadowExpire by * none
access to filter=(description=searchable) attrs=shadowExpire by * search
access to * by dn.exact="uid=restricted,ou=people,{suffix}" read by * auth
"""


@dataclass(frozen=True)
class Slapd:
    port: int
    tls_port: int
    program: Program

    @property
    def url(self) -> str:
        return f"ldap://127.0.0.1:{self.port}"

    @property
    def tls_url(self) -> str:
        return f"ldaps://127.0.0.1:{self.tls_port}"

    @property
    def options(self) -> dict[str, str]:
        """The options of a node that uses this server."""
        return {
            "LDAP_URL": self.tls_url,
            "LDAP_BIND_DN": BIND_DN,
            "LDAP_BIND_PASSWORD": BIND_PASSWORD,
            "LDAP_USER_BASE": PEOPLE,
            "LDAP_GROUP_BASE": GROUPS,
        }

    @contextmanager
    def connection(self) -> Iterator[Any]:
        import ldap  # Only the slow tests have python-ldap, but every test run may import this module.

        connection = ldap.initialize(self.url)
        try:
            connection.simple_bind_s(BIND_DN, BIND_PASSWORD)
            yield connection
        finally:
            connection.unbind_s()

    def add(self, dn: str, **attributes: str | list[str]) -> str:
        lists = {name: [value] if isinstance(value, str) else value for name, value in attributes.items()}
        with self.connection() as connection:
            connection.add_s(dn, [(name, [value.encode() for value in values]) for name, values in lists.items()])
        return dn

    def add_person(self, name: str, rdn: str = "") -> str:
        """Add a person and return their DN."""
        classes = ["inetOrgPerson", "extensibleObject"]
        attributes = {"uid": name, "cn": name, "sn": name, "mail": "office@example.com", "userPassword": PASSWORD}
        return self.add(f"{rdn or f'uid={name}'},{PEOPLE}", objectClass=classes, **attributes)

    def add_group(self, name: str, *members: str, parent: str = GROUPS) -> str:
        return self.add(f"cn={name},{parent}", objectClass="groupOfNames", member=list(members))

    def set_attribute(self, dn: str, name: str, value: bytes | None) -> None:
        import ldap

        with self.connection() as connection:
            connection.modify_s(dn, [(ldap.MOD_REPLACE, name, value and [value])])

    def delete(self, dn: str) -> None:
        with self.connection() as connection:
            connection.delete_s(dn)


@contextmanager
def running_slapd(directory: Path, authority: trustme.CA, certified_host: str = "127.0.0.1") -> Iterator[Slapd]:
    port, tls_port = free_ports(2)
    certificate = authority.issue_cert(certified_host)
    certificate.cert_chain_pems[0].write_to_path(directory / "slapd.crt")
    certificate.private_key_pem.write_to_path(directory / "slapd.key")
    config = directory / "slapd.conf"
    config.write_text(_CONFIG.format(directory=directory, suffix=SUFFIX, bind_dn=BIND_DN, password=BIND_PASSWORD))
    urls = f"ldap://127.0.0.1:{port} ldaps://127.0.0.1:{tls_port}"
    command = [installed("slapd", "slapd"), "-d", "none", "-f", str(config), "-h", urls]
    with running(command, os.environ, directory / "slapd.log", lambda: accepts(tls_port)) as program:
        server = Slapd(port, tls_port, program)
        server.add(SUFFIX, objectClass="domain")
        for unit in (PEOPLE, GROUPS):
            server.add(unit, objectClass="organizationalUnit")
        yield server
