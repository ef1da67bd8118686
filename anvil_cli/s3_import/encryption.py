"""Reproduces the source's server-side encryption for copied objects and for the bucket's default."""

from __future__ import annotations

import threading
from typing import Final
from xml.etree.ElementTree import Element

from anvil.s3.client import ObjectPath
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import S3ResponseError
from anvil_cli.s3_import.context import ImportContext
from anvil_cli.s3_import.documents import element, read_xml, xml_text
from anvil_cli.s3_import.report import ImportOutcome

SSE: Final = "x-amz-server-side-encryption"
KMS_KEY: Final = "x-amz-server-side-encryption-aws-kms-key-id"
_BUCKET_KEY: Final = "x-amz-server-side-encryption-bucket-key-enabled"
_DEFAULT: Final = "Rule/ApplyServerSideEncryptionByDefault"


def uses_kms(reply: BufferedResponse) -> bool:
    return reply.header(SSE).startswith("aws:kms")


def default_encryption_xml(root: Element | None, key: str | None = None) -> str | None:
    """Return a normalized default encryption document, with `key` if given. Plain SSE-S3 is normalized to None."""
    if root is None:
        return None
    fields = {"SSEAlgorithm": root.findtext(f"{_DEFAULT}/SSEAlgorithm") or "AES256"}
    if key := root.findtext(f"{_DEFAULT}/KMSMasterKeyID") if key is None else key:
        fields["KMSMasterKeyID"] = key
    rule = element("Rule", element("ApplyServerSideEncryptionByDefault", **fields))
    if root.findtext("Rule/BlockedEncryptionTypes/EncryptionType") == "SSE-C":
        rule.append(element("BlockedEncryptionTypes", EncryptionType="SSE-C"))
    elif fields["SSEAlgorithm"] == "AES256":
        return None
    if root.findtext("Rule/BucketKeyEnabled") == "true":
        rule.extend(element("Rule", BucketKeyEnabled="true"))
    return xml_text(element("ServerSideEncryptionConfiguration", rule))


class EncryptionMapper:
    """Maps the source's encryption settings and KMS keys to those of the target. It is thread-safe."""

    def __init__(self, context: ImportContext) -> None:
        self._context = context
        self._keys: dict[str, str] = {}
        self._lock = threading.Lock()
        self._source_uses_kms = False
        self._target_default: Element | None = None

    def wanted_default(self) -> str | None:
        """Return the source's default encryption, with a key of the target."""
        context = self._context
        root = read_xml(context.source, context.path, "encryption")
        self._source_uses_kms = _is_kms(root)
        key = "" if root is None else root.findtext(f"{_DEFAULT}/KMSMasterKeyID", "")
        try:
            return default_encryption_xml(root, self._target_key(key, context.probe))
        except S3ResponseError as error:
            # A policy that denies writes also denies the look-up. An earlier run may have chosen the key.
            present = read_xml(context.target, context.path, "encryption")
            if error.http_status != 403 or present is None or not _is_kms(present):
                raise
            chosen = present.findtext(f"{_DEFAULT}/KMSMasterKeyID", "")
            if chosen not in ("", f"alias/{_key_name(key)}"):
                raise
            return default_encryption_xml(root, chosen)

    def read_target_default(self) -> None:
        self._target_default = read_xml(self._context.target, self._context.path, "encryption")

    def headers(self, place: ObjectPath, reply: BufferedResponse, changes: list[str]) -> dict[str, str]:
        """Return the headers for the copy of the object that `reply` describes, and add to `changes` what differs."""
        if uses_kms(reply):
            wanted = {KMS_KEY: self._target_key(reply.header(KMS_KEY), place), _BUCKET_KEY: reply.header(_BUCKET_KEY)}
            return {SSE: reply.header(SSE)} | {name: value for name, value in wanted.items() if value}
        if self._target_default is None:
            if reply.header(SSE):
                changes.append("it is not encrypted, because the target runs with ENCRYPT_AT_REST=false")
            return {}
        if not _is_kms(self._target_default):
            return {SSE: "AES256"} if reply.header(SSE) else {}
        if self._source_uses_kms:
            return {SSE: "AES256"}  # The object is exempt from this default at the source too.
        changes.append("it is encrypted with SSE-KMS, the default of the target bucket")
        return {}

    def _target_key(self, source_key: str, place: ObjectPath) -> str:
        """Return the target's key of the same name, or "" for its default key."""
        name = _key_name(source_key)
        with self._lock:
            if name and name not in self._keys:
                self._keys[name] = f"alias/{name}" if self._exists(name, place) else ""
                if not self._keys[name]:
                    detail = f"the target has no encryption key named {name!r}, so its default key is used instead"
                    self._context.report.add(ImportOutcome.CHANGED, self._context.setting_name("encryption"), detail)
            return self._keys.get(name, "")

    def _exists(self, name: str, place: ObjectPath) -> bool:
        """Return whether the target has the named KMS key.

        S3 cannot look up keys, so this starts and aborts an upload.
        """
        target = self._context.target
        try:
            upload = target.start_upload(place, {SSE: "aws:kms", KMS_KEY: f"alias/{name}"})
        except S3ResponseError as error:
            if error.code == "KMS.NotFoundException":
                return False
            raise
        target.abort_upload(upload)
        return True


def _key_name(given: str) -> str:
    return given.rpartition(":")[2].removeprefix("key/").removeprefix("alias/")


def _is_kms(root: Element | None) -> bool:
    return root is not None and root.findtext(f"{_DEFAULT}/SSEAlgorithm", "").startswith("aws:kms")
