"""Creates, updates and deletes tenants' webhooks, and decrypts their signing secrets.

A new secret is returned once in plaintext. After that it is decrypted only to sign messages. A URL that may
contain a token is encrypted too, unless a node before 0.5 still has to read it.
"""

from __future__ import annotations

import copy
import re
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from django.db import IntegrityError, connection, transaction

from anvil.s3.endpoints import redact_url
from control.models import AuditEntry, DisabledBy, Region, Tenant, Webhook
from control.models.webhook import URL_LIMIT_CHARACTERS
from control.naming import validate_name
from control.services import audit
from control.services.accounts import revoked_secrets
from control.services.accounts.credentials import new_secret_key
from control.services.accounts.destination_pause import wake_on_commit
from control.services.accounts.rest_tokens import has_nodes_before_0_5
from control.services.constraints import violated_constraint
from control.services.origin import AuditOrigin
from dataplane.access.key_rules import validate_secret_key
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import AlreadyExists, EncryptionKeyMissing, InvalidArgument, NoSuchResource, QuotaExceeded
from dataplane.metadata.journal.journal_reader import BRANCH_SEPARATOR
from dataplane.metadata.models import JournalCursorRow
from dataplane.notifications.brokers.address import (
    BROKER_KINDS,
    HTTP_KIND,
    destination_kind,
    parse_broker_url,
    require_library,
    validate_names,
)
from dataplane.notifications.deferred import webhook_of
from dataplane.notifications.delivery import WebhookEndpoint

WEBHOOKS_PER_TENANT_LIMIT = 100
CREDENTIAL_LIMIT_CHARACTERS = 8000

_AUDITED = ("name", "enabled", "paused", "lacks_variables", "key_id", "has_credential")
_TRUST_OPTIONS = ("tls_verify", "ca_file", "advertised", "sasl")
"""The options of a broker that affect who can obtain its password."""
_URL_FIELDS = ("url", "sealed_url", "url_key_id")
_CREDENTIAL_OF_OTHER_SERVER = (
    "the stored credential is for another server, or for other security settings. Supply the credential "
    "together with the new URL (--credential-file on the command line), or remove it (--no-credential)."
)
_INVALID_URL_CHARACTER = re.compile(r"[^\x21-\x7e]")


@dataclass(frozen=True, slots=True)
class IssuedWebhook:
    """A webhook with its plaintext secret, to be shown once."""

    webhook: Webhook
    secret: str = field(repr=False)


def create(
    tenant: Tenant, name: str, url: str, *, key_ring: KeyRing, origin: AuditOrigin, credential: str = ""
) -> IssuedWebhook:
    """Create a webhook with a new signing secret.

    Raises `InvalidArgument`, `AlreadyExists`, `QuotaExceeded` or `NoSuchResource`.
    """
    validate_name(name, argument="webhook name")
    return _create(tenant, name, url, credential, key_ring=key_ring, origin=origin)


def ensure(tenant: Tenant, name: str, url: str, credential: str, *, key_ring: KeyRing, origin: AuditOrigin) -> Webhook:
    """Create or update, and enable, a target from the environment. A paused one stays paused."""
    with transaction.atomic():
        Tenant.objects.select_for_update(no_key=True).get(pk=tenant.pk)  # Several nodes may start at once.
        row = tenant.webhooks.filter(name=name).first()
        if row is None:
            return _create(tenant, name, url, credential, key_ring=key_ring, origin=origin).webhook
        stored = readable_url(row, key_ring=key_ring), decrypt_credential(row, key_ring=key_ring)
        changed = None if stored == (url, credential) else credential
        return update(row, url=url, enabled=True, credential=changed, key_ring=key_ring, origin=origin)


def _create(
    tenant: Tenant, name: str, url: str, credential: str, *, key_ring: KeyRing, origin: AuditOrigin
) -> IssuedWebhook:
    _validate_destination(url)
    secret = new_secret_key()
    try:
        with transaction.atomic():
            owner = Tenant.objects.select_for_update(no_key=True).filter(pk=tenant.pk).first()
            if owner is None:
                raise NoSuchResource("tenant", tenant.name)
            if owner.webhooks.count() >= WEBHOOKS_PER_TENANT_LIMIT:
                raise QuotaExceeded("The number of webhooks of a tenant", WEBHOOKS_PER_TENANT_LIMIT)
            webhook = Webhook(tenant=owner, name=name)
            _set_url(webhook, url, key_ring)
            webhook.key_id, webhook.sealed_secret = key_ring.seal(secret.encode(), secret_context(webhook))
            _seal_credential(webhook, credential, key_ring)
            _require_user(webhook)
            webhook.save()
            _record(origin, "webhook.create", webhook, after=_snapshot(webhook))
    except IntegrityError as error:
        if violated_constraint(error) == "webhook_tenant_name_unique":
            raise AlreadyExists("webhook", f"{tenant.name}/{name}") from error
        raise
    return IssuedWebhook(webhook, secret)


