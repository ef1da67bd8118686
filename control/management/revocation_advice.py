"""Tells an operator who revokes a key's secret where else to change it."""

from __future__ import annotations

from control.models import AppliedFile, Credential
from control.services.accounts.root_key import is_root_key


def revocation_advice(key: Credential) -> str:
    """Return the advice, or an empty string if no configuration is known to hold the secret."""
    if is_root_key(key):
        return "This is the key of ROOT_USER. Change ROOT_PASSWORD too, because it is also a console password."
    files = AppliedFile.objects.filter(access__icontains=f":key:{key.pk}:").order_by("name")
    if names := ", ".join(files.values_list("name", flat=True)):
        return f"Change the key's secret in {names} too, or take the key out. `anvil apply` refuses the old secret."
    return ""
