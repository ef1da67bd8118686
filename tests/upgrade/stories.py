"""What users begin with the released version and go on with after the upgrade.

Each story is a generator: what stands before its `yield` happens on the released version, the rest on this one.
"""

from __future__ import annotations

import http.cookiejar
import json
import re
import sqlite3
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import grpc
import jwt
import requests

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from tests.conformance.test_customer_keys import MINE
from tests.support.bucket_logs import flush, let_logs_in, lines_of, log_into
from tests.support.crashes.crash_load import content
from tests.support.identities import allow, document, trust
from tests.support.programs.webhook_receiver import is_signed
from tests.support.requests.upload_form import form_body, post
from tests.support.s3_node import App, refusal
from tests.support.waiting import wait_until
from tests.support.ways import way
from tests.upgrade.stored_buckets import BUCKET, LOGS, OTHER_TENANTS_LOGS, SITE
from tests.upgrade.stored_objects import CUSTOMER, LARGE, PART, SIZES
from tests.upgrade.world import WEBSITES, World

Story = Callable[[World], Iterator[None]]
STORIES: dict[str, Story] = {}
DENIED = (403, "AccessDenied")


def story(tell: Story) -> Story:
    STORIES[tell.__name__] = tell
    return tell


def _begin(s3: Any, bucket: str, key: str, **more: Any) -> tuple[dict[str, str], list[dict[str, Any]]]:
    """An upload with one part, and the list of its parts."""
    begun = s3.create_multipart_upload(Bucket=bucket, Key=key, **more)
    upload = {"Bucket": bucket, "Key": key, "UploadId": begun["UploadId"]}
    return upload, [_part(s3, upload, 1, PART, **more)]


def _part(s3: Any, upload: dict[str, str], number: int, size: int, **more: Any) -> dict[str, Any]:
    more.pop("Metadata", None)
    done = s3.upload_part(**upload, PartNumber=number, Body=content(f"{upload['Key']}-{number}", size), **more)
    checksums = {name: value for name, value in done.items() if name.startswith("Checksum")}
    return {"PartNumber": number, "ETag": done["ETag"], **checksums}


@story
def uploads_begun_before_are_finished_after(world: World) -> Iterator[None]:
    s3 = world.s3
    kinds: dict[str, dict[str, Any]] = {
        "plain": {"Metadata": {"begun": "before"}},
        "summed": {"ChecksumAlgorithm": "SHA256"},
        "keyed": MINE,
    }
    begun = {key: _begin(s3, "objects", f"upload-{key}", **more) for key, more in kinds.items()}
    yield
    for key, more in kinds.items():
        upload, parts = begun[key]
        assert [part["PartNumber"] for part in s3.list_parts(**upload)["Parts"]] == [1]
        parts.append(_part(s3, upload, 2, 1000, **more))
        secret = MINE if more is MINE else {}
        s3.complete_multipart_upload(**upload, **secret, MultipartUpload={"Parts": parts})
        read = s3.get_object(Bucket="objects", Key=upload["Key"], **secret)
        name = upload["Key"]
        assert read["Body"].read() == content(f"{name}-1", PART) + content(f"{name}-2", 1000)
        assert read["Metadata"] == more.get("Metadata", {})


@story
def an_upload_begun_before_is_aborted_after(world: World) -> Iterator[None]:
    upload, _ = _begin(world.s3, "objects", "upload-aborted")
    yield
    world.s3.abort_multipart_upload(**upload)
    assert refusal(world.s3.list_parts, **upload) == (404, "NoSuchUpload")


@story
def presigned_urls_and_forms_are_used_after(world: World) -> Iterator[None]:
    urls, bodies = {}, {"objects/inline": content("inline", SIZES["inline"]), "objects/large": content("large", LARGE)}
    for version in ("s3v4", "s3"):
        signer = world.main.s3(signature_version=version)
        for name in bodies:
            bucket, _, key = name.partition("/")
            urls[version, name] = signer.generate_presigned_url("get_object", {"Bucket": bucket, "Key": key})
        named = {"Bucket": "objects", "Key": f"put-by-{version}"}
        urls[version, "put"] = signer.generate_presigned_url("put_object", named)
    form = world.s3.generate_presigned_post("objects", "put-by-form")
    yield
    for (version, name), url in urls.items():
        if name == "put":
            assert requests.put(url, b"put", timeout=60).status_code == 200, version
            assert world.s3.get_object(Bucket="objects", Key=f"put-by-{version}")["Body"].read() == b"put"
        else:
            assert requests.get(url, timeout=60).content == bodies[name], (version, name)
    assert post(App(world.url, ""), "objects", form_body(form["fields"], b"form")).status == 204


