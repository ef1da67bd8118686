"""Parses and serializes `ServerSideEncryptionConfiguration`, a bucket's default encryption for new objects."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from dataplane.runtime.parsed_documents import cached_parser
from s3gateway.http.errors import invalid_argument
from s3gateway.xml.reader import Element, parse
from s3gateway.xml.writer import XmlWriter

_ROOT: Final = "ServerSideEncryptionConfiguration"
_DEFAULT: Final = "ApplyServerSideEncryptionByDefault"
_BLOCKED: Final = "BlockedEncryptionTypes"
_MAX_KEY_CHARACTERS: Final = 2048


@dataclass(frozen=True, slots=True)
class DefaultEncryption:
    algorithm: str = "AES256"
    """The encryption algorithm: `AES256`, `aws:kms` or `aws:kms:dsse`."""
    key: str = ""
    """The KMS key as submitted: an ID, an alias or an ARN. The key need not exist yet."""
    bucket_key: bool = False
    refuses_customer_keys: bool = False


SSE_S3_DEFAULT: Final = DefaultEncryption()
"""The default for buckets without an encryption configuration, which is SSE-S3."""


def parse_default_encryption(root: Element) -> DefaultEncryption:
    """Parse a `ServerSideEncryptionConfiguration`. Raises MalformedXML or InvalidArgument."""
    rules = list(root.all("Rule"))
    root.require_name(_ROOT)
    if len(rules) != 1:
        raise root.malformed("needs exactly one <Rule>")
    (rule,) = rules
    default, blocked = rule.child(_DEFAULT), rule.child(_BLOCKED)
    algorithm, key = "AES256", ""
    if default is not None:
        algorithm, key = default.text_of("SSEAlgorithm") or "", default.text_of("KMSMasterKeyID") or ""
    elif blocked is None and rule.child("BucketKeyEnabled") is None:
        raise rule.malformed("needs <ApplyServerSideEncryptionByDefault>")
    if algorithm not in ("AES256", "aws:kms", "aws:kms:dsse") or len(key) > _MAX_KEY_CHARACTERS:
        raise rule.malformed(
            f"needs AES256 or aws:kms in <SSEAlgorithm>, and a key ID of at most {_MAX_KEY_CHARACTERS} characters"
        )
    if key and algorithm == "AES256":
        raise invalid_argument(
            "KMSMasterKeyID",
            key,
            "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms or aws:kms:dsse",
        )
    types = set() if blocked is None else {element.text.strip() for element in blocked.all("EncryptionType")}
    if not types <= {"NONE", "SSE-C"} or len(types) > 1:
        raise rule.malformed("needs either NONE or SSE-C in <EncryptionType>")
    return DefaultEncryption(algorithm, key, _flag(rule, "BucketKeyEnabled"), "SSE-C" in types)


def default_encryption_document(default: DefaultEncryption) -> bytes:
    xml = XmlWriter(_ROOT)
    xml.open("Rule")
    xml.open(_DEFAULT)
    xml.text("SSEAlgorithm", default.algorithm)
    xml.optional("KMSMasterKeyID", default.key or None)
    xml.close(_DEFAULT)
    xml.flag("BucketKeyEnabled", default.bucket_key)
    if default.refuses_customer_keys:
        xml.open(_BLOCKED)
        xml.text("EncryptionType", "SSE-C")
        xml.close(_BLOCKED)
    xml.close("Rule")
    return xml.document()


@cached_parser
def read_default_encryption(text: str) -> DefaultEncryption:
    """Parse and cache a stored encryption configuration."""
    return parse_default_encryption(parse(text.encode()))


def _flag(rule: Element, name: str) -> bool:
    value = rule.text_of(name, "false")
    if value not in ("true", "false"):
        raise rule.malformed(f"needs true or false in <{name}>")
    return value == "true"
