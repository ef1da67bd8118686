"""Credentials, regions, proxies, CA bundles and retries follow the user's AWS configuration."""

from __future__ import annotations

import base64
import json
import os
import select
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from botocore.credentials import Credentials, InstanceMetadataProvider

from anvil.s3 import connection
from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.endpoints import Endpoint, endpoint_from_environment
from anvil.s3.errors import UsageError
from anvil.s3.request_signing import Credential
from anvil.s3.routes import BucketRouter
from tests.support.doubles.aws_s3 import DOMAIN, SECRET, AwsS3, Request, Response, aws_s3, error, listening
from tests.support.node_process import ROOT
from tests.support.programs.certificates import make_certificate
from tests.support.programs.user_commands import Anvil, anvil, aws, write_files

__all__ = ["anvil", "aws"]

NO_KEYS = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}
PASSWORD = "Basic " + base64.b64encode(b"user:p@ss").decode()


def configure(anvil: Anvil, text: str) -> None:
    write_files(anvil.home, {".aws/config": text})


@pytest.fixture
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Records the pauses between attempts instead of waiting."""
    found: list[float] = []
    monkeypatch.setattr(connection.time, "sleep", found.append)
    return found


@pytest.fixture
def tls(tmp_path: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*make_certificate(tmp_path, DOMAIN))
    return context


@pytest.fixture
def secure_aws(anvil: Anvil, tls: ssl.SSLContext) -> Iterator[AwsS3]:
    with aws_s3(tls=tls) as s3:
        s3.fill("b", {"f": "text"})
        anvil.set(**s3.store.environment())
        yield s3


@pytest.mark.parametrize(("config", "module"), [("", "botocore"), ("[default]\nregion = eu-1\n", "botocore.session")])
def test_a_command_with_keys_in_the_environment_starts_fast(anvil: Anvil, aws: AwsS3, config: str, module: str) -> None:
    if config:
        configure(anvil, config)
    command = [sys.executable, "-X", "importtime", str(ROOT / "manage.py"), "ls", "s3://b"]
    imports = subprocess.run(command, capture_output=True, text=True, check=True).stderr
    assert "anvil.s3.client" in imports
    assert module not in imports


def test_a_bucket_in_another_region_is_found_once(anvil: Anvil, aws: AwsS3) -> None:
    aws.fill("b", {"f": "text"})
    aws.fill("far", {"g": "far text"})
    aws.regions["far"] = "eu-west-1"
    assert anvil.succeeds("cat", "s3://far/g", "s3://b/f", "s3://far/g") == "far texttextfar text"
    assert [request.region for request in aws.requests if request.bucket == "far"].count("us-east-1") == 2
    assert "%2Feu-west-1%2F" in anvil.succeeds("share", "s3://far/g")


def test_a_copy_that_fails_after_200_is_repeated(anvil: Anvil, aws: AwsS3, pauses: list[float]) -> None:
    aws.fill("b", {"f": "text"})
    aws.before = lambda request: error(200, "InternalError") if request.method == "PUT" and not pauses else None
    anvil.succeeds("cp", "s3://b/f", "s3://b/g")
    assert aws.contents("b")["g"] == "text"


@pytest.mark.parametrize(("variable", "line", "attempts"), [(None, "", 5), ("8", "", 8), (None, "max_attempts=1", 1)])
def test_the_number_of_attempts(
    anvil: Anvil, aws: AwsS3, pauses: list[float], *, variable: str | None, line: str, attempts: int
) -> None:
    configure(anvil, f"[default]\n{line}\n")
    anvil.set(AWS_MAX_ATTEMPTS=variable)
    aws.before = lambda request: error(503, "SlowDown")
    assert (anvil("ls", "s3://b").status, len(aws.requests), len(pauses)) == (1, attempts, attempts - 1)


def test_a_private_authority(anvil: Anvil, secure_aws: AwsS3) -> None:
    assert "AWS_CA_BUNDLE" in anvil("cat", "s3://b/f").errors
    configure(anvil, "[default]\nca_bundle = anvil.crt\n")
    assert anvil.succeeds("cat", "s3://b/f") == "text"
    anvil.alias("other", secure_aws.store)
    anvil.set(AWS_CA_BUNDLE="missing.crt")
    assert "missing.crt cannot be read" in anvil("cat", "other:b/f").errors
    anvil.set(AWS_CA_BUNDLE="anvil.crt")
    assert anvil.succeeds("cat", "other:b/f") == "text"


def test_virtual_hosts_through_a_proxy_with_a_password(anvil: Anvil, aws: AwsS3) -> None:
    aws.fill("one", {"a b": "1"})
    aws.fill("two", {"c": "2"})
    configure(anvil, "[default]\ns3 =\n  addressing_style = virtual\n")
    anvil.set(AWS_ENDPOINT_URL=f"http://{DOMAIN}", http_proxy=aws.url.replace("//", "//user:p%40ss@"))
    assert anvil.succeeds("cat", "s3://one/a b", "s3://two/c") == "12"
    assert "a b" in anvil.succeeds("ls", "s3://one")
    seen = {(request.headers["host"], request.headers["proxy-authorization"]) for request in aws.requests}
    assert seen == {(f"one.{DOMAIN}", PASSWORD), (f"two.{DOMAIN}", PASSWORD)}


@pytest.mark.parametrize("is_secure", [False, True])
def test_tls_through_a_proxy_with_a_password(
    anvil: Anvil, secure_aws: AwsS3, tls: ssl.SSLContext, is_secure: bool
) -> None:
    passwords = []

    class Tunnel(BaseHTTPRequestHandler):
        def do_CONNECT(self) -> None:
            passwords.append(self.headers["proxy-authorization"])
            with socket.create_connection(("127.0.0.1", urlsplit(secure_aws.url).port)) as store, suppress(OSError):
                self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                other = {store: self.connection, self.connection: store}
                while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                    other[ready].sendall(data)

    with listening(Tunnel, tls if is_secure else None) as proxy:
        anvil.set(AWS_ENDPOINT_URL=f"https://{DOMAIN}")
        anvil.set(AWS_CA_BUNDLE="anvil.crt", https_proxy=proxy.replace("//", "//user:p%40ss@"))
        assert anvil.succeeds("cat", "s3://b/f") == "text"
    assert passwords == [PASSWORD]
    assert not any("proxy-authorization" in request.headers for request in secure_aws.requests)


def test_credentials_of_a_process_are_renewed_before_they_expire(anvil: Anvil, aws: AwsS3) -> None:
    def issue(key: str, minutes: int) -> None:
        expires = (datetime.now(UTC) + timedelta(minutes=minutes)).isoformat()
        issued = {"Version": 1, "AccessKeyId": key, "SecretAccessKey": SECRET, "Expiration": expires}
        Path("issued").write_text(json.dumps(issued))

    issue("first", 5)
    configure(anvil, "[profile work]\ncredential_process = cat issued\n")
    aws.fill("b", {"f": "text"})
    aws.before = lambda request: issue("second", 60)
    anvil.succeeds("cat", "--profile", "work", "s3://b/f")
    assert [request.access_key for request in aws.requests] == ["first", "second"]


def test_a_role_is_assumed_once_for_several_commands(anvil: Anvil, aws: AwsS3) -> None:
    def sts(request: Request) -> Response | None:
        keys = (
            f"<AccessKeyId>role</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey><SessionToken>t</SessionToken>"
        )
        result = f"<Credentials>{keys}<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials>"
        body = f"<AssumeRoleResponse><AssumeRoleResult>{result}</AssumeRoleResult></AssumeRoleResponse>"
        return None if request.bucket else Response(body=body.encode())

    role = "role_arn = arn:aws:iam::123456789012:role/reader\nsource_profile = default"
    configure(anvil, f"[default]\naws_access_key_id = own\naws_secret_access_key = s\n[profile work]\n{role}\n")
    aws.before = sts
    for _ in range(2):
        anvil.succeeds("ls", "--profile", "work", "s3://b")
    assert [request.access_key for request in aws.requests] == ["own", "role", "role"]


def test_an_instance_role_is_used_only_by_commands_for_users_at_aws(
    anvil: Anvil, aws: AwsS3, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The provider is replaced, so that no metadata service is asked."""
    monkeypatch.setattr(InstanceMetadataProvider, "load", lambda self: Credentials("instance", "s"))
    configure(anvil, "[default]\nregion = us-east-1\n")
    anvil.set(**NO_KEYS)
    anvil.succeeds("ls", "s3://b")
    assert aws.requests[-1].access_key == ""
    anvil.set(AWS_ENDPOINT_URL="https://s3.amazonaws.com")
    assert endpoint_from_environment(os.environ).credential is None
    assert endpoint_from_environment(os.environ, instance_role=True).credential == Credential("instance", "s")