@story
def listings_go_on_where_they_were(world: World) -> Iterator[None]:
    s3, tree = world.s3, {"Bucket": "trees"}
    whole = [each["Key"] for each in s3.list_objects_v2(**tree)["Contents"]]
    first = s3.list_objects_v2(**tree, MaxKeys=11)
    folders = s3.list_objects_v2(**tree, Prefix="tree/", Delimiter="/", MaxKeys=2)
    versions = s3.list_object_versions(Bucket="versions", MaxKeys=5)
    every = s3.list_object_versions(Bucket="versions")
    users = world.main.client("iam").list_users(MaxItems=1)
    rows = world.rest("GET", "/api/v1/buckets/?page_size=3")
    yield
    rest = s3.list_objects_v2(**tree, ContinuationToken=first["NextContinuationToken"])
    assert [each["Key"] for each in (*first["Contents"], *rest["Contents"])] == whole
    more = s3.list_objects_v2(**tree, Prefix="tree/", Delimiter="/", ContinuationToken=folders["NextContinuationToken"])
    found = [each["Prefix"] for each in (*folders["CommonPrefixes"], *more["CommonPrefixes"])]
    assert found == [f"tree/{number}/" for number in range(4)]
    markers = {"KeyMarker": versions["NextKeyMarker"], "VersionIdMarker": versions["NextVersionIdMarker"]}
    others = s3.list_object_versions(Bucket="versions", **markers)
    for kind in ("Versions", "DeleteMarkers"):
        ids = [each["VersionId"] for each in (*versions.get(kind, ()), *others.get(kind, ()))]
        assert ids == [each["VersionId"] for each in every[kind]]
    names = [each["UserName"] for each in users["Users"]]
    assert names[0] not in [
        each["UserName"] for each in world.main.client("iam").list_users(Marker=users["Marker"])["Users"]
    ]
    following = world.rest("GET", rows["next"])["results"]
    assert following
    assert not {row["name"] for row in rows["results"]} & {row["name"] for row in following}


