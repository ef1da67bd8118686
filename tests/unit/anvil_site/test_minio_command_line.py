"""Tests the options that `anvil server` derives from MinIO's command line, and how commands find such a node."""

from __future__ import annotations

import os
import re
import shlex
from io import StringIO
from pathlib import Path

import pytest
import trustme
from django.core.management import CommandError, call_command

from anvil_site.configuration.ignored_options import ignored_option_warnings, unenforced_protections
from anvil_site.configuration.minio_command_line import translate_command_line
from anvil_site.configuration.minio_variables import STRICT, VARIABLES
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import format_option_value, load_options
from anvil_site.configuration.options import OPTIONS
from anvil_site.container_image import IMAGE_LISTEN_ADDR, IMAGE_STORAGE_PATH
from anvil_site.management.commands.server import Command
from anvil_site.management.serve_command import ServeCommand
from anvil_site.node.start.minio_directories import find_bucket_directories
from anvil_site.server_registry import register_server, server_variables
from docs.generator.minio_variables import variables_section

ROOT = {"MINIO_ROOT_USER": "minioadmin", "MINIO_ROOT_PASSWORD": "hunter22"}
IMAGE = dict.fromkeys(("API_LISTEN_ADDR", IMAGE_LISTEN_ADDR), "0.0.0.0:50051")
COMPRESS = {"MINIO_COMPRESSION_ENABLE": "on", "MINIO_COMPRESSION_MIME_TYPES": "text/*"}
AUTO_ENCRYPT = COMPRESS | {"MINIO_KMS_AUTO_ENCRYPTION": "on", "MINIO_COMPRESSION_EXTENSIONS": "*"}
OLD_ROOT = {"MINIO_ACCESS_KEY": "old", "MINIO_SECRET_KEY": "old-secret"}


def translate(line: str, environ: dict[str, str]) -> dict[str, str]:
    flags = Command().create_parser("anvil", "server").parse_args(shlex.split(line))
    return translate_command_line(environ, vars(flags))[0]


@pytest.mark.parametrize(
    ("line", "environ", "option", "value"),
    [
        ("/data", {}, "api_listen", "0.0.0.0:9000"),
        ("/data", IMAGE, "api_listen", "0.0.0.0:9000"),
        ("/data", IMAGE | {"MINIO_ADDRESS": ":1"}, "api_listen", "0.0.0.0:1"),
        ("/data", IMAGE | {"API_LISTEN_ADDR": ":2"}, "api_listen", "0.0.0.0:2"),
        ("/data", {}, "root_user", "None"),
        ("/d{1...2} -address :1 /e", {"MINIO_VOLUMES": "/x"}, "storage_paths", "/d1,/d2,/e"),
        ("", {"MINIO_VOLUMES": "/a /b{1...2}", "STORAGE_PATH": "/data"}, "storage_paths", "/a,/b1,/b2"),
        ("/d", {"MINIO_OPTS": '--console-address ":9001"'}, "admin_listen", "0.0.0.0:9001"),
        ("/d --address=:1", {"MINIO_OPTS": "--address :2", "GRPC_BIND_ADDR": ":3"}, "api_listen", "0.0.0.0:1"),
        ("/d --console-address :9001", {"MINIO_BROWSER": "off"}, "admin_listen", "127.0.0.1:50052"),
        ("/d", {"MINIO_API_PORT_NUMBER": "9100"}, "api_listen", "0.0.0.0:9100"),
        ("/d", {"MINIO_REGION": "eu", "REGION": "us-east-1"}, "region", "us-east-1"),
        ("/d", {"MINIO_BROWSER_REDIRECT_URL": "https://a.test/ui"}, "admin_trusted_origins", "https://a.test/ui"),
        ("/d", {"MINIO_DEFAULT_BUCKETS": "one;two:public, one"}, "default_buckets", "one,two:public"),
        ("/d", OLD_ROOT, "root_password", "old-secret"),
        ("/d", ROOT | {"MINIO_ROOT_PASSWORD_FILE": "/nonexistent"}, "root_password", "hunter22"),
        ("/d", ROOT | {"MINIO_CONFIG_ENV_FILE": "config.env"}, "root_password", "hunter22"),
        ("/d", {"MINIO_REGION": "EU_West"}, "region", "us-east-1"),
        ("/d", OLD_ROOT | ROOT | {"ROOT_PASSWORD": "of-mysql"}, "root_password", "hunter22"),
        ("/d", {}, "cors_allow_origins", "*"),
        ("/d", {"MINIO_API_CORS_ALLOW_ORIGIN": "http://a, http://b"}, "cors_allow_origins", "http://a,http://b"),
        ("/d", {"CORS_ALLOW_ORIGINS": "none"}, "cors_allow_origins", "none"),
        ("/d", {"MINIO_CERT_PASSWD": "sesame"}, "tls_key_password", "sesame"),
        ("/d --console-address :9001", {"MINIO_BROWSER": "disabled"}, "admin_listen", "127.0.0.1:50052"),
        ("/d", {"MINIO_API_STALE_UPLOADS_EXPIRY": "1h30m"}, "abandoned_upload_seconds", "5400"),
        ("/d", {"MINIO_IDLE_TIMEOUT": "1500ms"}, "idle_timeout_seconds", "1.5"),
        ("/d", {"MINIO_API_REQUESTS_MAX": "64"}, "max_requests", "64"),
        ("/d", {"MINIO_HEAL_BITROTSCAN": "1m"}, "scrub_interval_seconds", "2592000"),
        ("/d", {"MINIO_KMS_AUTO_ENCRYPTION": "off"}, "encrypt_at_rest", "true"),
        ("/d{1...4}", {"MINIO_STORAGE_CLASS_STANDARD": "EC:2"}, "storage_class_profiles", ""),
        ("/d", COMPRESS, "compress_objects", ".txt,.log,.csv,.json,.tar,.xml,.bin,text/*"),
        ("/d", COMPRESS | {"MINIO_COMPRESS_EXTENSIONS": ".PDF,doc"}, "compress_objects", ".pdf,*doc,text/*"),
        ("/d", {"MINIO_COMPRESSION_ENABLE": "off", "MINIO_COMPRESS": "on"}, "compress_objects", ""),
        ("/d", AUTO_ENCRYPT, "compress_objects", ""),
        ("/d", AUTO_ENCRYPT | {"MINIO_COMPRESSION_ALLOW_ENCRYPTION": "on"}, "compress_objects", "*,text/*"),
        ("/d", {"MINIO_COMPRESSION_ALLOW_ENCRYPTION": "on"}, "compress_sse_s3", "true"),
        ("/d --quiet", {}, "log_level", "warning"),
    ],
)
def test_translation(line: str, environ: dict[str, str], option: str, value: str) -> None:
    assert format_option_value(getattr(load_options(translate(line, environ)), option)) == value