def update(
    webhook: Webhook,
    *,
    origin: AuditOrigin,
    url: str | None = None,
    enabled: bool | None = None,
    paused: bool | None = None,
    credential: str | None = None,
    key_ring: KeyRing | None = None,
) -> Webhook:
    """Set the given fields. Waiting messages go to the new URL; disabling discards them, and pausing keeps them.

    `url` and `credential` need `key_ring`. An empty credential removes the stored one. A stored credential is never
    sent to another server, so such a change of the URL needs `credential` too.
    """
    if url is not None:
        assert key_ring is not None
        _validate_destination(url, is_new=url != readable_url(webhook, key_ring=key_ring))
        if destination_kind(url) != destination_kind(webhook.url):
            reason = f"rules refer to this destination as {webhook.minio_arn}; create a new one for another protocol."
            raise _invalid_url(url, reason)
    with transaction.atomic():
        row = _locked(webhook)
        before = _snapshot(row)
        has_new_url = False
        if url is not None and key_ring is not None and url != (former_url := readable_url(row, key_ring=key_ring)):
            if row.has_credential and credential is None and not is_same_server(former_url, url):
                raise _invalid_url(url, _CREDENTIAL_OF_OTHER_SERVER)
            _set_url(row, url, key_ring)
            has_new_url = True
        if enabled is not None and enabled != row.enabled:
            row.enabled, row.disabled_by = enabled, DisabledBy.ADMINISTRATOR
        if (row.paused and paused is False) or (row.lacks_variables and enabled is not None):
            wake_on_commit(row)
        row.lacks_variables &= enabled is None
        row.paused = row.paused if paused is None else paused
        if credential is not None:
            assert key_ring is not None
            _seal_credential(row, credential, key_ring)
        _require_user(row)
        after = _snapshot(row) | ({"credential_replaced": True} if credential else {})
        if has_new_url:
            after["url_changed"] = True  # The redacted URLs may be equal.
        if has_new_url or credential is not None:
            row.is_failing = None
        if after != before:
            states = ["enabled", "disabled_by", "paused", "lacks_variables", "is_failing"]
            row.save(update_fields=[*_URL_FIELDS, "credential_key_id", "sealed_credential", *states])
            _record(origin, "webhook.update", row, before=before, after=after)
    return row


def reset_secret(webhook: Webhook, *, key_ring: KeyRing, origin: AuditOrigin, secret: str = "") -> IssuedWebhook:
    """Replace the webhook's signing secret, by default with a random one. It also signs the queued messages."""
    validate_secret_key(secret := secret or new_secret_key())
    with transaction.atomic():
        row = _locked(webhook)
        replaced = copy.copy(row)
        row.key_id, row.sealed_secret = key_ring.seal(secret.encode(), secret_context(row))
        row.save(update_fields=["key_id", "sealed_secret"])
        entry = _record(origin, "webhook.reset_secret", row, before=_snapshot(replaced), after=_snapshot(row))
        _record_revocation(replaced, entry)
    return IssuedWebhook(row, secret)


def delete(webhook: Webhook, *, origin: AuditOrigin) -> None:
    """Delete a webhook, discarding its queued messages.

    Notification configurations that refer to it send nothing until a webhook with the same name is created.
    """
    with transaction.atomic():
        row = _locked(webhook)
        _record_revocation(row, _record(origin, "webhook.delete", row, before=_snapshot(row)))
        row.delete()


def _record_revocation(webhook: Webhook, entry: AuditEntry) -> None:
    holder = revoked_secrets.webhook_holder(str(webhook))
    revoked_secrets.record(holder, entry, lambda key_ring: decrypt_secret(webhook, key_ring=key_ring))


