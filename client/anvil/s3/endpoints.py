"""Finds the endpoint and the credential: in an alias, the environment, an AWS profile, or a local node's files."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from anvil.s3.aws_settings import AwsSettings, CredentialSource
from anvil.s3.errors import UsageError
from anvil.s3.path_ranges import expand_path_ranges
from anvil.s3.request_signing import Credential
from anvil.s3.text_files import decode_text, unquote_shell_value

DEFAULT_REGION: Final = "us-east-1"
FALLBACK_STORAGE_PATH: Final = "_ANVIL_FALLBACK_STORAGE_PATH"
"""The internal variable in which the `anvil` command passes the STORAGE_PATH of the node's ENV_FILE."""
_ALIAS: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{1,62}")
_AWS_HOST: Final = re.compile(r".+\.(amazonaws\.com(\.cn)?|api\.aws)")


class Endpoint(NamedTuple):
    url: str
    region: str = DEFAULT_REGION
    credential: Credential | None = None
    """The credential that signs requests, or None for anonymous requests."""
    key_source: str = ""
    """Where the credential was found, for error messages."""
    settings: AwsSettings | None = None
    """The user's AWS configuration. Only an endpoint that comes from that configuration has it."""
    credential_source: CredentialSource | None = None
    """The provider that renews `credential` if it is temporary."""
    ca_bundle: str = ""
    """The file of trusted certificates that `credentials.env` names."""

    def __eq__(self, other: object) -> bool:
        """Compare the URL, the region and the credential, wherever they were found."""
        return isinstance(other, Endpoint) and self[:3] == other[:3]

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self[:3])

    def current_credential(self) -> Credential | None:
        return self.credential_source.current() if self.credential and self.credential_source else self.credential


def alias_file(environment: Mapping[str, str]) -> Path:
    folder = environment.get("XDG_CONFIG_HOME") or Path(environment.get("HOME") or "~").expanduser() / ".config"
    return Path(folder) / "anvil" / "aliases.json"


def read_aliases(environment: Mapping[str, str]) -> dict[str, Endpoint]:
    path = alias_file(environment)
    try:
        return {
            name: _endpoint(values)._replace(key_source=f"the alias {name!r}")
            for name, values in json.loads(path.read_bytes()).items()
        }
    except FileNotFoundError:
        return {}
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise UsageError(f"{path} is damaged ({error}): remove it and set the aliases again") from error


def write_aliases(environment: Mapping[str, str], aliases: Mapping[str, Endpoint]) -> None:
    """Replace the alias file atomically. Only its owner can read it."""
    import tempfile  # noqa: PLC0415 - slow to load, and only this function needs it

    path = alias_file(environment)
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    document = json.dumps({name: _values(endpoint) for name, endpoint in sorted(aliases.items())}, indent=2)
    descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=".aliases-")  # The file is created with mode 0600.
    try:
        with open(descriptor, "w", encoding="utf-8") as file:
            file.write(document + "\n")
        Path(temporary).replace(path)
    except BaseException:
        Path(temporary).unlink()
        raise


def validate_alias(name: str) -> str:
    """Validate and return an alias name. It needs at least two characters, so that `C:` remains a drive letter."""
    if not _ALIAS.fullmatch(name) or name == "s3":
        raise UsageError(f"{name!r} cannot be an alias: use 2 to 63 letters, digits, `-` and `_`, other than `s3`")
    return name


def redact_url(text: str) -> str:
    """Hide the login, query and fragment of a URL, even of a malformed one, because they may contain secrets."""
    if re.search(r"(?s)[?#].*@", text):  # This may be a password or a query.
        return re.sub(r"(?s)^([\w+]+://)?.+", r"\1***", text)
    return re.sub(r"(?s)([?#]).+", r"\1***", re.sub(r"(?s)^([\w+]+://)?.*@", r"\1***@", text))


def validate_url(url: str) -> str:
    try:
        address = urlsplit(url)
        is_valid = address.scheme in ("http", "https") and address.hostname and address.port != 0
    except ValueError:  # The port is not a number, or a bracket is unmatched.
        is_valid = False
    if not is_valid or address.query or address.username or not url.isascii() or not url.isprintable() or " " in url:
        raise UsageError(f"{redact_url(url)!r} is no endpoint: write http://HOST:PORT or https://HOST")
    return url.rstrip("/")


