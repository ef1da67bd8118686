"""Stubs for the AWS credential types that Anvil does not support. Tools query them before deleting a user."""

from __future__ import annotations

from control.iam.call import IamCall, IamResult
from dataplane.errors import NoSuchResource


def list_ssh_public_keys(call: IamCall) -> IamResult:
    return _empty_listing(call, "SSHPublicKeys")


def list_mfa_devices(call: IamCall) -> IamResult:
    return _empty_listing(call, "MFADevices")


def list_virtual_mfa_devices(_call: IamCall) -> IamResult:
    return {"VirtualMFADevices": [], "IsTruncated": False}


def list_signing_certificates(call: IamCall) -> IamResult:
    return _empty_listing(call, "Certificates")


def list_service_specific_credentials(call: IamCall) -> IamResult:
    return _empty_listing(call, "ServiceSpecificCredentials")


def get_login_profile(call: IamCall) -> IamResult:
    raise NoSuchResource("login profile", call.user_or_caller().name)


def delete_login_profile(call: IamCall) -> None:
    raise NoSuchResource("login profile", call.user_or_caller().name)


def _empty_listing(call: IamCall, name: str) -> IamResult:
    call.user_or_caller()
    return {name: [], "IsTruncated": False}
