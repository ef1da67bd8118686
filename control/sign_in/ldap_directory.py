"""Finds a person in an LDAP directory, checks their password and reads their groups.

This is the only module that imports python-ldap, which is optional. Import it only if LDAP is configured.

django-auth-ldap would tie the password check to creating a Django user, which STS roles do not have.
"""

from __future__ import annotations

import contextlib
import logging
import math
import os
import re
import threading
import time
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent import futures
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

import ldap
import ldap.dn
from ldap.filter import escape_filter_chars

from control.services.accounts import external_identities
from control.services.accounts.external_users import ExternalPerson
from control.sign_in import ldap_status
from control.sign_in.provider_calls import AccountEnded, CallLimit, ProviderUnavailable, StatusUnknown
from control.sign_in_config import LDAP_ISSUER, LdapConfig, RoleRule, first_match
from dataplane.errors import AccessDenied
from dataplane.net.trust_store import system_bundle
from dataplane.runtime.daemon_thread import start_in_daemon

logger = logging.getLogger("control.sign_in.ldap_directory")

MAX_GROUPS: Final = 1_000
RETRY_SECONDS: Final = 3.0
"""The time for which a server is skipped after a failed connection, so that waiting sign-ins do not each time out."""
MAX_ATTEMPTS: Final = 32
"""The number of threads that may be connecting to one server, including abandoned ones."""
_KEEPALIVE_PROBES: Final = 3
_MAX_INPUT_CHARACTERS: Final = 1_024
_MEMBERS_PER_SEARCH: Final = 50
_UNAVAILABLE: Final = (
    "The LDAP directory is unavailable; the node's log has the reason. Try again later, or use a local account."
)
_BIND_REFUSALS: Final = (
    ldap.INVALID_CREDENTIALS,
    ldap.INAPPROPRIATE_AUTH,
    ldap.UNWILLING_TO_PERFORM,
    ldap.CONSTRAINT_VIOLATION,
)
"""The results with which servers report a wrong password or a locked account."""
_CALLS = CallLimit("the LDAP directory")
_retry_at: dict[tuple[LdapConfig, str], float] = {}
_attempts: dict[str, threading.Semaphore] = {}


class _Entry(NamedTuple):
    dn: str
    attributes: Mapping[str, list[bytes]]
    """The values by lowercase attribute name."""

    def text(self, *names: str) -> str:
        """Return the first value of the first of these attributes that the entry has, or an empty string."""
        values = (value for name in names for value in self.attributes.get(name.lower(), ()))
        return next(values, b"").decode(errors="replace")


def authenticate(config: LdapConfig, username: str, password: str) -> ExternalPerson | None:
    """Return the person, or None if the name or password is wrong. Raises `DomainError`.

    The person's groups are listed both by name and by normalized DN.
    """
    username = username.strip()
    # Some servers treat a bind with an empty password as a successful anonymous bind.
    if not all(0 < len(text) <= _MAX_INPUT_CHARACTERS and "\0" not in text for text in (username, password)):
        return None
    with _connection(config) as connection:
        return _authenticate(connection, config, username, password)


def look_up(config: LdapConfig, subject: str) -> ExternalPerson | None:
    """Return the person with this permanent ID, or None if they are deleted or filtered out.

    Raises `ProviderUnavailable` if the directory shows no users or no groups at all. That indicates an empty replica
    or a search account without rights, which must not end everybody's access. Raises `AccountEnded` and
    `StatusUnknown` too.
    """
    any_user, names = _match_any(config.user_filter), _name_attributes(config)
    with _connection(config) as connection:
        search = f"(&{any_user}{_id_filter(subject)})"
        entries = _search(connection, config.user_bases, search, [*names, "mail", *ldap_status.ATTRIBUTES], limit=1)
        if not entries:
            _require_entries(connection, config.user_bases, f"(&{any_user}(|(entryUUID=*)(objectGUID=*)))")
            return None
        (entry,) = entries.values()
        doubt = ""
        try:
            if attributes := ldap_status.ending_attributes(entry.text, time.time()):
                raise AccountEnded(attributes)
        except ldap_status.UnreadableStatus as error:
            doubt = f"Cannot tell whether {entry.dn} is disabled: {error}."
        name = entry.text(*names)
        if not name and "%s" in config.group_filter:
            raise AccessDenied(f"LDAP_BIND_DN must be allowed to read the user name of {entry.dn}.")
        groups = _groups(connection, config, entry.dn, name)
        if not groups:
            _require_entries(connection, config.group_bases, _match_any(config.group_filter))
    person = ExternalPerson(LDAP_ISSUER, subject, name or subject, entry.text("mail"), groups)
    if doubt:
        raise StatusUnknown(doubt, person)
    return person