@pytest.mark.parametrize(
    ("line", "environ", "message"),
    [
        ("", {}, "DIR is missing"),
        ("http://node{1...4}.test/data", {}, "anvil cluster init"),
        ("/d --sftp=address=:22", {}, "no SFTP server"),
        ("/d --address 9000", {}, "--address: '9000' is not HOST:PORT"),
        ("/d", {"MINIO_OPTS": "--nonsense"}, "MINIO_OPTS: unrecognized"),
        ("/d", OLD_ROOT | {"MINIO_ROOT_USER": "abc"}, "MINIO_ROOT_PASSWORD is missing"),
        ("/d", ROOT | {"MINIO_ROOT_PASSWORD": "hunter2"}, "MINIO_ROOT_PASSWORD: .* 7 characters"),
        ("/d", {"MINIO_ROOT_PASSWORD_FILE": "/nonexistent"}, "_FILE: cannot read /nonexistent"),
        ("/d", {"MINIO_DEFAULT_BUCKETS": "abc:open"}, "unknown policy 'open'"),
        ("/d", {"MINIO_DEFAULT_BUCKETS": "minio"}, "reserved"),
    ],
)
def test_errors_name_what_the_user_wrote(line: str, environ: dict[str, str], message: str) -> None:
    with pytest.raises(InvalidOptions, match=message) as raised:
        translate(line, environ)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("variable", ["ENV_FILE", "MINIO_CONFIG_ENV_FILE"])
def test_files_are_read_and_only_ignored_variables_are_reported(variable: str, tmp_path: Path) -> None:
    (tmp_path / "password").write_text("from a file\n")
    (tmp_path / "env").write_text(
        f'export MINIO_ROOT_USER="ann"\nMINIO_ROOT_PASSWORD_FILE={tmp_path}/password\nMINIO_API_GZIP_OBJECTS=on\n'
    )
    environ = translate("/d", {variable: str(tmp_path / "env"), "MINIO_PORT_9000_TCP_PROTO": "tcp"})
    options = load_options(environ)
    assert (options.root_user, options.root_password) == ("ann", "from a file")
    [warning] = ignored_option_warnings(environ, options, embedded=True)
    assert warning.startswith("MINIO_API_GZIP_OBJECTS is ignored")


