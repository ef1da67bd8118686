"""Reads MinIO's identities. The export contains secret keys, so it is only ever held in memory."""

from __future__ import annotations

import hmac
import io
import json
import zipfile
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final, Protocol

from anvil.s3.errors import FatalError, S3ResponseError
from anvil.s3.request_signing import Credential
from anvil_cli.minio_import.entities import (
    DOCUMENT,
    EXPIRATION,
    FINGERPRINT,
    PARENT,
    EntityKind,
    EntityName,
    Fields,
    SourceEntity,
    account_fields,
    document_field,
    link_fields,
    linked,
    status_field,
)
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.errors import UnreadableData, parsing
from anvil_cli.minio_volume.identities import StoredIdentities, read_identities
from anvil_cli.minio_volume.server_settings import ROOT_ACCESS, ServerSettings, parse_exported_settings
from anvil_cli.minio_volume.source import MinioVolume
from anvil_cli.s3_import.minio_admin import REFUSALS, MinioAdminClient
from anvil_cli.s3_import.report import ImportOutcome, ImportReport
from dataplane.access.policy.minio import effective_identity_policy, uses_user_name
from dataplane.errors import MalformedPolicy

PROVIDER_KINDS: Final = ("ldap", "openid")
_FILES: Final = ("policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings", "stsuser_mappings")
_MAX_EXPORT_BYTES: Final = 256 << 20
_PROVIDER_CLAIMS: Final = frozenset(("ldapUser", "ldapUsername", "sub", "iss", "roleArn"))
_SITE_REPLICATOR: Final = "site-replicator-0"
"""The service account with which other sites administer a MinIO. It must not have that power at the target."""
_DISABLED_KEY: Final = {"status": "off", "secretKey": "", "parent": ""}
_PLACEHOLDERS: Final[dict[str, tuple[EntityKind, dict[str, str]]]] = {
    "policies": (EntityKind.POLICY, {}),
    "users": (EntityKind.USER, _DISABLED_KEY),
    "groups": (EntityKind.GROUP, {"status": "disabled"}),
    "svcaccts": (EntityKind.SERVICE_ACCOUNT, _DISABLED_KEY),
    "user_mappings": (EntityKind.USER, {}),
    "group_mappings": (EntityKind.GROUP, {}),
    "stsuser_mappings": (EntityKind.USER, {}),
}
"""For each file, the kind of entity, and a substitute that keeps an unreadable record from looking like a deletion."""


@dataclass(frozen=True, slots=True)
class SourceIdentities:
    entities: dict[EntityName, SourceEntity]
    external: dict[EntityName, str]
    """The users and groups of identity providers, with the names of their policies."""
    is_root: bool
    """Whether the export was read with the root user's key."""


class IdentitySource(Protocol):
    def read(self, target_key: Credential) -> SourceIdentities:
        """Read all identities, or raise `CommandFailed`. The target's key makes the fingerprints of secret keys."""

    def root_key(self, identities: SourceIdentities, report: ImportReport) -> Credential | None:
        """Return MinIO's root key, or report why it is unknown."""

    def has_provider(self, kind: str) -> bool: ...

    def report_settings(self, report: ImportReport) -> None:
        """Report the stored settings and files that the import does not apply."""


@dataclass(frozen=True, slots=True)
class ServerIdentities:
    admin: MinioAdminClient

    def read(self, target_key: Credential) -> SourceIdentities:
        return _read_export(self.admin, target_key.secret_key)

    def root_key(self, identities: SourceIdentities, report: ImportReport) -> Credential | None:
        if identities.is_root:
            return self.admin.credential
        detail = "it cannot be checked with another key; import with the root key, or use --skip root-key"
        report.add(ImportOutcome.LEFT_OUT, "root key", detail)
        return None

    def has_provider(self, kind: str) -> bool:
        return any(each.get("enabled") for each in self.admin.get(f"idp-config/{kind}", sealed=True) or ())

    def report_settings(self, report: ImportReport) -> None:
        with report.attempt("settings"):
            try:
                _report_omitted(parse_exported_settings(self.admin.exported_settings()), report)
            except S3ResponseError as error:
                if error.http_status not in REFUSALS:
                    raise
                detail = f"they cannot be read ({error.code}); use a key with admin:ConfigUpdate, or --skip settings"
                report.add(ImportOutcome.LEFT_OUT, "settings", detail)