def require_reinstated(config: LdapConfig, subject: str) -> None:
    """Raise `AccessDenied` unless each attribute that once ended the person's account is changed or removed.

    A result omits a hidden attribute just like a removed one. A filter tells them apart: a test of an attribute that
    the search account may not examine is undefined, and so is its negation (RFC 4511, section 4.5.1.7).
    """
    identity = external_identities.find(LDAP_ISSUER, subject)
    if identity is None or not identity.ended_by:
        return
    with _connection(config) as connection:
        for name in identity.ended_by:
            if not _is_lifted(connection, config, subject, name):
                raise AccessDenied(
                    f"The account was ended by {name}, and the directory does not show that this has changed. "
                    f"LDAP_BIND_DN must be allowed to read and search {name}."
                )
    external_identities.clear_ending(identity)


def _is_lifted(connection: Any, config: LdapConfig, subject: str, name: str) -> bool:
    person = _id_filter(subject)
    for entry in _search(connection, config.user_bases, person, [name], limit=1).values():
        if entry.text(name):
            with contextlib.suppress(ldap_status.UnreadableStatus):
                return not ldap_status.ending_attributes(entry.text, time.time())
            return False
    return bool(_search(connection, config.user_bases, f"(&{person}(!({name}=*)))", ["1.1"], limit=1))


def _match_any(template: str) -> str:
    """Return the filter with a presence test in place of each comparison with a name or DN."""
    return re.sub(r"\(([\w.-]+)[^()]*%[sd][^()]*\)", r"(\1=*)", template)


def _id_filter(subject: str) -> str:
    by_uuid = f"(entryUUID={escape_filter_chars(subject)})"
    try:
        guid = "".join(f"\\{byte:02x}" for byte in uuid.UUID(subject).bytes_le)
    except ValueError:
        return by_uuid
    return f"(|{by_uuid}(objectGUID={guid}))"


def _require_entries(connection: Any, bases: Sequence[str], search: str) -> None:
    with contextlib.suppress(ldap.SIZELIMIT_EXCEEDED):
        if not _search(connection, bases, search, ["1.1"], limit=1):
            raise ProviderUnavailable(
                f"No entry below {'; '.join(bases)} matches {search}. Check the filter and the rights of LDAP_BIND_DN."
            )


@contextlib.contextmanager
def _connection(config: LdapConfig) -> Iterator[Any]:
    with _CALLS.slot():
        connection = _connect(config)
        try:
            yield connection
        except ldap.LDAPError as error:
            logger.warning("An LDAP request failed: %s", _describe(error))
            raise ProviderUnavailable(_UNAVAILABLE) from error
        finally:
            _close(connection)


def find_rule(rules: Iterable[RoleRule], person: ExternalPerson) -> RoleRule | None:
    """Return the first rule that names one of the person's groups. LDAP names are case-insensitive."""
    groups = {group.lower() for group in person.groups}
    return first_match(rules, lambda group: _normalize(group) in groups)


def _name_attributes(config: LdapConfig) -> tuple[str, ...]:
    return ("sAMAccountName", "uid", *re.findall(r"\(([\w-]+)=%s\)", config.user_filter))


