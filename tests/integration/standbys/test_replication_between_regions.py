"""A rule alone replicates to the tenant's bucket in another region, and behaves as it does within one."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import psycopg
import pytest
from botocore.exceptions import ClientError

from s3gateway.delegation.replica_messages import REPLICA_PATH
from tests.integration.node.test_database_identity import add_tenant, keys
from tests.support.console import PASSWORD
from tests.support.html_forms import forms_of
from tests.support.identities import allow, document, name, settles
from tests.support.postgres import Cluster
from tests.support.requests.replication import is_public, replicate, status, wait_for, with_markers
from tests.support.s3_node import App
from tests.support.standbys import ENABLED, Site, bodies, history, two_sites
from tests.support.waiting import PATIENCE_SECONDS, wait_until

Sites = tuple[Site, Site]
PARTS = (os.urandom(5 << 20), os.urandom(1000))
_OWN_FIELDS = ("ReplicationStatus", "LastModified")


@pytest.fixture(scope="module")
def sites(postgres_cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    with two_sites(postgres_cluster, tmp_path_factory.mktemp("replication")) as started:
        yield started
        for site in started:
            assert [line for line in site.node.log_lines() if line["level"] == "error"] == []


def versioned(s3: Any, bucket: str = "", **settings: Any) -> str:
    s3.create_bucket(Bucket=(bucket := bucket or name("bucket")), **settings)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=ENABLED)
    return bucket


def replicated(sites: Sites, **settings: Any) -> tuple[str, str]:
    """Return a bucket in america, and the one in europe to which it replicates."""
    source, target = (versioned(site.s3, **settings) for site in sites)
    replicate(sites[0].s3, source, with_markers(target))
    return source, target


def contents(s3: Any, bucket: str) -> list[dict[str, Any]]:
    return [{field: each[field] for field in each if field not in _OWN_FIELDS} for each in history(s3, bucket)]


def reasons(site: Site, bucket: str) -> dict[str, str]:
    return {row["key"]: row["reason"] for row in site.run("replication_status", "--bucket", bucket, "--problems")}


def put_parts(s3: Any, bucket: str, key: str) -> None:
    named = {"Bucket": bucket, "Key": key}
    named["UploadId"] = s3.create_multipart_upload(**named, ChecksumAlgorithm="SHA256")["UploadId"]
    parts = []
    for number, body in enumerate(PARTS, 1):
        sent = s3.upload_part(**named, PartNumber=number, Body=body, ChecksumAlgorithm="SHA256")
        parts.append({"PartNumber": number, "ETag": sent["ETag"], "ChecksumSHA256": sent["ChecksumSHA256"]})
    s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})


def test_versions_markers_and_later_changes_arrive_as_they_are(sites: Sites) -> None:
    here, there = (site.s3 for site in sites)
    source, target = replicated(sites, ObjectLockEnabledForBucket=True)
    sizes = {str(size): size for size in (0, 700, 100_000, 2_500_000)}
    for key, size in sizes.items():
        here.put_object(Bucket=source, Key=key, Body=os.urandom(size), Metadata={"by": "ann"}, ContentType="a/b")
    put_parts(here, source, "parts")
    here.delete_object(Bucket=source, Key="700")
    here.put_object(Bucket=source, Key="700", Body=b"after the marker", Tagging="colour=gr%C3%BCn")
    wait_for(here, source, "COMPLETED", *sizes, "parts")
    assert contents(there, target) == contents(here, source)
    assert status(there, target, "parts") == "REPLICA"
    assert there.get_object(Bucket=target, Key="parts", PartNumber=2)["Body"].read() == PARTS[1]
    assert "Uploads" not in there.list_multipart_uploads(Bucket=target)

    retention = {"Mode": "COMPLIANCE", "RetainUntilDate": datetime.now(UTC) + timedelta(days=2)}
    here.put_object_retention(Bucket=source, Key="parts", Retention=retention)
    here.put_object_legal_hold(Bucket=source, Key="0", LegalHold={"Status": "ON"})
    here.put_object_tagging(Bucket=source, Key="700", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    here.put_object_acl(Bucket=source, Key="100000", ACL="public-read")
    wanted = contents(here, source)
    wait_until(lambda: contents(there, target) == wanted, "the changes have arrived", pause_seconds=0.3)
    assert is_public(there, target, "100000")


def test_two_way_rules_copy_existing_objects_once(sites: Sites) -> None:
    here, there = (site.s3 for site in sites)
    ends = [(s3, versioned(s3), key) for s3, key in ((here, "west"), (there, "east"))]
    for (s3, bucket, key), (_, other, _) in zip(ends, reversed(ends), strict=True):
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
        replicate(s3, bucket, with_markers(other, ExistingObjectReplication=ENABLED))
    for s3, bucket, key in ends:
        wait_for(s3, bucket, "COMPLETED", key)
    for s3, bucket, key in ends:
        s3.put_object(Bucket=bucket, Key=f"later/{key}")
        wait_for(s3, bucket, "COMPLETED", f"later/{key}")
    for s3, bucket, _ in ends:
        assert bodies(s3, bucket) == [("east", b"east"), ("later/east", b""), ("later/west", b""), ("west", b"west")]


def test_each_copy_needs_the_authors_present_rights(sites: Sites) -> None:
    america, europe = sites
    here, there, iam = america.s3, europe.s3, america.app.client("iam")
    source, target = versioned(here), versioned(there)
    actions = ("s3:PutReplicationConfiguration", "s3:GetObjectVersionForReplication", "s3:ListBucket")
    iam.create_user(UserName=(user := name("user")))
    iam.put_user_policy(UserName=user, PolicyName="read", PolicyDocument=document(allow(*actions)))
    key = iam.create_access_key(UserName=user)["AccessKey"]
    author, author_there = america.app.with_key(key), europe.app.with_key(key)
    settles(author, "GET", f"/{source}", 200)
    with pytest.raises(ClientError, match=r"AccessDenied.*s3:ReplicateObject"):
        replicate(author.s3(), source, with_markers(target))

    only_there = {"StringEquals": {"aws:RequestedRegion": "europe"}}
    denial = {"Effect": "Deny", "Action": "s3:ReplicateObject", "Resource": f"arn:aws:s3:::{target}/closed"}
    writing = allow("s3:Replicate*", "s3:GetBucketVersioning") | {"Condition": only_there}
    iam.put_user_policy(UserName=user, PolicyName="write", PolicyDocument=document(writing))
    settles(author_there, "GET", f"/{target}", 200, "versioning")
    replicate(author.s3(), source, with_markers(target))
    iam.put_user_policy(UserName=user, PolicyName="write", PolicyDocument=document(allow("s3:Replicate*"), denial))
    settles(author_there, "GET", f"/{target}", 403, "versioning")
    for each in ("closed", "open"):
        here.put_object(Bucket=source, Key=each)
    wait_for(here, source, "COMPLETED", "open")
    wait_for(here, source, "FAILED", "closed")

    america.run("apps_disable", "--tenant-name", "acme", "--app-name", user)
    settles(author, "GET", f"/{source}", 403)
    here.put_object(Bucket=source, Key="revoked")
    wait_for(here, source, "FAILED", "revoked")
    assert keys(there, target) == ["open"]


def test_the_destinations_quota_lock_and_encryption_apply(sites: Sites) -> None:
    america, europe = sites
    here, there = america.s3, europe.s3
    source, target = versioned(here, ObjectLockEnabledForBucket=True), versioned(there)
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    there.put_bucket_encryption(Bucket=target, ServerSideEncryptionConfiguration={"Rules": [default]})
    europe.run("buckets_set_quota", "--bucket", target, "--bytes", "6MiB")
    replicate(here, source, with_markers(target))
    put_parts(here, source, "parts")
    here.put_object(Bucket=source, Key="large", Body=bytes(7 << 20))
    here.put_object(Bucket=source, Key="held", ObjectLockLegalHoldStatus="ON")
    here.put_object(Bucket=source, Key="link", Metadata={"anvil-link": "parts"})
    here.put_object(Bucket=source, Key="stray", Metadata={"anvil-link": "only-there"})
    wait_for(here, source, "COMPLETED", "parts")
    wait_for(here, source, "FAILED", "large", "held")
    wait_until(lambda: keys(there, target) == ["link", "parts"] and len(reasons(america, source)) == 3, "all is tried")
    replica = there.get_object(Bucket=target, Key="parts")
    assert (replica["ServerSideEncryption"], replica["Body"].read()) == ("aws:kms", b"".join(PARTS))
    found = reasons(america, source)
    assert ("quota" in found["large"], "lock" in found["held"].lower(), "link" in found["stray"]) == (True,) * 3


def test_nothing_goes_to_another_tenant_even_under_the_destinations_name(sites: Sites) -> None:
    america, europe = sites
    issued = add_tenant(europe.node, "globex")
    here, stranger = america.s3, App(europe.app.url, "europe", issued["client_id"], issued["client_secret"]).s3()
    source, target = replicated(sites)
    europe.s3.delete_bucket(Bucket=target)
    versioned(stranger, target)
    stranger.put_bucket_acl(Bucket=target, ACL="public-read-write")
    here.put_object(Bucket=source, Key="secret")
    wait_for(here, source, "FAILED", "secret")
    with pytest.raises(ClientError, match=r"AccessDenied.*belongs to another tenant"):
        replicate(here, source, with_markers(versioned(stranger)))
    assert keys(stranger, target) == []


def test_rules_that_cannot_work_are_refused(sites: Sites) -> None:
    america, europe = sites
    source, target = versioned(america.s3), name("bucket")
    europe.s3.create_bucket(Bucket=target)
    with pytest.raises(ClientError, match=rf"InvalidRequest.*Versioning must be.*'{target}'"):
        replicate(america.s3, source, with_markers(target))

    def refusal() -> str:
        with pytest.raises(ClientError, match="InvalidRequest") as refused:
            replicate(america.s3, source, with_markers(target))
        return str(refused.value)

    old_node = "UPDATE control_node SET version = %s WHERE region_id = (SELECT id FROM control_region WHERE name = %s)"
    with psycopg.connect(america.options["GLOBAL_DATABASE_URL"], autocommit=True) as connection:
        [(version,)] = connection.execute("SELECT DISTINCT version FROM control_node").fetchall()
        for region in ("europe", "america"):
            connection.execute(old_node, ["0.4.0", region])
            try:
                wait_until(lambda region=region: f"'{region}' has nodes of version 0.4" in refusal(), "it is refused")
            finally:
                connection.execute(old_node, [version, region])
    wait_until(lambda: "Versioning" in refusal(), "the regions count as upgraded")


def test_a_request_without_the_server_key_is_refused(sites: Sites) -> None:
    url, headers = f"{sites[1].app.url}/_anvil/replica", {"x-anvil-relayed": "replica"}
    assert httpx.post(url, content=b"{}" * 50, headers=headers, timeout=120, trust_env=False).status_code == 403


@contextmanager
def recorded_messages(sites: Sites) -> Iterator[list[bytes]]:
    """Put a proxy before europe that records the replica messages, and yield them."""
    (america, europe), messages = sites, list[bytes]()

    class Proxy(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            reply = deliver(europe, body, self.path)
            messages.extend([body] if self.path == REPLICA_PATH.decode() else [])
            self.send_response_only(reply.status_code)
            self.send_header("content-length", str(len(reply.content)))
            self.send_header("connection", "close")
            self.end_headers()
            self.wfile.write(reply.content)

    def route(old: str, new: str, *, is_recorded: bool) -> None:
        def is_routed() -> bool:
            count = len(messages)
            replicated(sites)
            return (len(messages) > count) == is_recorded

        with psycopg.connect(america.options["GLOBAL_DATABASE_URL"]) as connection:
            connection.execute("UPDATE control_node SET api_address = %s WHERE api_address = %s", [new, old])
        wait_until(is_routed, "america uses the new address", pause_seconds=0.5)

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        try:
            route(europe.app.url, url, is_recorded=True)
            yield messages
        finally:
            route(url, europe.app.url, is_recorded=False)
            server.shutdown()


def deliver(site: Site, message: bytes, path: str = REPLICA_PATH.decode()) -> httpx.Response:
    headers = {"x-anvil-relayed": "replica"}
    return httpx.post(site.app.url + path, content=message, headers=headers, timeout=120, trust_env=False)


@pytest.mark.long
def test_a_repeated_message_undoes_nothing(sites: Sites) -> None:
    here, there = (site.s3 for site in sites)
    source, target = replicated(sites, ObjectLockEnabledForBucket=True)
    with recorded_messages(sites) as messages:

        def is_recorded() -> bool:
            count, key = len(messages), name("probe")
            here.put_object(Bucket=source, Key=key)
            wait_for(here, source, "COMPLETED", key)
            return len(messages) > count

        wait_until(is_recorded, "replicas pass the proxy")
        here.put_object(Bucket=source, Key="a", Body=b"x", ACL="public-read", ObjectLockLegalHoldStatus="OFF")
        version_id = here.put_object(Bucket=source, Key="b", Body=b"x")["VersionId"]
        wait_for(here, source, "COMPLETED", "a", "b")
        earlier = list(messages)
        here.put_object_acl(Bucket=source, Key="a", ACL="private")
        here.put_object_legal_hold(Bucket=source, Key="a", LegalHold={"Status": "ON"})
        wait_for(here, source, "COMPLETED", "a")
    there.delete_object(Bucket=target, Key="b", VersionId=version_id)
    assert {deliver(sites[1], message).status_code for message in earlier} == {200}
    hold = there.get_object_legal_hold(Bucket=target, Key="a")["LegalHold"]["Status"]
    assert (is_public(there, target, "a"), hold, "b" in keys(there, target)) == (False, "ON", False)


def test_a_tenant_admin_gets_a_key_through_rest_and_a_rule_through_the_form(sites: Sites) -> None:
    america, europe = sites
    source, target = versioned(america.s3), name("bucket")
    role = ("--role", "TenantAdmin", "--tenant-name", "acme")
    america.node.command("users_create", "--username", "tom", "--password", PASSWORD, *role)
    url = america.node.description["admin_url"].removesuffix("/admin/")
    no_reuse = httpx.Limits(max_keepalive_connections=0)
    with httpx.Client(base_url=url, timeout=120, follow_redirects=True, trust_env=False, limits=no_reuse) as browser:
        token = browser.post("/api/v1/token/", json={"username": "tom", "password": PASSWORD}).json()["token"]

        def rest(path: str, **fields: str) -> Any:
            reply = browser.post(f"/api/v1/{path}/", json=fields, headers={"Authorization": f"Token {token}"})
            return reply.raise_for_status().json()

        def submit(path: str, **fields: str) -> None:
            form = next(each for each in forms_of(path, browser.get(path).text) if next(iter(fields)) in each.kinds)
            browser.post(form.url, data={**form.fields, **fields}).raise_for_status()

        rest("buckets", tenant="acme", name=target, region="europe")
        europe.s3.put_bucket_versioning(Bucket=target, VersioningConfiguration=ENABLED)
        reader = {"Authorization": f"Token {rest('tokens', name='reader', scope='read')['token']}"}
        assert browser.get(f"/api/v1/statistics/?bucket={target}", headers=reader).status_code == 200
        assert browser.delete(f"/api/v1/buckets/{target}/", headers=reader).status_code == 403
        issued = rest("apps", tenant="acme", name="web")
        rest("grants", app="acme/web", action="object:write", resource=f"{source}/*")
        link = rest(f"buckets/{source}/presign", key="a")["url"]
        submit("/admin/login/?next=/admin/", username="tom", password=PASSWORD)
        submit(f"/admin/control/bucket/settings/{source}/replication/", **{"new-bucket": target, "add": "1"})
        web = App(america.app.url, "america", issued["client_id"], issued["client_secret"])
        web.s3().put_object(Bucket=source, Key="a", Body=b"text")
        assert browser.get(link).content == b"text"
    wait_until(lambda: bodies(europe.s3, target) == [("a", b"text")], "the replica has arrived", pause_seconds=0.1)


@pytest.mark.long
def test_a_damaged_original_leaves_no_replica_and_holds_back_no_later_version(sites: Sites) -> None:
    america, europe = sites
    here, source, target = america.s3, versioned(america.s3), versioned(europe.s3)
    here.put_object(Bucket=source, Key="a", Body=PARTS[0])
    america.lose_shards()
    here.put_object(Bucket=source, Key="a", Body=b"later")
    replicate(here, source, with_markers(target, ExistingObjectReplication=ENABLED))
    wait_for(here, source, "COMPLETED", "a")
    assert bodies(europe.s3, target) == [("a", b"later")]
    assert "unreachable" not in reasons(america, source)["a"]


@pytest.mark.long
def test_nothing_readable_travels_over_plain_http(sites: Sites) -> None:
    america, europe = sites
    source, _ = replicated(sites)
    europe.node.kill()
    try:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(PATIENCE_SECONDS)
            with psycopg.connect(america.options["GLOBAL_DATABASE_URL"]) as connection:
                moved = "UPDATE control_node SET api_address = %s WHERE api_address = %s"
                connection.execute(moved, [f"http://127.0.0.1:{listener.getsockname()[1]}", europe.app.url])
            america.s3.put_object(Bucket=source, Key="walrus", Body=b"walrus " * 10_000)
            seen = b""
            while len(seen) < 70_000:
                with listener.accept()[0] as peer, peer.makefile("rb") as stream:
                    seen = stream.readline()
                    seen += stream.read(70_000) if b"/_anvil/replica" in seen else b""
    finally:
        europe.start()
    assert b"walrus" not in seen
    assert b"acme" not in seen


@pytest.mark.long
def test_a_settings_file_can_name_a_bucket_of_another_region(sites: Sites, tmp_path: Path) -> None:
    america, europe = sites
    source, target, file = name("bucket"), versioned(europe.s3), tmp_path / "anvil.yaml"
    settings = {"versioning": "enabled", "replication": {"Role": "", "Rules": [with_markers(target)]}}
    file.write_text(str({"name": source, "tenants": {"acme": {"buckets": {source: settings}}}}))
    america.node.command("apply", str(file))
    america.s3.put_object(Bucket=source, Key="a", Body=b"text")
    wait_for(america.s3, source, "COMPLETED", "a")
    assert bodies(europe.s3, target) == [("a", b"text")]


@pytest.mark.long
def test_rules_follow_buckets_that_change_their_region(sites: Sites) -> None:
    america, europe = sites
    source, target = replicated(sites)
    written = []

    def check(of_source: Site, of_target: Site) -> None:
        key = str(len(written))
        wait_until(lambda: of_source.app.raw("PUT", f"/{source}/{key}").status == 200, "the source is served")
        written.append((key, b""))
        of_source.s3.put_object_tagging(Bucket=source, Key="0", Tagging={"TagSet": [{"Key": "step", "Value": key}]})
        wanted = contents(of_source.s3, source)
        wait_until(lambda: contents(of_target.s3, target) == wanted, "the replicas are current", pause_seconds=0.2)

    check(america, europe)
    america.run("standbys_add", "--bucket", source, "--region", "europe")
    europe.run("standbys_add", "--bucket", target, "--region", "america")
    america.await_standby(source)
    europe.await_standby(target)
    europe.run("standbys_switch", "--bucket", target)
    check(america, america)
    america.run("standbys_switch", "--bucket", source)
    check(europe, america)
    assert bodies(america.s3, target) == written


@pytest.mark.long
def test_a_destination_can_move_away_from_its_source(sites: Sites) -> None:
    america, europe = sites
    source, target = versioned(america.s3), versioned(america.s3)
    replicate(america.s3, source, with_markers(target))
    america.run("buckets_move", "--bucket", target, "--region", "europe")
    america.s3.put_object(Bucket=source, Key="a", Body=b"text")
    wait_for(america.s3, source, "COMPLETED", "a")
    assert bodies(europe.s3, target) == [("a", b"text")]


@pytest.mark.long
def test_a_backlog_arrives_without_failures_and_lost_replicas_are_sent_again(sites: Sites) -> None:
    america, europe = sites
    here, there = america.s3, europe.s3
    source, target = versioned(here), versioned(there)
    for number in range(300):
        here.put_object(Bucket=source, Key=f"{number:03}", Body=os.urandom(400_000 if number % 10 == 0 else 900))
    replicate(here, source, with_markers(target, ExistingObjectReplication=ENABLED))
    wait_for(here, source, "COMPLETED", *keys(here, source))
    assert [line for line in america.node.log_lines() if source in line.get("reason", "")] == []
    for key in ("000", "001"):
        there.delete_object(Bucket=target, Key=key, VersionId=there.head_object(Bucket=target, Key=key)["VersionId"])
    america.run("replication_start", "--bucket", source, "--again")
    wait_until(lambda: len(keys(there, target)) == 300, "the replicas are back", pause_seconds=0.3)
    assert bodies(there, target) == bodies(here, source)


@pytest.mark.long
def test_versions_wait_for_a_dead_region_and_say_why(sites: Sites) -> None:
    america, europe = sites
    here, (source, target) = america.s3, replicated(sites)
    unused = versioned(europe.s3)
    europe.node.kill()
    try:
        here.put_object(Bucket=source, Key="a", Body=PARTS[0])
        wait_for(here, source, "FAILED", "a")
        assert "'europe' is unreachable" in reasons(america, source)["a"]
        replicate(here, source, with_markers(target, Priority=2))
        with pytest.raises(ClientError, match=r"ServiceUnavailable.*'europe' is unreachable"):
            replicate(here, source, with_markers(unused))
    finally:
        europe.start()
    wait_for(here, source, "COMPLETED", "a")
    assert bodies(europe.s3, target) == [("a", PARTS[0])]