def test_an_explicit_endpoint_ignores_ambient_credentials_and_profiles(
    anvil: Anvil, aws: AwsS3, pauses: list[float]
) -> None:
    """Scheduled backups make their endpoints like this. The retry loads botocore."""
    configure(anvil, "this file is damaged")
    anvil.set(AWS_PROFILE="missing")
    aws.before = lambda request: None if pauses else error(500, "InternalError")
    store = S3Client(connection.S3Connection(Endpoint(aws.url)))
    assert list(store.objects(ObjectPath("b"))) == []
    store.connection.close()
    assert [request.access_key for request in aws.requests] == ["", ""]


@pytest.mark.parametrize(
    ("lines", "bucket", "url"),
    [
        ("region = eu-west-1", "photos", "photos.s3.eu-west-1.amazonaws.com"),
        ("region = eu-west-1", "with.dots", "s3.eu-west-1.amazonaws.com/with.dots"),
        ("region = cn-north-1", "photos", "photos.s3.cn-north-1.amazonaws.com.cn"),
        ("region = us-west-2\nuse_fips_endpoint = true", "photos", "photos.s3-fips.us-west-2.amazonaws.com"),
        ("endpoint_url = https://s3-fips.us-west-2.amazonaws.com", "photos", "s3-fips.us-west-2.amazonaws.com/photos"),
        ("region = eu-west-1\ns3 =\n  addressing_style = path", "photos", "s3.eu-west-1.amazonaws.com/photos"),
    ],
)
def test_the_urls_of_aws(anvil: Anvil, lines: str, bucket: str, url: str) -> None:
    """These URLs are only computed."""
    configure(anvil, f"[profile work]\n{lines}\n")
    route = BucketRouter(endpoint_from_environment(os.environ, "work")).route(bucket)
    assert route.host + route.base == url