@pytest.mark.parametrize(
    ("line", "password"),
    [
        (b'MINIO_ROOT_PASSWORD="open sesame" ', "open sesame"),
        (b"  export\tMINIO_ROOT_PASSWORD='open sesame'\t\r", "open sesame"),
        (b"MINIO_ROOT_PASSWORD=open #sesame", "open #sesame"),
        (rb'MINIO_ROOT_PASSWORD="open\nse\"same$X"', r"open\nse\"same$X"),
        (b"MINIO_ROOT_PASSWORD=\"open=sesame',\nother=1", "\"open=sesame',"),
        (b"MINIO_ROOT_PASSWORD=open sesame\nMINIO_ROOT_PASSWORD = not this", "open sesame"),
        (b"# caf\xe9 caf\xc3\xa9\nMINIO_ROOT_PASSWORD=open s\xc3\xa9same", "open s\xe9same"),
    ],
)
def test_minios_file_is_read_as_minio_reads_it(line: bytes, password: str, tmp_path: Path) -> None:
    (tmp_path / "env").write_bytes(b"MINIO_ROOT_USER=ann\n" + line)
    assert load_options(translate("/d", {"MINIO_CONFIG_ENV_FILE": str(tmp_path / "env")})).root_password == password


def test_storage_classes_become_profiles() -> None:
    environ = translate("/d{1...8}", {"MINIO_STORAGE_CLASS_STANDARD": "EC:4", "MINIO_STORAGE_CLASS_RRS": "EC:1"})
    profiles = {name: str(profile) for name, profile in load_options(environ).storage_class_profiles}
    assert profiles == {"STANDARD": "4+4", "REDUCED_REDUNDANCY": "7+1"}


def test_the_drives_of_one_node_do_not_determine_a_clusters_profile() -> None:
    given = {"MINIO_VOLUMES": "/d{1...8}", "MINIO_STORAGE_CLASS_STANDARD": "EC:4"}
    environ, [warning] = translate_command_line(given, {}, lambda _: {"CLUSTER_SECRET": "s" * 16})
    assert not load_options(environ).storage_class_profiles
    assert "does not apply to a cluster" in warning


@pytest.mark.parametrize("value", ["on", "off", "0", "-1", "1ns", "99999999h", "EC:0", "EC:99", ",", "a\nb"])
def test_variables_that_were_ignored_never_stop_a_start(value: str) -> None:
    environ = {name: value for row in VARIABLES for name in row.names if name not in STRICT}
    options = load_options(translate("/d{1...4}", environ))
    assert (options.encrypt_at_rest, options.storage_class_profiles) == (True, ())
    assert "*" not in options.cors_allow_origins


@pytest.mark.parametrize(
    ("lines", "advice"),
    [
        ("MINIO_API_ROOT_ACCESS=off # hardened", "a comment needs a line of its own"),
        ("MINIO_API_CORS_ALLOW_ORIGIN=https://a.test # ours", "The line is ignored"),
        ("MINIO_KMS_AUTO_ENCRYPTION=on\nENCRYPT_AT_REST=false", "ENCRYPT_AT_REST is set"),
        ("MINIO_STORAGE_CLASS_STANDARD=EC:2", "STORAGE_CLASS_PROFILES"),
        ("MINIO_OF_A_LATER_RELEASE=on\nMINIO_PROMETHEUS_AUTH_TYPE=public", "anvil config"),
    ],
)
def test_no_log_level_hides_an_ignored_protection(
    lines: str, advice: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "env").write_text(lines)
    monkeypatch.setattr(os, "environ", {"ANVIL_ENV_FILE": str(tmp_path / "env"), "TMPDIR": str(tmp_path)})
    monkeypatch.setattr(ServeCommand, "handle", lambda *_, **__: None)
    errors = StringIO()
    call_command("server", str(tmp_path / "data"), "--log-level=error", stderr=errors)
    [warning] = errors.getvalue().splitlines()
    assert warning.startswith(f"anvil: warning: {lines.partition('=')[0]}")
    assert advice in warning
    assert os.environ["CORS_ALLOW_ORIGINS"] == ("none" if "CORS" in lines else "*")


