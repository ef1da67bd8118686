"""Keys from a volume have the rights that MinIO gave them, and settings that are not imported are reported."""

from __future__ import annotations

import json
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import jwt
import msgpack
import pytest

from anvil.s3.request_signing import Credential
from anvil_cli.minio_import.entities import ENABLED, SourceEntity
from anvil_cli.minio_import.source import VolumeIdentities
from dataplane.crypto.sealed_body import seal_body
from tests.support.minio_style_server import Server
from tests.support.node_process import PRESENT
from tests.support.programs.minio_access import admin_session, document, rule
from tests.support.programs.minio_drives import edit_system_file
from tests.support.programs.minio_volumes import ONLY_MINIO, ROOT_KEY, Volume
from tests.support.s3_node import App

POLICIES = {"null-policy": None, "empty-policy": {}, "no-statements": document(), "empty-list": {"Statement": []}}
KEYS = ("ada", "bob", "root-app", "old-token", *POLICIES)
FORMER_PASSWORD = "the former root password".ljust(64, ".")
CORS_RULE = b"<CORSRule><AllowedOrigin>https://a.example</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>"


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Volume:
    volume = Volume(tmp_path_factory.mktemp("original"), has_kms=False)
    with volume.minio() as minio, admin_session(minio) as admin:
        minio.raw("PUT", "/data")
        minio.raw("PUT", "/data/a", body=b"a")
        for name in ("ada", "bob", "revoked"):
            admin.user(name, "readwrite")
        admin.policy("no-reads", rule("Deny", "GetObject"))
        admin.group("blocked", "bob", policies="no-reads")
        admin.group("readers", "bob", policies="readonly")
        admin.account("root-app")
        admin.account("old-token", "ada")
        for name, policy in POLICIES.items():
            admin.account(name, "ada", policy=policy)
    edit_system_file(volume.paths[0], "config/iam/service-accounts/old-token/identity.json", sign_with_former_password)
    return volume


@pytest.fixture
def volume(original: Volume, tmp_path_factory: pytest.TempPathFactory) -> Volume:
    return replace(original, directory=shutil.copytree(original.directory, tmp_path_factory.mktemp("v") / "m"))


def sign_with_former_password(text: bytes) -> bytes:
    record = json.loads(text)
    claims = jwt.decode(record["credentials"]["sessionToken"], options={"verify_signature": False})
    record["credentials"]["sessionToken"] = jwt.encode(claims, jwt.Key.from_secret(FORMER_PASSWORD, "HS512"))
    return json.dumps(record).encode()


def add_fields(drive: Path, key: str, **fields: Any) -> None:
    edit_system_file(drive, key, lambda text: json.dumps(json.loads(text) | fields).encode())


def entities_of(volume: Volume, **variables: str) -> dict[str, SourceEntity]:
    found = VolumeIdentities(volume.open(**variables)).read(Credential(*ROOT_KEY.values()))
    return {each.name: entity for each, entity in found.entities.items()}


def readers(root: App, *names: str) -> set[str]:
    with admin_session(root) as admin:
        return {name for name in names if admin.key(name).raw("GET", "/data/a").status == 200}


@pytest.mark.long
def test_keys_keep_their_rights_and_unknown_settings_are_reported(volume: Volume) -> None:
    [drive] = volume.paths
    with volume.minio() as minio, admin_session(minio) as admin:
        admin.request("PUT", "set-config-kv", body=seal_body(minio.secret_key, b"api root_access=off"))
        expected = readers(minio, *KEYS)
    assert expected == {"ada", "null-policy", "empty-policy"}
    added = {"CorsConfigXML": b"<CORSConfiguration>%b</CORSConfiguration>" % CORS_RULE, "FirewallXML": b"<a/>"}
    edit_system_file(
        drive, "buckets/data/.metadata.bin", lambda data: data[:4] + msgpack.packb(msgpack.unpackb(data[4:]) | added)
    )
    add_fields(drive, "config/iam/users/revoked/identity.json", deleted=True)
    add_fields(drive, "config/config.json", firewall={"_": [{"key": "token", "value": "hidden-value"}]})
    iam = drive / ".minio.sys" / "config" / "iam"
    shutil.copytree(iam / "format.json", iam / "revocations.json")
    (drive / ".minio.sys" / "fork.db").touch()

    server = Server(volume.directory.parent)
    anvil = App(server.url, "us-east-1", *ROOT_KEY.values())
    with server.running(**ONLY_MINIO | ROOT_KEY):
        report = server.output(*PRESENT.command("import", "minio", str(drive)), status=1, **ROOT_KEY)
        assert readers(anvil, *KEYS, "revoked") == expected
        assert anvil.s3().get_bucket_cors(Bucket="data")["CORSRules"][0]["AllowedOrigins"] == ["https://a.example"]
    for finding in (
        "setting api root_access: MinIO locks out the root user",
        "setting firewall: this setting is unknown",
        "data?FirewallXML: it is an unknown field",
        "unknown file config/iam/revocations.json",
        "unknown file fork.db",
        "user revoked: its record has the unknown field 'deleted'",
        "service account old-token: it is disabled, because MinIO rejects it",
        "6 left out",
    ):
        assert finding in report
    assert "hidden-value" not in report


