"""Applies and describes the settings of a bucket that S3 has operations for."""

from __future__ import annotations

import json
import unicodedata
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass
from typing import Any, Final
from urllib.parse import quote

from anvil_site.apply import cautions, documents
from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.source import Entry, Mistake
from anvil_site.apply.transaction import Run, both_databases, may_allow_more, roll_back
from control.bucket_settings.cli_json import json_to_xml
from control.bucket_settings.elements import read_xml
from control.models import Bucket, BucketDocument
from control.services.names.applied_access import one_line
from dataplane.access.acl import CANNED_BUCKET_ACLS, canned_acl, read_acl
from dataplane.access.rules import read_public_access
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.tags import MAX_KEY_CHARACTERS, MAX_VALUE_CHARACTERS, is_valid_tag_text
from s3gateway.http.errors import S3Error
from s3gateway.shapes.acl import acl_document
from s3gateway.shapes.tagging import validate_tags

MINIMUM_SIZE: Final = "lifecycle_minimum_size"
"""The setting that S3 sends as a header of the lifecycle rules."""
_MINIMUM_SIZE_HEADER: Final = b"x-amz-transition-default-minimum-object-size"
_DEFAULT_MINIMUM_SIZE: Final = b"all_storage_classes_128K"
_INSTEAD_OF_REMOVAL: Final = {
    "versioning": "Write `suspended` to keep no further versions.",
    "object_lock": "Write `true`, or `{ObjectLockEnabled: Enabled}` to remove only the default retention.",
}
_NO_HEADERS: Final[Mapping[bytes, bytes]] = {}


@dataclass(frozen=True, slots=True)
class Setting:
    subject: str
    """The name of its operations without `Put` and `Get`."""
    kind: DocumentKind | None
    """The document that holds it, or None if it is part of the bucket's regional state."""
    removal: str = ""
    """The operation that removes it, or the XML of its initial value."""
    has_ids: bool = False
    """Whether a bucket has several of them, each with an ID."""


def _deletable(subject: str, kind: DocumentKind, *, has_ids: bool = False) -> Setting:
    return Setting(subject, kind, f"Delete{subject}", has_ids)


SETTINGS: Final = {
    "versioning": Setting("BucketVersioning", None),
    "object_lock": Setting("ObjectLockConfiguration", None),
    "acl": Setting("BucketAcl", DocumentKind.ACL),
    "ownership_controls": _deletable("BucketOwnershipControls", DocumentKind.OWNERSHIP),
    "policy": _deletable("BucketPolicy", DocumentKind.POLICY),
    "public_access_block": _deletable("PublicAccessBlock", DocumentKind.PUBLIC_ACCESS_BLOCK),
    "tags": _deletable("BucketTagging", DocumentKind.TAGGING),
    "encryption": _deletable("BucketEncryption", DocumentKind.ENCRYPTION),
    "lifecycle": Setting("BucketLifecycleConfiguration", DocumentKind.LIFECYCLE, "DeleteBucketLifecycle"),
    "cors": _deletable("BucketCors", DocumentKind.CORS),
    "website": _deletable("BucketWebsite", DocumentKind.WEBSITE),
    "request_payment": Setting(
        "BucketRequestPayment",
        DocumentKind.REQUEST_PAYMENT,
        "<RequestPaymentConfiguration><Payer>BucketOwner</Payer></RequestPaymentConfiguration>",
    ),
    "logging": Setting("BucketLogging", DocumentKind.LOGGING, "<BucketLoggingStatus/>"),
    "notification": Setting(
        "BucketNotificationConfiguration", DocumentKind.NOTIFICATION, "<NotificationConfiguration/>"
    ),
    "replication": _deletable("BucketReplication", DocumentKind.REPLICATION),
    "accelerate": Setting("BucketAccelerateConfiguration", DocumentKind.ACCELERATE),
    "analytics": _deletable("BucketAnalyticsConfiguration", DocumentKind.ANALYTICS, has_ids=True),
    "intelligent_tiering": _deletable(
        "BucketIntelligentTieringConfiguration", DocumentKind.INTELLIGENT_TIERING, has_ids=True
    ),
    "inventory": _deletable("BucketInventoryConfiguration", DocumentKind.INVENTORY, has_ids=True),
    "metrics": _deletable("BucketMetricsConfiguration", DocumentKind.METRICS, has_ids=True),
}
"""The settings by their names in the file, in the order in which they are applied."""
_ACCESS_SETTINGS: Final = ("policy", "acl", "public_access_block", "ownership_controls", "replication")