@dataclass(frozen=True, slots=True)
class VolumeIdentities:
    volume: MinioVolume
    target_locks_root: bool = False
    """Whether the target applies the volume's `root_access=off` when it starts."""

    def read(self, target_key: Credential) -> SourceIdentities:
        stored = read_identities(self.volume.configuration, self.volume.secrets)
        root = self.volume.secrets.root_user or target_key.access_key
        for account in stored.files["svcaccts"].values():
            if account["parent"] == root and not self.volume.server_settings.allows_root:
                account["rejection"] = "root_access is off"
        _find_malformed(stored)
        for file, name in stored.unreadable:
            stored.files[file][name] = _PLACEHOLDERS[file][1]
        with parsing("an identity"):
            identities = parse_export(stored.files, root, target_key.secret_key)
        _refuse_unreadable(identities.entities, stored.unreadable)
        return identities

    def root_key(self, identities: SourceIdentities, report: ImportReport) -> Credential | None:
        if (secrets := self.volume.secrets).root_user and secrets.root_password:
            return Credential(secrets.root_user, secrets.root_password)
        detail = "no volume holds it; to check that the target has it, set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD"
        report.add(ImportOutcome.CHANGED, "root key", detail)
        return None

    def has_provider(self, kind: str) -> bool:
        return self.volume.server_settings.has_provider(kind)

    def report_settings(self, report: ImportReport) -> None:
        advice = "check whether you need it, and then use --skip settings"
        with report.attempt("settings"):
            _report_omitted(self.volume.server_settings, report, target_locks_root=self.target_locks_root)
        with report.attempt(SYSTEM_DIRECTORY):
            for path in self.volume.unknown_files():
                report.add(ImportOutcome.LEFT_OUT, SYSTEM_DIRECTORY, f"it has the unknown file {path}; {advice}")
        for bucket in self.volume.bucket_names():
            with report.attempt(f"{bucket}?settings"):
                for name in self.volume.configuration.unknown_bucket_fields(bucket):
                    report.add(ImportOutcome.LEFT_OUT, f"{bucket}?{name}", f"it is an unknown field; {advice}")

    def setting_fingerprints(self, identities: SourceIdentities, target_key: Credential) -> dict[str, str]:
        """Return a fingerprint of each setting and provider that no import applies, by its name in the report."""
        settings = self.volume.server_settings
        values: dict[str, object] = {
            f"setting {each.name}": settings.stored_values(each.name) for each in settings.omitted()
        }
        for kind in filter(settings.has_provider, PROVIDER_KINDS):
            values[f"providers ({kind})"] = settings.stored_values(f"identity_{kind}")
        values |= {str(entity): policies for entity, policies in identities.external.items()}
        key = target_key.secret_key.encode()  # The values may be passwords.
        return {name: hmac.digest(key, json.dumps(value).encode(), "sha256").hex() for name, value in values.items()}


def _report_omitted(settings: ServerSettings, report: ImportReport, *, target_locks_root: bool = False) -> None:
    for name, detail, may_protect in settings.omitted():
        if name == ROOT_ACCESS and target_locks_root:
            report.add(ImportOutcome.CHANGED, f"setting {name}", "the node locks out root, or warns if it does not")
        else:
            report.add(ImportOutcome.LEFT_OUT if may_protect else ImportOutcome.CHANGED, f"setting {name}", detail)


def _find_malformed(stored: StoredIdentities) -> None:
    """Convert each record with nested values on its own, so that a malformed one cannot fail the others."""
    for file in ("policies", "svcaccts"):
        for name, record in stored.files[file].items():
            try:
                with parsing("its record"):
                    parse_export({each: {} for each in _FILES} | {file: {name: record}}, "", "")
            except UnreadableData as error:
                stored.unreadable[file, name] = str(error)


def _refuse_unreadable(entities: dict[EntityName, SourceEntity], unreadable: dict[tuple[str, str], str]) -> None:
    """Refuse the entities whose records cannot be read, and the users whom such a record may restrict."""
    for (file, name), reason in unreadable.items():
        if entity := entities.get(EntityName(_PLACEHOLDERS[file][0], name)):
            entity.refusal = reason
    for name in (name for file, name in unreadable if file == "groups"):
        group = EntityName(EntityKind.GROUP, name)
        policies = [entities[each] for each in linked(entities[group].fields)]
        may_deny = any(each.refusal or '"Deny"' in each.fields[DOCUMENT] for each in policies)
        if may_deny or ("group_mappings", name) in unreadable:
            for user in (entity for each, entity in entities.items() if each.kind is EntityKind.USER):
                user.refusal = user.refusal or f"the {group} cannot be read, and may restrict it; correct that first"


def _read_export(admin: MinioAdminClient, fingerprint_key: str) -> SourceIdentities:
    """Read all identities. Raises `FatalError` for an incomplete export, whose gaps would look like deletions."""
    try:
        archive = admin.request("GET", "export-iam")
    except S3ResponseError as error:
        advice = "use the root key of a MinIO server, or copy only the buckets with `anvil import s3`"
        if "empty actions" in str(error):
            advice = "MinIO cannot export a policy with NotAction, so rewrite such policies with Action"
        # MinIO's message can quote the stored files, which hold secrets.
        raise FatalError(f"the source does not export its identities ({error.code}); {advice}") from None
    caller = "" if admin.credential.session_token else admin.credential.access_key
    try:
        with zipfile.ZipFile(io.BytesIO(archive)) as opened:
            if sum(each.file_size for each in opened.infolist()) > _MAX_EXPORT_BYTES:
                raise FatalError(f"the source's identities exceed {_MAX_EXPORT_BYTES >> 20} MiB; use --skip identities")
            files = {name: json.loads(opened.read(f"iam-assets/{name}.json")) or {} for name in _FILES}
        return parse_export(files, caller, fingerprint_key)
    except (zipfile.BadZipFile, KeyError, ValueError, TypeError, AttributeError) as error:
        raise FatalError(  # The text of the error could quote a secret.
            f"the source's export of identities is incomplete or has an unknown format ({type(error).__name__}); "
            "try again, or use --skip identities"
        ) from None