def _authenticate(connection: Any, config: LdapConfig, username: str, password: str) -> ExternalPerson | None:
    name_attributes = _name_attributes(config)
    attributes = [*name_attributes, "mail", "entryUUID", "objectGUID", *ldap_status.ATTRIBUTES]
    try:
        entries = _search(connection, config.user_bases, _fill(config.user_filter, username), attributes, limit=1)
    except ldap.SIZELIMIT_EXCEEDED:
        logger.warning("An LDAP sign-in was refused because LDAP_USER_FILTER matches several entries")
        return None
    if not entries:
        return None
    (entry,) = entries.values()
    with contextlib.suppress(ldap_status.UnreadableStatus):  # The server's answer to the password decides then.
        if ldap_status.ending_attributes(entry.text, time.time()):
            return None
    try:
        connection.simple_bind_s(entry.dn, password)
    except _BIND_REFUSALS:
        return None
    connection.simple_bind_s(config.bind_dn, config.bind_password)
    name = entry.text(*name_attributes) or username.lower()
    groups = _groups(connection, config, entry.dn, name)
    return ExternalPerson(LDAP_ISSUER, _permanent_id(entry), name, entry.text("mail"), groups)


def _permanent_id(entry: _Entry) -> str:
    """Return the ID that survives a rename and is never reused, unlike the entry's name and DN."""
    guid = next(iter(entry.attributes.get("objectguid", ())), b"")
    if len(guid) == 16:
        return str(uuid.UUID(bytes_le=guid))
    if entry_uuid := entry.text("entryUUID"):
        return entry_uuid.lower()
    raise AccessDenied(f"{entry.dn} has no entryUUID or objectGUID. LDAP_BIND_DN must be allowed to read one of them.")


def _groups(connection: Any, config: LdapConfig, user_dn: str, username: str) -> list[str]:
    """Return the names and normalized DNs of the user's groups, including the groups that contain those."""
    found: dict[str, _Entry] = {}
    pending = [user_dn]
    while pending:
        members, pending = pending[:_MEMBERS_PER_SEARCH], pending[_MEMBERS_PER_SEARCH:]
        search = "(|" + "".join(_fill(config.group_filter, username, dn) for dn in members) + ")"
        entries = _search(connection, config.group_bases, search, ["1.1"], limit=MAX_GROUPS)  # 1.1: no attributes
        if "%d" in config.group_filter:
            pending += [entry.dn for key, entry in entries.items() if key not in found]
        found |= entries
        if len(found) > MAX_GROUPS:
            raise AccessDenied(f"{username} is in more than {MAX_GROUPS} groups. LDAP_GROUP_BASE must be narrower.")
    names = (ldap.dn.str2dn(entry.dn)[0][0][1] for entry in found.values())
    # A group must not be able to impersonate another one by using that group's DN as its name.
    return [*(name for name in names if "=" not in name), *found]


def _search(
    connection: Any, bases: Sequence[str], search: str, attributes: list[str], *, limit: int
) -> dict[str, _Entry]:
    """Return the matching entries by normalized DN. Raises `ldap.SIZELIMIT_EXCEEDED` for more than `limit`."""
    found, attributes = {}, list(dict.fromkeys(attributes))
    for base in bases:
        try:
            results = connection.search_ext_s(
                base, ldap.SCOPE_SUBTREE, search, attributes, timeout=connection.timeout, sizelimit=limit + 1
            )
        except ldap.LDAPError as error:
            error.add_note(f"in a search below {base}")
            raise
        for dn, values in results:
            if dn:  # A result without a DN is a referral.
                found[_normalize(dn)] = _Entry(dn, {name.lower(): value for name, value in values.items()})
    if len(found) > limit:
        raise ldap.SIZELIMIT_EXCEEDED({"desc": f"More than {limit} entries match"})
    return found


def _fill(template: str, username: str, dn: str = "") -> str:
    return re.sub("%[sd]", lambda match: escape_filter_chars(username if match[0] == "%s" else dn), template)


def _normalize(name: str) -> str:
    """Return a DN in lowercase, with uniform spacing and escaping. Other text is only converted to lowercase."""
    try:
        return str(ldap.dn.dn2str(ldap.dn.str2dn(name))).lower()
    except ldap.DECODING_ERROR, ValueError:
        return name.lower()


def _connect(config: LdapConfig) -> Any:
    """Return a connection to the first server that works, bound as the search account."""
    for url in config.urls:
        if time.monotonic() < _retry_at.get((config, url), 0.0):
            continue
        try:
            return _open_in_time(config, url)
        except (ldap.LDAPError, OSError, ValueError) as error:
            _retry_at[config, url] = time.monotonic() + RETRY_SECONDS
            logger.warning("Cannot use the LDAP server %s: %s. %s.", url, _describe(error), _advice(url, error))
    raise ProviderUnavailable(_UNAVAILABLE)