def test_a_token_may_be_signed_with_the_root_password(volume: Volume) -> None:
    assert entities_of(volume, MINIO_ROOT_PASSWORD=FORMER_PASSWORD)["old-token"].fields[ENABLED]
    assert "cannot be verified" in entities_of(volume, MINIO_ROOT_PASSWORD="")["old-token"].refusal


def test_other_sites_get_no_key(volume: Volume) -> None:
    accounts = volume.paths[0] / ".minio.sys" / "config" / "iam" / "service-accounts"
    shutil.copytree(accounts / "root-app", accounts / "site-replicator-0")
    assert entities_of(volume).keys() & {"root-app", "site-replicator-0"} == {"root-app"}


@pytest.mark.parametrize(
    ("key", "refused"),
    [
        ("users/bob/identity.json", {"bob"}),
        ("policydb/users/bob.json", {"bob"}),
        ("service-accounts/root-app/identity.json", {"root-app"}),
        ("policies/no-reads/policy.json", {"no-reads"}),
        ("policydb/groups/blocked.json", {"blocked"}),
        ("groups/readers/members.json", {"readers"}),
        ("groups/blocked/members.json", {"blocked", "ada", "bob", "revoked"}),
    ],
)
def test_a_damaged_record_affects_only_those_whom_it_may_restrict(volume: Volume, key: str, refused: set[str]) -> None:
    names = entities_of(volume).keys()
    (volume.paths[0] / ".minio.sys" / "config" / "iam" / key / "xl.meta").write_bytes(b"damaged")
    found = entities_of(volume)
    assert (found.keys(), {name for name in found if found[name].refusal}) == (names, refused)


def test_a_malformed_policy_spares_the_others(volume: Volume) -> None:
    add_fields(volume.paths[0], "config/iam/policies/no-reads/policy.json", Policy={"Statement": [7]})
    assert [name for name, entity in entities_of(volume).items() if entity.refusal] == ["no-reads"]


@pytest.mark.parametrize(
    ("variables", "providers"),
    [
        ({}, []),
        ({"LDAP_SERVER_ADDR": "ldap.example:636"}, ["ldap"]),
        ({"LDAP_SERVER_ADDR": "ldap.example:636", "LDAP_ENABLE": "off"}, []),
        ({"OPENID_CONFIG_URL_staff": "https://id.example"}, ["openid"]),
        ({"OPENID_CONFIG_URL_staff": "https://id.example", "OPENID_ENABLE_staff": "off"}, []),
    ],
)
def test_providers_are_found_in_variables(original: Volume, variables: dict[str, str], providers: list[str]) -> None:
    source = VolumeIdentities(original.open(**{f"MINIO_IDENTITY_{name}": value for name, value in variables.items()}))
    assert list(filter(source.has_provider, ("ldap", "openid"))) == providers


def test_variables_override_stored_settings(volume: Volume) -> None:
    def omitted(**variables: str) -> dict[str, bool]:
        return {each.name: each.may_protect for each in volume.open(**variables).server_settings.omitted()}

    assert omitted() == {}
    with volume.minio() as minio, admin_session(minio) as admin:
        for line in (b"api cors_allow_origin=https://a.example", b"compression enable=on"):
            admin.request("PUT", "set-config-kv", body=seal_body(minio.secret_key, line))
    assert omitted() == {"api cors_allow_origin": True, "compression": False}
    assert omitted(MINIO_API_CORS_ALLOW_ORIGIN="https://a.example", MINIO_COMPRESSION_ENABLE="on") == {}
    assert entities_of(volume)["root-app"].fields[ENABLED]
    assert not entities_of(volume, MINIO_API_ROOT_ACCESS="off")["root-app"].fields[ENABLED]


@pytest.mark.long
def test_a_node_on_the_volume_locks_out_root_as_minio_did(tmp_path_factory: pytest.TempPathFactory) -> None:
    volume = Volume(tmp_path_factory.mktemp("s"), has_kms=False)
    with volume.minio() as minio, admin_session(minio) as admin:
        minio.s3().create_bucket(Bucket="data")
        minio.s3().put_object(Bucket="data", Key="a", Body=b"a")
        admin.user("ada", "readwrite")
        admin.request("PUT", "set-config-kv", body=seal_body(minio.secret_key, b"api root_access=off"))
    server = Server(volume.directory, "data")
    root = App(server.url, "us-east-1", *ROOT_KEY.values())
    for value, status in (("", 403), ("", 403), ("on", 200)):
        with server.running(**ONLY_MINIO | ROOT_KEY, IMPORT_MINIO="true", MINIO_API_ROOT_ACCESS=value):
            assert (root.raw("GET", "/data/a").status, readers(root, "ada")) == (status, {"ada"})
        if not value:  # The next start imports again, for which it needs the root key.
            (volume.paths[0] / ".minio.sys" / "tmp").touch()