def test_nothing_goes_to_aws_unless_a_profile_is_chosen(anvil: Anvil) -> None:
    configure(anvil, "[default]\nservices = own\n[services own]\nsts =\n  endpoint_url = http://sts.test\n")
    with pytest.raises(UsageError, match="no endpoint"):
        endpoint_from_environment(os.environ)


def test_an_alias_of_aws_follows_a_bucket_to_its_region(anvil: Anvil) -> None:
    anvil.set(AWS_ENDPOINT_URL="http://another-store.test")
    router = BucketRouter(Endpoint("https://s3.amazonaws.com"))
    router.redirect("photos", "eu-west-1")
    assert router.route("photos").host == "photos.s3.eu-west-1.amazonaws.com"
    assert router.route("others").host == "s3.amazonaws.com"


@pytest.mark.parametrize("keys", [{}, NO_KEYS], ids=["signed", "anonymous"])
@pytest.mark.parametrize("page", [b"<html><body>Welcome</body></html>", b"<html><br></html>"])
def test_a_web_page_is_not_an_empty_list_of_buckets(
    anvil: Anvil, aws: AwsS3, page: bytes, keys: dict[str, None]
) -> None:
    aws.before = lambda request: Response(200, page, {"content-type": "text/html"})
    anvil.set(**keys)
    result = anvil("ls")
    assert (result.status, "check its URL" in result.errors) == (1, True), result.errors


@pytest.mark.parametrize("command", ["cat s3://b/key", "stat s3://b/key", "stat s3://b", "cp s3://b/key s3://b/copy"])
def test_a_web_server_is_not_a_store_without_the_object(anvil: Anvil, aws: AwsS3, command: str) -> None:
    aws.before = lambda request: Response(404, b"<html>Not found</html>", {"content-type": "text/html"})
    result = anvil(*command.split())
    assert (result.status, "This is a web page" in result.errors) == (1, True), result.errors