@pytest.mark.parametrize(
    ("lines", "advice"),
    [
        ("MINIO_WORM=on", "Use Object Lock"),
        ("MINIO_KMS_SECRET_KEY=key:hunter2", "32 bytes in Base64"),
        ("MINIO_KMS_SECRET_KEY_FILE=/missing", "/missing"),
        ("MINIO_KMS_KES_ENDPOINT=https://kes.test", "MINIO_KMS_SECRET_KEY"),
        ("MINIO_POLICY_PLUGIN_URL=https://opa.test/hunter2", "bucket policies"),
        ("MINIO_IDENTITY_PLUGIN_URL=https://id.test", "AssumeRoleWithWebIdentity"),
        ("MINIO_AUDIT_WEBHOOK_ENABLE_SIEM=on\nMINIO_AUDIT_WEBHOOK_ENABLE=off", "ACCESS_LOG"),
    ],
)
def test_a_first_start_refuses_an_unenforced_protection(
    lines: str, advice: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "env").write_text(lines)
    monkeypatch.setattr(os, "environ", {"ANVIL_ENV_FILE": str(tmp_path / "env"), "TMPDIR": str(tmp_path)})
    monkeypatch.setattr(ServeCommand, "handle", lambda *_, **__: None)
    with pytest.raises(CommandError, match=lines.partition("=")[0]) as refusal:
        call_command("server", str(tmp_path / "data"))
    assert advice in str(refusal.value)
    assert "hunter2" not in str(refusal.value)
    assert not (tmp_path / "data").exists()


def test_a_disabled_protection_is_not_refused() -> None:
    target = {"MINIO_AUDIT_WEBHOOK_ENABLE_SIEM": "off", "MINIO_AUDIT_WEBHOOK_ENDPOINT_SIEM": "https://siem.test"}
    assert unenforced_protections(target | {"MINIO_WORM": "off", "MINIO_POLICY_PLUGIN_COMMENT": "later"}) == []


def test_the_advice_names_existing_options() -> None:
    named = set(re.findall(r"`(?!MINIO_)([A-Z][A-Z0-9_]+)[`=]", variables_section()))
    assert "MAX_REQUESTS" in named
    assert named <= {prefix + option.variable for option in OPTIONS for prefix in ("", "ANVIL_")}


def test_serve_only_warns_about_leftover_variables() -> None:
    environ = ROOT | {"MINIO_REGION": "eu", "MINIO_DEFAULT_BUCKETS": "abc:public"}
    assert load_options(environ) == load_options({})
    warnings = ignored_option_warnings(environ, load_options(environ), embedded=True)
    assert [line.split()[0] for line in warnings if "only `anvil server`" in line] == sorted(environ)


def test_tls_depends_on_the_content_of_the_certificate_directory(tmp_path: Path) -> None:
    certs, environ = tmp_path / ".minio/certs", {"HOME": str(tmp_path)}
    (certs / "CAs").mkdir(parents=True)
    assert load_options(translate(f"/d -S {certs}", {})).tls_directory is None
    (certs / "CAs/README").write_text("Authorities go here.")
    assert load_options(translate("/d", environ)).tls_directory is None
    trustme.CA().cert_pem.write_to_path(certs / "CAs/ca.crt")
    options = load_options(translate("/d", environ))
    assert (options.tls_directory, options.refuses_plain_http) == (certs, False)
    assert "README contains no certificate" in ignored_option_warnings({}, options, embedded=True)[0]
    (certs / "public.crt").touch()
    assert load_options(translate("/d", environ)).refuses_plain_http


def test_only_empty_directories_of_the_user_become_buckets(tmp_path: Path) -> None:
    for name in ("logs", "media", "lost+found", "full/file"):
        (tmp_path / name).mkdir(parents=True)
    names, [warning] = find_bucket_directories([tmp_path])
    assert names == ["logs", "media"]
    assert "full is not empty" in warning
    (tmp_path / "store.json").touch()
    assert find_bucket_directories([tmp_path])[0] == ["media"]


def test_commands_use_only_an_unambiguous_running_server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    environ, first = {"TMPDIR": str(tmp_path)}, {"STORAGE_PATH": "/a1,/a2", "REGION": "eu"}
    with os.fdopen(register_server(environ, first), "wb"):
        assert server_variables(environ) == first
        assert server_variables(environ | {"STORAGE_PATH": "/data", IMAGE_STORAGE_PATH: "/data"}) == first
        for variable in ("STORAGE_PATH", "ENV_FILE", "GLOBAL_DATABASE_URL"):
            assert server_variables(environ | {variable: "/other"}) == {}
        with os.fdopen(register_server(environ, {"STORAGE_PATH": "/b"}), "wb"):
            assert server_variables(environ) == {}
            assert server_variables(environ | {"STORAGE_PATH": "/a{1...2}"}) == first
        assert server_variables(environ) == first
        next(tmp_path.iterdir()).chmod(0o777)
        assert server_variables(environ) == {}