def endpoint_of(webhook: Webhook, *, key_ring: KeyRing) -> WebhookEndpoint:
    """Return what a delivery needs. Raises `EncryptionKeyMissing` or `DecryptionError`."""
    return WebhookEndpoint(
        decrypt_url(webhook, key_ring=key_ring),
        decrypt_secret(webhook, key_ring=key_ring),
        decrypt_credential(webhook, key_ring=key_ring),
        is_known_to_work=webhook.is_failing is False,
        name=str(webhook),
    )


def decrypt_secret(webhook: Webhook, *, key_ring: KeyRing) -> str:
    """Decrypt the webhook's signing secret. Raises `EncryptionKeyMissing` or `DecryptionError`."""
    return key_ring.open(webhook.key_id, bytes(webhook.sealed_secret), secret_context(webhook)).decode()


def decrypt_credential(webhook: Webhook, *, key_ring: KeyRing) -> str:
    """Return the token or password, or "" if there is none. Raises `EncryptionKeyMissing` or `DecryptionError`."""
    if webhook.sealed_credential is None:
        return ""
    sealed = bytes(webhook.sealed_credential)
    return key_ring.open(webhook.credential_key_id, sealed, credential_context(webhook)).decode()


def decrypt_url(webhook: Webhook, *, key_ring: KeyRing) -> str:
    """Return the complete URL. Raises `EncryptionKeyMissing` or `DecryptionError`."""
    if webhook.sealed_url is None:
        return webhook.url
    return key_ring.open(webhook.url_key_id, bytes(webhook.sealed_url), url_context(webhook)).decode()


def readable_url(webhook: Webhook, *, key_ring: KeyRing) -> str:
    """Return the complete URL, or the redacted one if its key is lost, so that it can still be shown and replaced."""
    try:
        return decrypt_url(webhook, key_ring=key_ring)
    except EncryptionKeyMissing, DecryptionError:
        return webhook.url


def seal_plain_urls(key_ring: KeyRing) -> bool:
    """Encrypt the URLs that were stored for nodes before 0.5, and return whether there were any.

    Raises `OperationalError` if the table is in use, because a running backup would keep the plain rows alive.
    """
    plain = Webhook.objects.filter(sealed_url=None)
    if all(row.url == row.redacted_url for row in plain.only("url").order_by()) or not _may_seal_urls():
        return False
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("LOCK TABLE control_webhook NOWAIT")
        for row in (each for each in plain if each.url != each.redacted_url):
            _set_url(row, row.url, key_ring)
            row.save(update_fields=_URL_FIELDS)
        # This rewrites the table without the replaced rows. VACUUM FULL keeps them while an older transaction runs.
        column_type = Webhook._meta.get_field("url").db_type(connection)
        cursor.execute(f"ALTER TABLE control_webhook ALTER url TYPE {column_type} USING url || ''")
    return True


def _set_url(webhook: Webhook, url: str, key_ring: KeyRing) -> None:
    webhook.url, webhook.url_key_id, webhook.sealed_url = url, "", None
    if url != webhook.redacted_url and _may_seal_urls():
        webhook.url_key_id, webhook.sealed_url = key_ring.seal(url.encode(), url_context(webhook))
        webhook.url = webhook.redacted_url


def _may_seal_urls() -> bool:
    """Return whether no node before 0.5 remains, and then keep them out: they would send events to the redacted URL."""
    with transaction.atomic():
        # The lock makes the registration of such a node wait, and then fail.
        regions = list(Region.objects.select_for_update(no_key=True).filter(has_encrypted_content=False).order_by("pk"))
        if has_nodes_before_0_5():
            return False
        Region.objects.filter(pk__in=[region.pk for region in regions]).update(has_encrypted_content=True)
    return True


def is_same_server(url: str, other: str) -> bool:
    """Return whether two valid URLs reach the same server with the same protection, and may thus share a secret."""
    return url == other or _server_identity(url) == _server_identity(other)


def _server_identity(url: str) -> tuple[object, ...]:
    if destination_kind(url) == HTTP_KIND:
        parts = urlsplit(url)
        return parts.scheme, parts.hostname, parts.port or (443 if parts.scheme == "https" else 80)
    address = parse_broker_url(url)
    return address.kind, address.tls, set(address.servers), *map(address.options.get, _TRUST_OPTIONS)


def _snapshot(webhook: Webhook) -> dict[str, object]:
    return audit.snapshot(webhook, *_AUDITED) | {"url": webhook.redacted_url}


