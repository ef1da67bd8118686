"""Reads whether an administrator has ended an account, in the terms of each kind of LDAP server.

A lockout after wrong passwords does not count, because anyone can cause it. Neither does an expired password.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Final

_ACCOUNT_DISABLED: Final = 2
_SECONDS_FROM_1601_TO_1970: Final = 11_644_473_600
_ACTIVE_DIRECTORY_MARKS: Final = ("objectGUID", "sAMAccountName")
_ACTIVE_DIRECTORY_STATUS: Final = ("userAccountControl", "accountExpires")
"""Every user has both, so one that is missing is hidden from the search account."""


class UnreadableStatus(ValueError):
    """The entry does not show whether the account has ended."""


def _is_true(value: str, _now: float) -> bool:
    return bool(("false", "true").index(value.lower()))


def _has_passed(generalized_time: str, now: float) -> bool:
    moment = datetime.fromisoformat(f"{generalized_time[:8]}T{generalized_time[8:]}")
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp() <= now


_HAS_ENDED: Final[Mapping[str, Callable[[str, float], bool]]] = {
    # Active Directory and AD LDS. Times count 100 ns since 1601, and both 0 and the largest value mean never.
    "userAccountControl": lambda value, _: int(value) & _ACCOUNT_DISABLED != 0,
    "accountExpires": lambda value, now: 0 < int(value) <= (now + _SECONDS_FROM_1601_TO_1970) * 10**7,
    "msDS-UserAccountDisabled": _is_true,
    # POSIX accounts. The value counts days since 1970, and both -1 and 0 mean never.
    "shadowExpire": lambda value, now: 0 < int(value) <= now // 86_400,
    # OpenLDAP's password policy. A time in the year 0 marks a lock that only an administrator can lift.
    "pwdAccountLockedTime": lambda value, _: value.startswith("00000101"),
    "pwdEndTime": _has_passed,
    # 389 Directory Server and FreeIPA
    "nsAccountLock": _is_true,
    "krbPrincipalExpiration": _has_passed,
    # OpenDJ and its descendants
    "ds-pwp-account-disabled": _is_true,
    "ds-pwp-account-expiration-time": _has_passed,
    # eDirectory
    "loginDisabled": _is_true,
    "loginExpirationTime": _has_passed,
    # authentik
    "ak-active": lambda value, now: not _is_true(value, now),
}
ATTRIBUTES: Final = (*_HAS_ENDED, *_ACTIVE_DIRECTORY_MARKS)


def ending_attributes(read: Callable[[str], str], now: float) -> list[str]:
    """Return the attributes by which the account is disabled or has expired. `read` returns a value, or "".

    Raises `UnreadableStatus` if there are none, but one of them is hidden or malformed.
    """
    doubt, found = "", []
    for name, is_end in _HAS_ENDED.items():
        try:
            if (value := read(name)) and is_end(value, now):
                found.append(name)
        except ValueError:
            doubt = f"its {name} has the unknown value {value[:64]!r}. Correct the entry"
    if all(map(read, _ACTIVE_DIRECTORY_MARKS)) and (hidden := [n for n in _ACTIVE_DIRECTORY_STATUS if not read(n)]):
        doubt = (
            f"it shows no {' or '.join(hidden)}. Give LDAP_BIND_DN the right to read account restrictions, and "
            "use the port of a domain controller, not that of the global catalog"
        )
    if doubt and not found:
        raise UnreadableStatus(doubt)
    return found
