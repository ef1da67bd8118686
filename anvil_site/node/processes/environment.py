"""Removes the variables with which another program's environment would reconfigure the libraries of a node.

Every command imports this module first, so it must stay quick to import.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, MutableMapping
from typing import Final

SETTINGS_MODULE: Final = "anvil_site.settings"
PREFIX: Final = "ANVIL_"
RETAINED_VARIABLE: Final = "ANVIL_INTERNAL_RETAINED_NAMES"
"""The variable that lists the plain names which still count. The node records them for its next start."""

LIBRARY_VARIABLES: Final = re.compile(
    r"PG[A-Z_]+|AWS_\w+|OTEL_\w+|LDAP(?!_)[A-Z_]+|(?i:(https?|all|no|grpc)_proxy)|(REQUESTS|CURL)_CA_BUNDLE"
    r"|SSL_CERT_(FILE|DIR)|GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"
)
"""The addresses, secrets and authorities that libraries read when they connect. They accept `PREFIX` like options."""

_READ_ON_IMPORT: Final = re.compile(
    r"DJANGO_(?!SECRET_KEY)\w+|PSYCOPG_\w+|(?i:prometheus_multiproc_dir)|PATRONI_\w+|ETCD_\w+|SSLKEYLOGFILE"
    r"|GRPC_(TRACE|VERBOSITY|POLL_STRATEGY|DNS_RESOLVER)|PROTOCOL_BUFFERS_\w+|AIOHTTP_\w+"
    r"|PYTHON(WARNINGS|OPTIMIZE|INSPECT|DEVMODE|ASYNCIODEBUG|IOENCODING)"
)
_NEVER_OPTIONS: Final = ("ANVIL_INTERNAL_", "ANVIL_IMAGE_")


def isolate_libraries(environ: MutableMapping[str, str]) -> None:
    """Remove the variables that change how libraries load, and select Anvil's Django settings."""
    for name in list(filter(_READ_ON_IMPORT.fullmatch, environ)):
        del environ[name]
    environ["DJANGO_SETTINGS_MODULE"] = SETTINGS_MODULE


def libpq_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return PGPORT and the like, which complete a database's URL."""
    return {name: value for name, value in environ.items() if name.startswith("PG") and name != "PGCONNECT_TIMEOUT"}


def remove_libpq_variables(environ: MutableMapping[str, str]) -> None:
    """Remove PGPORT and the like, which describe another server than the embedded one."""
    for name in libpq_variables(environ):
        del environ[name]


def apply_prefixed_variables(environ: MutableMapping[str, str]) -> None:
    """Rename each ANVIL_NAME to NAME. It replaces all other variables of its option, unless it is empty."""
    prefixed = [name for name in environ if name.startswith(PREFIX) and not name.startswith(_NEVER_OPTIONS)]
    if not prefixed:
        return
    from anvil_site.configuration.options import OPTIONS  # noqa: PLC0415 - most commands have no such variable

    names = {name: option.names for option in OPTIONS for name in option.names}
    renamed = {}
    for name in prefixed:
        plain = name.removeprefix(PREFIX)
        if name not in names and (plain in names or LIBRARY_VARIABLES.fullmatch(plain)) and environ[name].strip():
            renamed[plain] = environ.pop(name)
    for plain in renamed:
        for other in names.get(plain, (plain.lower(),)):
            environ.pop(other, None)
    environ.update(renamed)
