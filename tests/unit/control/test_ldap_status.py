"""The ways in which LDAP servers mark an account as ended."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from control.sign_in.ldap_status import UnreadableStatus, ending_attributes

NOW = datetime(2024, 6, 1, 12, tzinfo=UTC).timestamp()


def ended(**entry: str) -> bool:
    return bool(ending_attributes(lambda name: entry.get(name, ""), NOW))


@pytest.mark.parametrize(
    ("attribute", "ends", "continues"),
    [
        ("userAccountControl", ["514", "66050"], ["512", "528", "8389120"]),
        ("accountExpires", ["1", "133617167990000000"], ["0", "133617168010000000", "9223372036854775807"]),
        ("shadowExpire", ["1", "19875"], ["-1", "0", "19876"]),
        ("pwdAccountLockedTime", ["000001010000Z", "00000101000000Z"], ["20240601115900Z"]),
        ("pwdEndTime", ["20240601115959Z", "202406011330+0200", "2024060111Z"], ["20240601120000.5Z"]),
        ("krbPrincipalExpiration", ["19700101000000Z"], ["99991231235959Z"]),
        ("nsAccountLock", ["true", "TRUE"], ["false"]),
        ("msDS-UserAccountDisabled", ["TRUE"], ["FALSE"]),
        ("ds-pwp-account-disabled", ["true"], ["false"]),
        ("ak-active", ["FALSE"], ["TRUE"]),
    ],
)
def test_values_that_end_an_account(attribute: str, ends: list[str], continues: list[str]) -> None:
    assert [value for value in ends + continues if ended(**{attribute: value})] == ends


@pytest.mark.parametrize("attribute", ["accountExpires", "shadowExpire", "nsAccountLock", "pwdEndTime"])
def test_an_unknown_value_proves_nothing(attribute: str) -> None:
    with pytest.raises(UnreadableStatus, match=f"{attribute} has the unknown value 'soon'"):
        ended(**{attribute: "soon"})
    assert ended(**{attribute: "soon"}, loginDisabled="TRUE")


def test_active_directory_must_show_the_expiry() -> None:
    user = {"objectGUID": "id", "sAMAccountName": "bea", "userAccountControl": "512"}
    assert not ended(**user, accountExpires="0")
    with pytest.raises(UnreadableStatus, match="no accountExpires"):
        ended(**user)