@story
def people_stay_signed_in(world: World) -> Iterator[None]:
    cookies = http.cookiejar.CookieJar()
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(cookies))
    login = f"{world.admin_url}/admin/login/?next=/admin/"
    page = browser.open(login, timeout=60).read().decode()
    [mark] = set(re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', page))
    given = world.node.credentials
    fields = {"username": given["ANVIL_ADMIN_USER"], "password": given["ANVIL_ADMIN_PASSWORD"], "next": "/admin/"}
    data = urllib.parse.urlencode({**fields, "csrfmiddlewaretoken": mark}).encode()
    asked = urllib.request.Request(login, data, {"Referer": login})
    assert "/login/" not in browser.open(asked, timeout=60).url
    token = world.token()
    yield
    for path in ("/admin/", "/admin/control/bucket/"):
        opened = browser.open(world.admin_url + path, timeout=60)
        assert (opened.status, opened.url) == (200, world.admin_url + path)
    assert world.rest("GET", "/api/v1/tenants/", token=token)["results"]


@story
def sessions_and_keys_stay_valid(world: World) -> Iterator[None]:
    main = world.main
    iam, sts = main.client("iam"), main.client("sts")
    iam.create_user(UserName="cleo")
    inline = document(allow("s3:GetObject"), allow("sts:AssumeRole"))
    iam.put_user_policy(UserName="cleo", PolicyName="reading", PolicyDocument=inline)
    cleo = main.with_key(iam.create_access_key(UserName="cleo")["AccessKey"])
    trusted = trust({"AWS": "arn:aws:iam::default:user/cleo"})
    role = iam.create_role(RoleName="worn", AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
    iam.put_role_policy(RoleName="worn", PolicyName="reading", PolicyDocument=document(allow("s3:GetObject")))
    worn: Any = wait_until(lambda: _assumed(cleo, role), "the role can be assumed")
    federated = sts.get_federation_token(Name="dan", Policy=document(allow("s3:GetObject")))["Credentials"]
    session = cleo.client("sts").get_session_token()["Credentials"]
    apps = {"key": cleo, "role": worn, "federated": main.with_key(federated), "session": main.with_key(session)}
    names = {name: app.client("sts").get_caller_identity()["Arn"] for name, app in apps.items()}
    yield
    for name, app in apps.items():
        assert app.client("sts").get_caller_identity()["Arn"] == names[name]
        assert app.raw("GET", "/objects/byte").status == 200, name
        assert refusal(app.s3().put_object, Bucket="objects", Key="byte", Body=b"x") == DENIED, name
    assert _assumed(cleo, role)


def _assumed(app: App, role: str) -> App | None:
    try:
        issued = app.client("sts").assume_role(RoleArn=role, RoleSessionName="long")["Credentials"]
    except app.client("sts").exceptions.ClientError:
        return None
    return app.with_key(issued)


@story
def native_clients_get_tokens_alike(world: World) -> Iterator[None]:
    before = _claims(world)
    yield
    assert _claims(world).keys() >= before.keys()


def _claims(world: World) -> dict[str, Any]:
    request = auth_pb2.GetAccessTokenRequest(client_id=world.main.access_key, client_secret=world.main.secret_key)
    with grpc.insecure_channel(world.url.removeprefix("http://")) as channel:
        token = auth_pb2_grpc.AuthServiceStub(channel).GetAccessToken(request).access_token
    claims: dict[str, Any] = jwt.decode(token, options={"verify_signature": False})
    return claims


@story
def what_was_refused_is_refused(world: World) -> Iterator[None]:
    app = world.rest("POST", "/api/v1/apps/", {"tenant": "other", "name": "narrow"})
    world.rest("POST", world.grants_path, {"app": app["app_id"], "action": "object:*", "resource": "theirs/in/*"})
    narrow = world.app(app)
    settled = wait_until(lambda: narrow.raw("PUT", "/theirs/in/a", body=b"x").status == 200, "it may write")
    assert settled
    yield
    nobody = App(world.url, "")
    assert narrow.raw("PUT", "/theirs/in/a", body=b"y").status == 200
    assert narrow.raw("PUT", "/theirs/out", body=b"x").status == 403
    assert narrow.raw("PUT", "/theirs/in/a", body=bytes(2 << 20)).code == "QuotaExceeded"
    assert [nobody.raw("GET", path).status for path in ("/theirs/in/a", "/shared/open/a", "/objects/byte")] == [
        200,
        200,
        403,
    ]
    assert refusal(world.s3.get_object, Bucket=CUSTOMER, Key="inline")[0] == 400
    for key, bypass in (("GOVERNANCE", False), ("COMPLIANCE", True), ("held", True)):
        version = world.s3.head_object(Bucket="locked", Key=key)["VersionId"]
        named = {"Bucket": "locked", "Key": key, "VersionId": version}
        assert refusal(world.s3.delete_object, **named, BypassGovernanceRetention=bypass) == DENIED, key


def _is_logged(world: World, bucket: str, key: str, reader: Any, target: str) -> bool:
    """Search all log objects for the key, because a periodic delivery may have come before the flush."""
    flush(world.main, bucket)
    logs = reader.list_objects_v2(Bucket=target).get("Contents", [])
    return any(key in fields for log in logs for fields in lines_of(reader, target, log["Key"]))


@story
def buckets_go_on_with_what_they_were_told(world: World) -> Iterator[None]:
    receiver, s3 = world.receiver, world.s3
    s3.put_object(Bucket=BUCKET, Key="before.jpg", Body=b"x")
    yield
    s3.put_object(Bucket=BUCKET, Key="after.jpg", Body=b"x")
    told = [("ObjectCreated:Put", "before.jpg"), ("ObjectCreated:Put", "after.jpg")]
    wait_until(lambda: [each for each in receiver.told(BUCKET) if each in told] == told, "both events arrived")
    secrets = {signature for _, signature, _ in receiver.requests}
    assert all(secrets)
    wait_until(lambda: _is_logged(world, BUCKET, "after.jpg", s3, LOGS), "the upload is logged")
    assert "old logs" in s3.head_object(Bucket=BUCKET, Key="logs/1")["Expiration"]
    asked = {"Host": f"{SITE}.{WEBSITES}"}
    nobody = App(world.url, "")
    assert nobody.raw_signed("GET", "/", asked, b"").body == b"index.html"
    assert nobody.raw_signed("GET", "/old/x", asked, b"").headers["location"].endswith("/new/x")
    origin = {"Host": world.url.removeprefix("http://"), "Origin": "https://a.example.com"}
    preflight = nobody.raw_signed("OPTIONS", f"/{BUCKET}/x", {**origin, "Access-Control-Request-Method": "PUT"}, b"")
    assert preflight.headers["access-control-max-age"] == "7"


@story
def webhooks_keep_their_secret(world: World) -> Iterator[None]:
    issued = world.rest("POST", "/api/v1/webhooks/", {"tenant": "default", "name": "signed", "url": world.receiver.url})
    topic = {"TopicArn": f"arn:aws:sns:{world.main.region}:default:signed", "Events": ["s3:ObjectCreated:*"]}
    world.s3.create_bucket(Bucket="signed")
    configuration = {"TopicConfigurations": [topic]}
    world.s3.put_bucket_notification_configuration(Bucket="signed", NotificationConfiguration=configuration)
    yield
    world.s3.put_object(Bucket="signed", Key="new", Body=b"x")
    wait_until(lambda: world.receiver.told("signed"), "the event arrived")
    [(_, signature, body)] = [each for each in world.receiver.requests if b'"new"' in each[2]][:1]
    assert is_signed(issued["secret"], signature, body)


@story
def old_objects_take_part_in_new_work(world: World) -> Iterator[None]:
    yield
    s3, named = world.s3, {"Bucket": "objects"}
    for name in ("inline", "large"):
        s3.put_object(**named, Key=f"replaced-{name}", Body=b"x")
        s3.copy_object(**named, Key=f"replaced-{name}", CopySource={**named, "Key": name})
        s3.rename_object(**named, Key=f"moved-{name}", RenameSource=f"replaced-{name}")
        assert s3.get_object(**named, Key=f"moved-{name}")["Body"].read() == content(name, SIZES[name])
        s3.put_object_tagging(**named, Key=name, Tagging={"TagSet": [{"Key": "new", "Value": "tag"}]})
        s3.delete_object(**named, Key=f"copy-of-{name}")
        assert s3.get_object(**named, Key=name)["Body"].read() == content(name, SIZES[name])
    marker = s3.list_object_versions(Bucket="versions", Prefix="deleted")["DeleteMarkers"][0]["VersionId"]
    s3.delete_object(Bucket="versions", Key="deleted", VersionId=marker)
    assert s3.get_object(Bucket="versions", Key="deleted")["Body"].read() == b"below a marker"


@story
def projections_keep_their_author_and_follow_their_group(world: World) -> Iterator[None]:
    app, group = world.main, "/projected/notes"
    world.s3.create_bucket(Bucket="projected")
    created = app.raw("PUT", group, "personaldb", body=way.SCHEMA)
    if not created.body.startswith(b"{"):  # The first release has no PersonalDB, and has stored an object.
        yield
        return

    def told() -> dict[str, Any]:
        return dict(json.loads(app.raw("GET", group, "personaldb-projections").body))

    wanted = {"all.db": {"notes": {}}, "_anvil/reserved.db": {"notes": {}}}
    if app.raw("PUT", group, "personaldb-projections", body=json.dumps(wanted).encode()).status != 200:
        del wanted["_anvil/reserved.db"]  # Only some releases accept it.
        assert app.raw("PUT", group, "personaldb-projections", body=json.dumps(wanted).encode()).status == 200
    wait_until(lambda: told()["index"] == 1, "the released version writes the files")
    author = told().get("author")  # The second release recorded none.
    yield
    query = f"personaldb&index=2&previous={json.loads(created.body)['hash']}"
    assert app.raw("POST", group, query, body=way.CHANGESET).status == 200
    wait_until(lambda: told()["index"] == 2, "the file follows the group")
    with closing(sqlite3.connect(":memory:")) as database:
        database.deserialize(app.raw("GET", "/projected/all.db").body)
        assert database.execute("SELECT id FROM notes").fetchall() == [(1,)]
    assert told()["author"] == author
    assert ("_anvil/" in (told()["fault"] or "")) == (len(wanted) == 2)


@story
def logs_keep_reaching_another_tenants_bucket(world: World) -> Iterator[None]:
    world.rest("POST", "/api/v1/tenants/", {"name": "auditors"})
    auditor = world.app(world.rest("POST", "/api/v1/apps/", {"tenant": "auditors", "name": "reader"}))
    world.manage(
        "policies_grant", "--tenant-name", "auditors", "--app-name", "reader", "--action", "*", "--resource", "*"
    )
    theirs = auditor.s3()
    wait_until(lambda: auditor.raw("PUT", f"/{OTHER_TENANTS_LOGS}").status == 200, "the grant is known")
    let_logs_in(theirs, OTHER_TENANTS_LOGS)
    world.s3.create_bucket(Bucket="audited")
    log_into(world.main, "audited", OTHER_TENANTS_LOGS)
    yield
    world.s3.put_object(Bucket="audited", Key="after", Body=b"x")
    wait_until(lambda: _is_logged(world, "audited", "after", theirs, OTHER_TENANTS_LOGS), "the upload is logged")
