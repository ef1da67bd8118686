"""Where stores are and who asks: aliases that people made, the environment, AWS's profiles, the node on this machine.

Must not know: sockets, the command line.
"""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from anvil_site.s3client.failures import UsageMistaken
from anvil_site.s3client.profiles import DEFAULT_PROFILE, config_files, keys_of, read_profile
from dataplane.crypto.request_signing import Credential

DEFAULT_REGION: Final = "us-east-1"
_ALIAS: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{1,62}")


@dataclass(frozen=True, slots=True)
class Endpoint:
    url: str
    region: str = DEFAULT_REGION
    credential: Credential | None = None
    """None asks as nobody."""
    key_source: str = field(default="", compare=False)
    """Where the credential was found, for people."""


def alias_file(environment: Mapping[str, str]) -> Path:
    folder = environment.get("XDG_CONFIG_HOME") or Path(environment.get("HOME") or "~").expanduser() / ".config"
    return Path(folder) / "anvil" / "aliases.json"


def read_aliases(environment: Mapping[str, str]) -> dict[str, Endpoint]:
    path = alias_file(environment)
    try:
        return {
            name: replace(_endpoint(values), key_source=f"the alias {name!r}")
            for name, values in json.loads(path.read_bytes()).items()
        }
    except FileNotFoundError:
        return {}
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise UsageMistaken(f"{path} is damaged ({error}): remove it and set the aliases again") from error


def write_aliases(environment: Mapping[str, str], aliases: Mapping[str, Endpoint]) -> None:
    """Whole or not at all, and for nobody else to read."""
    path = alias_file(environment)
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    document = json.dumps({name: _values(endpoint) for name, endpoint in sorted(aliases.items())}, indent=2)
    descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=".aliases-")  # made with mode 0600
    try:
        with open(descriptor, "w", encoding="utf-8") as file:
            file.write(document + "\n")
        Path(temporary).replace(path)
    except BaseException:
        Path(temporary).unlink()
        raise


def checked_alias(name: str) -> str:
    """At least two characters, so that `C:` stays a drive."""
    if not _ALIAS.fullmatch(name) or name == "s3":
        raise UsageMistaken(f"{name!r} cannot be an alias: use 2 to 63 letters, digits, `-` and `_`, other than `s3`")
    return name


def checked_url(url: str) -> str:
    try:
        address = urlsplit(url)
        is_whole = address.scheme in ("http", "https") and address.hostname and address.port != 0
    except ValueError:  # of a port that is no number, or an address with one bracket
        is_whole = False
    if not is_whole or address.query or address.username or not url.isascii() or not url.isprintable() or " " in url:
        raise UsageMistaken(f"{url!r} is no endpoint: write http://HOST:PORT or https://HOST")
    return url.rstrip("/")


def endpoint_of_environment(environment: Mapping[str, str], profile: str = "") -> Endpoint:
    """As botocore finds it, `profile` being the one of the command line. Where neither the environment nor a profile
    that was chosen names an endpoint, the node of STORAGE_PATH does in its `credentials.env`."""
    chosen = profile or environment.get("AWS_DEFAULT_PROFILE") or environment.get("AWS_PROFILE") or ""
    url = environment.get("AWS_ENDPOINT_URL_S3") or environment.get("AWS_ENDPOINT_URL")
    if not url and not chosen and (here := _node_here(environment)) is not None:
        return here
    found = read_profile(environment, chosen or DEFAULT_PROFILE)
    if found is None and chosen:
        config, keys = config_files(environment)
        raise UsageMistaken(f"there is no profile {chosen!r} in {config} or {keys}")
    settings = {} if found is None else found.values
    region = environment.get("AWS_REGION") or environment.get("AWS_DEFAULT_REGION") or settings.get("region")
    region = region or DEFAULT_REGION
    url = url or (found.endpoint_url if found else "") or (f"https://s3.{region}.amazonaws.com" if chosen else "")
    if not url:
        raise UsageMistaken(
            "no endpoint: set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, choose a profile of "
            "~/.aws/config (AWS_PROFILE), run the command beside the node's credentials.env, or name an alias "
            "(`anvil alias set NAME URL`)"
        )
    if not profile and (credential := credential_of(environment)) is not None:
        return Endpoint(checked_url(url), region, credential, "AWS_ACCESS_KEY_ID in the environment")
    if found is None or (found.other_means and not chosen):
        return Endpoint(checked_url(url), region)
    return Endpoint(checked_url(url), region, credential_of(keys_of(found)), found.source)


def _node_here(environment: Mapping[str, str]) -> Endpoint | None:
    """Return the endpoint in `credentials.env`, which moves to another store when its drive fails."""
    for store in map(str.strip, environment.get("STORAGE_PATH", "anvil-data").split(",")):
        path = Path(store) / "credentials.env"
        try:
            values = _lines(path.read_text(encoding="utf-8"))
        except OSError:
            continue
        region = values.get("AWS_REGION") or DEFAULT_REGION
        return Endpoint(checked_url(values.get("AWS_ENDPOINT_URL", "")), region, credential_of(values), str(path))
    return None


def _lines(text: str) -> dict[str, str]:
    """As a shell reads them."""
    pairs = (line.strip().removeprefix("export ").split("=", 1) for line in text.splitlines() if "=" in line)
    return {name: value.strip("'\"") for name, value in pairs}


def credential_of(values: Mapping[str, str]) -> Credential | None:
    access_key, secret_key = values.get("AWS_ACCESS_KEY_ID", ""), values.get("AWS_SECRET_ACCESS_KEY", "")
    if bool(access_key) != bool(secret_key):
        raise UsageMistaken("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY belong together: set both or none")
    return Credential(access_key, secret_key, values.get("AWS_SESSION_TOKEN", "")) if access_key else None


def _endpoint(values: Mapping[str, Any]) -> Endpoint:
    key = values.get("access_key", "")
    credential = Credential(key, values["secret_key"], values.get("session_token", "")) if key else None
    return Endpoint(checked_url(values["url"]), values.get("region") or DEFAULT_REGION, credential)


def _values(endpoint: Endpoint) -> dict[str, str]:
    values = {"url": endpoint.url, "region": endpoint.region}
    if (credential := endpoint.credential) is not None:
        values |= {"access_key": credential.access_key, "secret_key": credential.secret_key}
        if credential.session_token:
            values["session_token"] = credential.session_token
    return values