def apply_setting(run: Run, bucket: str, name: str, fields: Mapping[str, Entry]) -> None:
    """Apply the named setting among a bucket's fields."""
    setting, entry, headers = SETTINGS[name], fields[name], {}
    if name == "lifecycle" and (minimum := fields.get(MINIMUM_SIZE)):
        headers[_MINIMUM_SIZE_HEADER] = minimum.choice(
            _DEFAULT_MINIMUM_SIZE.decode(), "varies_by_storage_class"
        ).encode()
    row = Bucket.objects.select_related("tenant").get(name=bucket)
    run.declare(name, row)
    if not setting.has_ids:
        document = _document(name, entry, row.tenant.name)
        if name == "object_lock" and document and entry.is_scalar and _read(run.gateway, bucket, setting)[0]:
            return  # `true` says nothing about the default retention.
        before = _access_document(row, name)
        _apply(run, bucket, name, entry, document, headers=headers)
        if name in _ACCESS_SETTINGS:
            widens = _widens_access(name, before, _access_document(row, name), row.tenant.name)
            run.guard_access(entry, "this setting", entry.json_value(), widens=widens)
        if document:
            cautions.check_setting(run, entry, row, name, document)
        return
    wanted = entry.mapping()
    for each in _ids(row, setting):
        if each not in wanted:
            _apply(run, bucket, name, Entry(entry.node, f"{entry.path}.{each}", entry.line), None, query=_query(each))
    for each, configuration in wanted.items():
        configuration.require_value()
        _apply(run, bucket, name, configuration, _document(name, configuration, row.tenant.name), query=_query(each))


def _access_document(bucket: Bucket, name: str) -> str:
    """Return the stored text of a setting that affects access, or "" for any other."""
    rows = bucket.documents.filter(kind=SETTINGS[name].kind or "", name="").values_list("text", flat=True)
    return rows.first() or "" if name in _ACCESS_SETTINGS else ""


def _widens_access(name: str, before: str, after: str, owner: str) -> bool:
    match name:
        case "policy":
            return may_allow_more(before, after)
        case "acl":
            return any(each.grantee != owner for each in set(read_acl(after, owner)) - set(read_acl(before, owner)))
        case "public_access_block":
            return bool(_active_blocks(before) - _active_blocks(after))
        case "ownership_controls":
            return "BucketOwnerEnforced" in before and "BucketOwnerEnforced" not in after
    return after not in ("", before)


def _active_blocks(text: str) -> set[str]:
    return {name for name, is_on in asdict(read_public_access(text)).items() if is_on} if text else set()


def is_restriction(name: str, entry: Entry) -> bool:
    """Return whether the setting may limit the access that other settings give."""
    try:
        return name == "public_access_block" or (name == "policy" and '"Deny"' in policy_text(entry))
    except Mistake:
        return False


def describe_settings(gateway: SettingsGateway, bucket: Bucket) -> Iterator[tuple[str, Any]]:
    """Yield the settings that the bucket has."""
    kinds = set(bucket.documents.values_list("kind", flat=True))
    for name, setting in ((name, each) for name, each in SETTINGS.items() if each.kind is None or each.kind in kinds):
        if setting.has_ids:
            found = {each: _read(gateway, bucket.name, setting, _query(each))[0] for each in _ids(bucket, setting)}
            yield name, {each: _value(name, text) for each, text in found.items()}
            continue
        text, minimum = _read(gateway, bucket.name, setting)
        if text and (value := _value(name, text)):
            yield name, value
        if minimum != _DEFAULT_MINIMUM_SIZE:
            yield MINIMUM_SIZE, minimum.decode()


def _apply(
    run: Run,
    bucket: str,
    name: str,
    entry: Entry,
    document: str | None,
    *,
    query: str = "",
    headers: Mapping[bytes, bytes] = _NO_HEADERS,
) -> None:
    """Put or remove a document. A request that changes nothing is undone, so that it has no side effects either."""
    setting = SETTINGS[name]

    def state() -> tuple[object, bytes]:
        text, minimum = _read(run.gateway, bucket, setting, query)
        return (documents.canonical(text) or None) if text else None, minimum

    def summary() -> str:
        text, minimum = _read(run.gateway, bucket, setting, query)
        suffix = "" if minimum == _DEFAULT_MINIMUM_SIZE else f" with {MINIMUM_SIZE} {minimum.decode()}"
        return text and one_line(_value(name, text)) + suffix

    before = state()
    wanted = None if document is None else documents.canonical(document)
    if before == (wanted, headers.get(_MINIMUM_SIZE_HEADER, _DEFAULT_MINIMUM_SIZE)):
        return
    if document is None and not setting.removal:
        advice = _INSTEAD_OF_REMOVAL.get(name, "Write the document that you want instead.")
        raise entry.conflict(f"This setting cannot be removed from a bucket that has it. {advice}")
    replaced = "" if before[0] is None else summary()
    with both_databases():
        if document is None and setting.removal.startswith("Delete"):
            run.gateway.call(setting.removal, bucket, query)
        else:
            run.gateway.call(f"Put{setting.subject}", bucket, query, document or setting.removal, headers)
        if state() == before:
            roll_back()
        elif document is None:
            run.note("remove", entry, before=replaced)
        else:
            if (stored := summary()) and name == "acl":
                run.require_restrictions(entry)
            run.note("create" if before[0] is None else "update", entry, stored, before=replaced)


