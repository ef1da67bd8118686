"""Stubs for the AWS credential types that Anvil does not support. Tools query them before deleting a user."""

from __future__ import annotations

from control.iam.call import Call, Result
from dataplane.errors import NoSuchResource


def list_ssh_public_keys(call: Call) -> Result:
    return _none(call, "SSHPublicKeys")


def list_mfa_devices(call: Call) -> Result:
    return _none(call, "MFADevices")


def list_virtual_mfa_devices(_call: Call) -> Result:
    return {"VirtualMFADevices": [], "IsTruncated": False}


def list_signing_certificates(call: Call) -> Result:
    return _none(call, "Certificates")


def list_service_specific_credentials(call: Call) -> Result:
    return _none(call, "ServiceSpecificCredentials")


def get_login_profile(call: Call) -> Result:
    raise NoSuchResource("login profile", call.user_or_caller().name)


def delete_login_profile(call: Call) -> None:
    raise NoSuchResource("login profile", call.user_or_caller().name)


def _none(call: Call, name: str) -> Result:
    call.user_or_caller()
    return {name: [], "IsTruncated": False}
