"""A person whose account has ended returns only when a real OpenLDAP server shows that this has changed."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from django.test import Client

from control.models import AdminUser
from tests.support import console
from tests.support.programs.slapd import PASSWORD, running_slapd
from tests.support.tls import Authority

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


def test_a_hidden_attribute_restores_nobody(
    tmp_path: Path, set_options: Callable[..., None], monkeypatch: pytest.MonkeyPatch
) -> None:
    def signs_in() -> bool:
        return Client().post("/admin/login/", {"username": "bea", "password": PASSWORD}).status_code == 302

    def is_active_after_check() -> bool:
        console.check_providers()
        return AdminUser.objects.get(username="bea").is_active

    authority = Authority(tmp_path)
    monkeypatch.setenv("LDAPTLS_CACERT", str(authority.file))
    with running_slapd(tmp_path, authority.ca) as slapd:
        search_account = {"LDAP_BIND_DN": slapd.add_person("restricted"), "LDAP_BIND_PASSWORD": PASSWORD}
        set_options(**slapd.options | search_account, SIGN_IN_ROLES="staff=Member:acme")
        slapd.add_group("staff", bea := slapd.add_person("bea"))
        assert signs_in()
        for hiding, lifted in ((b"hidden", None), (b"searchable", b"99999")):
            slapd.set_attribute(bea, "shadowExpire", b"19000")
            assert not is_active_after_check()
            slapd.set_attribute(bea, "description", hiding)
            assert not is_active_after_check()
            assert not signs_in()
            slapd.set_attribute(bea, "description", None)
            slapd.set_attribute(bea, "shadowExpire", lifted)
            assert is_active_after_check()
            assert signs_in()