def _read(gateway: SettingsGateway, bucket: str, setting: Setting, query: str = "") -> tuple[str, bytes]:
    """Return the document, or "", and the minimum size of a transition. S3's defaults count as no document."""
    if setting.kind and not BucketDocument.objects.filter(bucket__name=bucket, kind=setting.kind).exists():
        return "", _DEFAULT_MINIMUM_SIZE
    try:
        response = gateway.call(f"Get{setting.subject}", bucket, query)
    except S3Error as error:
        if error.status != 404:
            raise
        return "", _DEFAULT_MINIMUM_SIZE
    assert isinstance(response.body, bytes)
    return response.body.decode(), dict(response.headers).get(_MINIMUM_SIZE_HEADER, _DEFAULT_MINIMUM_SIZE)


def _document(name: str, entry: Entry, owner: str) -> str | None:
    """Return the body of the Put operation, or None for a removal."""
    operation = f"Put{SETTINGS[name].subject}"
    value: dict[str, object]
    if entry.is_null:
        return None
    match name:
        case "policy":
            return policy_text(entry)
        case "acl" if entry.is_scalar and not entry.text().lstrip().startswith("<"):
            return acl_document(owner, canned_acl(entry.choice(*sorted(CANNED_BUCKET_ACLS)), owner, owner)).decode()
        case "versioning":
            status = entry.choice("enabled", "suspended", "true", "false")
            if status == "false":
                return None
            value = {"Status": "Suspended" if status == "suspended" else "Enabled"}
        case "object_lock" if entry.is_scalar:
            if not entry.boolean():
                return None
            value = {"ObjectLockEnabled": "Enabled"}
        case "tags":
            if not (tags := entry.mapping()):
                return None
            value = {"TagSet": [_tag(key, each) for key, each in tags.items()]}
        case _:
            return documents.to_xml(operation, entry)
    return json_to_xml(operation, json.dumps(value))


def _tag(key: str, entry: Entry) -> dict[str, str]:
    """Return a tag, or explain why S3 refuses it. S3's own message names neither the tag nor the reason."""
    value = entry.text()
    if character := next((each for each in key + value if not is_valid_tag_text(each)), None):
        name = f"U+{ord(character):04X} {unicodedata.name(character, '')}".strip()
        is_composable = is_valid_tag_text(unicodedata.normalize("NFC", key + value))
        advice = "Write the letter and its accent as one character (NFC)." if is_composable else "Remove it."
        raise entry.mistake(f"A tag cannot contain the character {name}. {advice}")
    try:
        validate_tags([(key, value)])
    except S3Error:
        raise entry.mistake(
            f"A tag needs a name of 1 to {MAX_KEY_CHARACTERS} characters that does not begin with `aws:`, and a value "
            f"of at most {MAX_VALUE_CHARACTERS}."
        ) from None
    return {"Key": key, "Value": value}


def policy_text(entry: Entry) -> str:
    """Return a policy's JSON. The entry is either its fields or its text."""
    if not entry.is_scalar:
        return json.dumps(entry.json_value())
    try:
        if not isinstance(json.loads(entry.text()), dict):
            raise ValueError("it is not an object")
    except (ValueError, RecursionError) as error:
        raise entry.mistake(f"The policy is not valid JSON: {error}.") from None
    return entry.text()


def _value(name: str, text: str) -> Any:
    match name:
        case "policy":
            return json.loads(text)
        case "versioning":
            return read_xml(text).findtext("Status", "").lower()
        case "tags":
            return {tag.findtext("Key", ""): tag.findtext("Value", "") for tag in read_xml(text).iter("Tag")}
    subject = SETTINGS[name].subject
    value = documents.from_xml(f"Put{subject}", f"Get{subject}", text)
    return True if value == {"ObjectLockEnabled": "Enabled"} else value


def _ids(bucket: Bucket, setting: Setting) -> list[str]:
    return list(bucket.documents.filter(kind=setting.kind or "").order_by("name").values_list("name", flat=True))


def _query(configuration_id: str) -> str:
    return f"id={quote(configuration_id, safe='')}"