def _open_in_time(config: LdapConfig, url: str) -> Any:
    """Open the connection in a thread, which is abandoned if libldap misses its own timeout.

    libldap makes its socket blocking as soon as it has waited for it once (`ldap_int_poll`). From then on, a TLS
    handshake has no timeout and cannot be interrupted. python-ldap closes a connection that arrives too late.
    """
    attempts = _attempts.setdefault(url, threading.Semaphore(MAX_ATTEMPTS))
    if not attempts.acquire(blocking=False):
        raise TimeoutError("earlier connections still wait for a response")

    def attempt() -> Any:
        try:
            return _open(config, url)
        finally:
            attempts.release()

    opening = start_in_daemon("ldap-connect", attempt)
    seconds = 2 * config.timeout_seconds  # One timeout for the connection, and one for the response to the bind.
    if not futures.wait([opening], seconds).done:
        raise TimeoutError(f"no response within {seconds:g} seconds")
    return opening.result()


def _open(config: LdapConfig, url: str) -> Any:
    connection = ldap.initialize(url)
    try:
        _configure(connection, config, url)
        connection.simple_bind_s(config.bind_dn, config.bind_password)
    except Exception:
        _close(connection)
        raise
    return connection


def _advice(url: str, error: Exception) -> str:
    if isinstance(error, (*_BIND_REFUSALS, ldap.INVALID_DN_SYNTAX)):
        return "Check LDAP_BIND_DN and LDAP_BIND_PASSWORD"
    advice = "Check that it is running, and that its certificate is trusted and names this host"
    if urlsplit(url).hostname == "localhost":
        advice += (
            ". For localhost, the LDAP library expects the machine's host name in the certificate, so put another "
            "name or address from the certificate into LDAP_URL"
        )
    return advice


def _configure(connection: Any, config: LdapConfig, url: str) -> None:
    connection.timeout = config.timeout_seconds
    connection.set_option(ldap.OPT_REFERRALS, 0)
    connection.set_option(ldap.OPT_NETWORK_TIMEOUT, config.timeout_seconds)
    connection.set_option(ldap.OPT_TIMEOUT, config.timeout_seconds)
    # Keepalive probes end a blocking read if the server's machine vanishes.
    connection.set_option(ldap.OPT_X_KEEPALIVE_IDLE, math.ceil(config.timeout_seconds))
    connection.set_option(ldap.OPT_X_KEEPALIVE_INTERVAL, math.ceil(config.timeout_seconds))
    connection.set_option(ldap.OPT_X_KEEPALIVE_PROBES, _KEEPALIVE_PROBES)
    start_tls = config.tls_required and url.startswith("ldap://")
    if start_tls or url.startswith("ldaps://"):
        # Without this, libldap spins in a TLS handshake for as long as the server is silent.
        connection.set_option(ldap.OPT_CONNECT_ASYNC, ldap.OPT_ON)
        connection.set_option(ldap.OPT_X_TLS_REQUIRE_CERT, ldap.OPT_X_TLS_DEMAND)
        connection.set_option(ldap.OPT_X_TLS_CACERTFILE, _ca_file())
        connection.set_option(ldap.OPT_X_TLS_NEWCTX, 0)
    if start_tls:
        connection.start_tls_s()


def _ca_file() -> str:
    """Return the trusted authorities: those of libldap's own settings, which TLS_DIRECTORY extends, or the system's."""
    configured = os.environ.get("LDAPTLS_CACERT") or ldap.get_option(ldap.OPT_X_TLS_CACERTFILE)
    return configured or system_bundle()


def _close(connection: Any) -> None:
    with contextlib.suppress(ldap.LDAPError):
        connection.unbind_s()


def _describe(error: Exception) -> str:
    details = error.args[0] if error.args and isinstance(error.args[0], dict) else {"desc": str(error)}
    parts = (details.get("desc") or type(error).__name__, details.get("info"), *getattr(error, "__notes__", ()))
    return ", ".join(str(part) for part in parts if part)