def _seal_credential(webhook: Webhook, credential: str, key_ring: KeyRing) -> None:
    if len(credential) > CREDENTIAL_LIMIT_CHARACTERS or not credential.isprintable():
        reason = f"it must be one line of at most {CREDENTIAL_LIMIT_CHARACTERS} printable characters."
        raise InvalidArgument("credential", "***", reason)
    if credential:
        context = credential_context(webhook)
        webhook.credential_key_id, webhook.sealed_credential = key_ring.seal(credential.encode(), context)
    else:
        webhook.credential_key_id, webhook.sealed_credential = "", None


def _require_user(webhook: Webhook) -> None:
    """Reject a password without a user name. Only HTTP and NATS have tokens."""
    kind = destination_kind(webhook.url)
    if webhook.has_credential and kind not in (HTTP_KIND, "nats") and not parse_broker_url(webhook.url).user:
        raise _invalid_url(webhook.url, f"a password needs a user name, as in {kind}://USER@HOST.")


def credential_context(webhook: Webhook) -> str:
    return f"{secret_context(webhook)}/credential"


def url_context(webhook: Webhook) -> str:
    return f"{secret_context(webhook)}/url"


def secret_context(webhook: Webhook) -> str:
    """Return the encryption context that binds a secret to its row, so that it cannot be decrypted in another."""
    return f"webhook:{webhook.tenant_id}/{webhook.name}"


def _invalid_url(url: str, reason: str) -> InvalidArgument:
    """Return an error that quotes the URL without the parts that may contain secrets. A broker's path is its topic."""
    shown = redact_url(url).partition("?")[0]
    if destination_kind(url) == HTTP_KIND:
        shown = re.sub(r"(?s)^((?:[\w+]+://)?+[^/]*/).+", r"\1***", shown)
    return InvalidArgument("url", shown[:200], reason)


def _validate_characters(url: str) -> None:
    if len(url) > URL_LIMIT_CHARACTERS:
        raise _invalid_url(url, f"at most {URL_LIMIT_CHARACTERS} characters are allowed.")
    if _INVALID_URL_CHARACTER.search(url):
        reason = "only printable ASCII is allowed; write other characters as %XX, and names of hosts as xn--..."
        raise _invalid_url(url, reason)


def _validate_destination(url: str, *, is_new: bool = True) -> None:
    if url.lower().startswith(("http:", "https:")):
        validate_url(url)
        return
    if destination_kind(url) == HTTP_KIND:
        raise _invalid_url(url, f"it must begin with http://, https:// or one of {'://, '.join(BROKER_KINDS)}://.")
    _validate_characters(url)
    try:
        address = parse_broker_url(url)
        require_library(address.kind)
        if is_new:
            validate_names(address)
    except ValueError as error:
        raise _invalid_url(url, str(error)) from None


def validate_url(url: str) -> None:
    """Validate the URL of an HTTP endpoint."""

    def refuse(reason: str) -> InvalidArgument:
        return _invalid_url(url, reason)

    _validate_characters(url)
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError as error:
        raise refuse(f"it is no URL: {error}.") from error
    if parts.scheme not in ("http", "https"):
        raise refuse("it must begin with http:// or https://.")
    if not parts.hostname or port == 0:
        raise refuse("it names no host, or port 0.")
    if parts.username is not None or parts.password is not None:
        raise refuse("it must not hold a user name or password; supply credentials separately.")
    if parts.fragment:
        raise refuse("a fragment (#...) is never sent; leave it out.")


def _locked(webhook: Webhook) -> Webhook:
    row = Webhook.objects.select_for_update(of=("self",)).select_related("tenant").filter(pk=webhook.pk).first()
    if row is None:
        raise NoSuchResource("webhook", str(webhook))
    return row


def _record(origin: AuditOrigin, action: str, webhook: Webhook, **states: dict[str, object]) -> AuditEntry:
    return audit.record(origin, action, str(webhook), tenant=webhook.tenant.name, **states)


def problems() -> list[str]:
    """Describe the webhooks whose events wait in this region's journal, because their queues were full."""
    names = JournalCursorRow.objects.filter(name__contains=BRANCH_SEPARATOR).values_list("name", flat=True)
    behind = Webhook.objects.filter(pk__in=[webhook_of(name) for name in names], enabled=True)
    return [
        f"The queue of the webhook {webhook.name} of the tenant {webhook.tenant.name} is full. Later events wait "
        "only as long as the journal keeps them. Repair the receiver or resume the webhook, and requeue failed tasks."
        for webhook in behind.select_related("tenant").order_by("pk")
    ]