def endpoint_from_environment(
    environment: Mapping[str, str], profile: str = "", *, instance_role: bool = False, url: str = ""
) -> Endpoint:
    """Resolve the endpoint as aws-cli does. `profile` and `url` are the values of `--profile` and `--endpoint-url`.

    If the environment names neither an endpoint nor a profile, `credentials.env` of the node in STORAGE_PATH comes
    first. With `instance_role`, the instance metadata service is the last source of credentials for an endpoint at AWS.
    """
    settings = AwsSettings(environment, profile, url=url)
    has_url = url or environment.get("AWS_ENDPOINT_URL_S3") or environment.get("AWS_ENDPOINT_URL")
    stores = environment.get("STORAGE_PATH", "anvil-data")
    if not has_url and not settings.profile and (local := _local_node_endpoint(stores)) is not None:
        return local
    region = settings.region() or DEFAULT_REGION
    if not (url := settings.endpoint_url(region)):
        if (fallback := environment.get(FALLBACK_STORAGE_PATH)) and (local := _local_node_endpoint(fallback)):
            return local
        if (local := _root_user_endpoint(fallback or stores, environment)) is not None:
            return local
        raise UsageError(
            "no endpoint: set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, choose a profile of "
            "~/.aws/config (AWS_PROFILE), set STORAGE_PATH to the directory with the node's credentials.env, or name "
            "an alias (`anvil alias set NAME URL`)"
        )
    url = validate_url(url)
    if settings.has_static_variables():
        return Endpoint(url, region, credential_of(environment), "AWS_ACCESS_KEY_ID in the environment", settings)
    is_aws = _AWS_HOST.fullmatch(urlsplit(url).hostname or "") is not None
    if (source := settings.credentials(instance_role=instance_role and is_aws)) is None:
        return Endpoint(url, region, settings=settings)
    return Endpoint(url, region, source.current(), source.description, settings, source)


def _stores(storage_path: str) -> list[Path]:
    entries = storage_path.split(",")
    try:
        return [Path(store).expanduser() for entry in entries for store in expand_path_ranges(entry.strip())]
    except (ValueError, RuntimeError) as error:
        raise UsageError(f"STORAGE_PATH: {storage_path!r} {error}") from error


def _root_user_endpoint(storage_path: str, environment: Mapping[str, str]) -> Endpoint | None:
    """Return the running node with the keys of its root user. Most nodes of a cluster have no `credentials.env`."""
    user, password = (environment.get(name, "").strip() for name in ("ROOT_USER", "ROOT_PASSWORD"))
    for store in _stores(storage_path) if user and password else ():
        try:
            node = json.loads((store / "run" / "node.json").read_bytes())
        except OSError, ValueError:
            continue
        address = re.sub(r"^0\.0\.0\.0:", "127.0.0.1:", node["api_address"]).replace("[::]", "[::1]")
        url = node["api_url"] if node["admin_url"].startswith("https:") else f"http://{address}"
        return Endpoint(validate_url(url), node["region"], Credential(user, password, ""), "ROOT_USER")
    return None


def _local_node_endpoint(storage_path: str) -> Endpoint | None:
    """Return the endpoint in `credentials.env`, which moves to another store when its drive fails."""
    for store in _stores(storage_path):
        path = store / "credentials.env"
        try:
            values = _parse_env_file(decode_text(path.read_bytes(), str(path)))
        except OSError:
            continue
        region = values.get("AWS_REGION") or DEFAULT_REGION
        url, bundle = validate_url(values.get("AWS_ENDPOINT_URL", "")), values.get("AWS_CA_BUNDLE", "")
        return Endpoint(url, region, credential_of(values), str(path), ca_bundle=bundle)
    return None


def _parse_env_file(text: str) -> dict[str, str]:
    """Parse the variable assignments of a shell file."""
    pairs = (line.strip().removeprefix("export ").split("=", 1) for line in text.splitlines() if "=" in line)
    return {name: unquote_shell_value(value) for name, value in pairs}


def credential_of(values: Mapping[str, str]) -> Credential | None:
    access_key, secret_key = values.get("AWS_ACCESS_KEY_ID", ""), values.get("AWS_SECRET_ACCESS_KEY", "")
    if bool(access_key) != bool(secret_key):
        raise UsageError("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY belong together: set both or none")
    return Credential(access_key, secret_key, values.get("AWS_SESSION_TOKEN", "")) if access_key else None


def _endpoint(values: Mapping[str, Any]) -> Endpoint:
    key = values.get("access_key", "")
    credential = Credential(key, values["secret_key"], values.get("session_token", "")) if key else None
    return Endpoint(validate_url(values["url"]), values.get("region") or DEFAULT_REGION, credential)


def _values(endpoint: Endpoint) -> dict[str, str]:
    values = {"url": endpoint.url, "region": endpoint.region}
    if (credential := endpoint.credential) is not None:
        values |= {"access_key": credential.access_key, "secret_key": credential.secret_key}
        if credential.session_token:
            values["session_token"] = credential.session_token
    return values
