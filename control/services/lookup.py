"""Looks up rows by their user-facing names, raising `NoSuchResource` or `NoSuchBucket` if there is no match."""

from __future__ import annotations

from django.db.models import Q

from control.models import AdminUser, App, Bucket, Credential, EncryptionKey, Region, Remote, Tenant, Webhook
from control.naming import is_key_id
from dataplane.errors import InvalidArgument, NoSuchBucket, NoSuchResource


def get_region(name: str) -> Region:
    region = Region.objects.filter(name=name).first()
    if region is None:
        for renamed in Region.objects.filter(former_names__contains=[name]):
            raise InvalidArgument("region", name, f"that region is now called {renamed.name!r}.")
        raise NoSuchResource("region", name)
    return region


def get_tenant(name: str) -> Tenant:
    tenant = Tenant.objects.filter(name=name).first()
    if tenant is None:
        raise NoSuchResource("tenant", name)
    return tenant


def get_tenant_or_only(name: str | None) -> Tenant:
    """Return the named tenant, or the only tenant if `name` is None."""
    if name is not None:
        return get_tenant(name)
    found = list(Tenant.objects.all()[:2])
    if not found:
        raise InvalidArgument("tenant name", "", "there is no tenant yet; `anvil admin tenants create` creates one.")
    if len(found) != 1:
        raise InvalidArgument("tenant name", "", "there is more than one tenant; name the one you mean.")
    return found[0]


def get_app(name: str, *, tenant_name: str | None = None) -> App:
    """Return the named app. The tenant can be omitted if the name is unique across tenants."""
    apps = App.objects.select_related("tenant").filter(name=name)
    if tenant_name is not None:
        app = apps.filter(tenant=get_tenant(tenant_name)).first()
        if app is None:
            raise NoSuchResource("app", f"{tenant_name}/{name}")
        return app
    found = list(apps.order_by("tenant__name")[:2])
    if not found:
        raise NoSuchResource("app", name)
    if len(found) > 1:
        raise InvalidArgument("app name", name, "several tenants have an app of this name; name the tenant too.")
    return found[0]


def get_credential(access_key: str) -> Credential:
    credential = Credential.objects.select_related("app__tenant").filter(access_key=access_key).first()
    if credential is None:
        raise NoSuchResource("credential", access_key)
    return credential


def get_encryption_key(name: str, *, tenant_name: str | None = None) -> EncryptionKey:
    """Return the encryption key with the given name or ID. The tenant can be omitted if the name is unique."""
    keys = EncryptionKey.objects.select_related("tenant")
    if tenant_name is not None:
        keys = keys.filter(tenant=get_tenant(tenant_name))
    found = list(keys.filter(Q(pk=name) if is_key_id(name) else Q(name=name)).order_by("tenant__name")[:2])
    if not found:
        raise NoSuchResource("encryption key", name if tenant_name is None else f"{tenant_name}/{name}")
    if len(found) > 1:
        raise InvalidArgument("key name", name, "several tenants have a key of this name; name the tenant too.")
    return found[0]


def get_bucket(name: str) -> Bucket:
    bucket = Bucket.objects.select_related("tenant", "region").filter(name=name).first()
    if bucket is None:
        raise NoSuchBucket(name)
    return bucket


def get_user(username: str) -> AdminUser:
    user = AdminUser.objects.filter(username=username).first()
    if user is None:
        raise NoSuchResource("user", username)
    return user


def get_webhook(name: str, *, tenant_name: str | None) -> Webhook:
    tenant = get_tenant_or_only(tenant_name)
    webhook = Webhook.objects.filter(tenant=tenant, name=name).select_related("tenant").first()
    if webhook is None:
        raise NoSuchResource("webhook", f"{tenant.name}/{name}")
    return webhook


def get_remote(name: str, *, tenant_name: str | None) -> Remote:
    tenant = get_tenant_or_only(tenant_name)
    remote = Remote.objects.filter(tenant=tenant, name=name).select_related("tenant").first()
    if remote is None:
        raise NoSuchResource("remote", f"{tenant.name}/{name}")
    return remote


def get_member_app(username: str, tenant_id: int | None = None) -> App:
    """Return the app that holds a member's permissions. `tenant_id` limits the lookup to one tenant."""
    user = AdminUser.objects.filter(username=username).first()
    if user is None or tenant_id not in (None, user.tenant_id):
        raise NoSuchResource("user", username[:128])
    if not user.is_member or user.app is None:
        raise InvalidArgument(
            "user", username, "only members have S3 permissions; name the app that this user acts as."
        )
    if user.credential_id:
        raise InvalidArgument("user", username, "this account belongs to an access key; name the key or its app.")
    if not user.is_active and user.app.enabled:
        raise InvalidArgument("user", username, f"the account is deactivated. For its access keys, name {user.app}.")
    return user.app