def parse_export(files: dict[str, Any], caller: str, fingerprint_key: str) -> SourceIdentities:
    """Convert the files of an export that was requested with the access key `caller`."""
    users, groups, accounts = files["users"], files["groups"], files["svcaccts"]
    root = "" if caller in users or caller in accounts else caller

    def attached(mappings: str, name: str) -> Fields:
        names = map(str.strip, files[mappings].get(name, {}).get("policy", "").split(","))
        return link_fields(EntityKind.POLICY, (each for each in names if each in files["policies"]))

    entities = {
        EntityName(EntityKind.POLICY, name): SourceEntity(document_field(document))
        for name, document in files["policies"].items()
    }
    for name, user in users.items():
        fields = status_field(user["status"]) | attached("user_mappings", name)
        entities[EntityName(EntityKind.USER, name)] = SourceEntity(fields, user["secretKey"])
    for name, group in groups.items():
        fields = status_field(group["status"]) | attached("group_mappings", name)
        entities[EntityName(EntityKind.GROUP, name)] = SourceEntity(fields)
        for member in users.keys() & (group.get("members") or ()):
            entities[EntityName(EntityKind.USER, member)].fields |= link_fields(EntityKind.GROUP, [name])
    for name, account in accounts.items():
        if name != _SITE_REPLICATOR:
            entities[EntityName(EntityKind.SERVICE_ACCOUNT, name)] = _service_account(account, users, root)
    for each, entity in entities.items():
        _check_document(entity)
        if each.has_key:
            message = f"import\0{each}\0{entity.secret_key}".encode()
            entity.fields[FINGERPRINT] = hmac.digest(fingerprint_key.encode(), message, "sha256").hex()
    external = {
        each: mapping.get("policy", "")
        for file in ("user_mappings", "stsuser_mappings", "group_mappings")
        for name, mapping in files[file].items()
        if (each := EntityName(_PLACEHOLDERS[file][0], name)) not in entities
    }
    return SourceIdentities(entities, external, bool(root))


def _service_account(account: dict[str, Any], users: dict[str, Any], root: str) -> SourceEntity:
    parent, claims, policy = account["parent"], account.get("claims") or {}, account.get("sessionPolicy") or {}
    belongs_to_root = bool(root) and parent == root
    fields = status_field(account["status"]) | account_fields(account) | {PARENT: "" if belongs_to_root else parent}
    # MinIO stores the policies `null` and `{}` with all fields empty, and such a key has its parent's rights.
    if policy.get("Version") or policy.get("ID") or policy.get("Statement") is not None:
        fields |= document_field(policy, empty_denies=True)
    entity = SourceEntity(fields, account["secretKey"])
    if rejection := account.get("rejection"):
        entity.fields |= status_field("off")
        entity.differences.append(f"it is disabled, because MinIO rejects it: {rejection}")
    if policy.get("Statement") == [] and not policy.get("Version"):
        entity.differences.append("its empty policy allows nothing, although older releases of MinIO ignored it")
    entity.is_expired = bool(fields[EXPIRATION]) and datetime.fromisoformat(fields[EXPIRATION]) <= datetime.now(UTC)
    if _PROVIDER_CLAIMS & claims.keys():
        entity.refusal = f"its parent {parent} belongs to an identity provider; create the key again at the target"
    elif parent not in users and not belongs_to_root:
        advice = "if that is the root user, import with the root key, which a volume gets from MINIO_ROOT_USER"
        entity.refusal = f"its parent {parent} is not a MinIO user; {advice}"
    elif belongs_to_root and uses_user_name(fields.get(DOCUMENT, "")):
        entity.refusal = "its policy depends on the root user's name, which differs here; use a fixed value instead"
    if '"admin:' in fields.get(DOCUMENT, "") or (belongs_to_root and fields[EXPIRATION]):
        entity.differences.append("a key with a policy or an expiration cannot change identities at the target")
    return entity


def _check_document(entity: SourceEntity) -> None:
    if DOCUMENT in entity.fields:
        try:
            entity.differences += sorted(effective_identity_policy(entity.fields[DOCUMENT]).differences)
        except MalformedPolicy as error:
            entity.refusal = str(error)
