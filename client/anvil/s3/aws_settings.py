"""The settings that aws-cli would use, resolved by botocore: credentials, region, bucket URLs, CA bundle and attempts.

Importing botocore takes longer than a small command does, so it is loaded only when a setting can differ from its
default. Botocore reads the variables that this module does not pass on from the environment of the process.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any, Final, NoReturn

from anvil.s3.errors import FatalError, UsageError
from anvil.s3.request_signing import Credential

DEFAULT_ATTEMPTS: Final = 5
_ROLE_PROVIDERS: Final = ("assume-role", "sso")
_CREDENTIAL_VARIABLES: Final = ("AWS_WEB_IDENTITY_", "AWS_CONTAINER_", "AWS_CREDENTIAL_", "AWS_SECURITY_TOKEN")


class _UrlResolved(Exception):
    """Stops a botocore request before it is sent. The argument is its URL."""


class AwsSettings:
    """The user's AWS configuration, loaded on demand. It is thread-safe."""

    def __init__(
        self, environment: Mapping[str, str], profile: str = "", *, reads_files: bool = True, url: str = ""
    ) -> None:
        """Locate the configuration files.

        `profile` is the value of `--profile`. Without `reads_files`, profiles and `~/.aws` are ignored.
        `url` is the value of `--endpoint-url`, which overrides all configured endpoints.
        """
        self._environment = environment
        self._explicit_profile = profile
        self._explicit_url = url
        self._lock = threading.RLock()
        self._clients: dict[tuple[str | None, str], Any] = {}
        self._directory = Path(environment.get("HOME") or "~").expanduser() / ".aws"
        self.profile = ""
        self._config_file = self._credentials_file = os.devnull
        if reads_files:
            self.profile = profile or environment.get("AWS_DEFAULT_PROFILE") or environment.get("AWS_PROFILE") or ""
            self._config_file = self._path("AWS_CONFIG_FILE", "config")
            self._credentials_file = self._path("AWS_SHARED_CREDENTIALS_FILE", "credentials")

    def region(self) -> str:
        variable = self._environment.get("AWS_REGION") or self._environment.get("AWS_DEFAULT_REGION")
        return variable or self._setting("region") or ""

    def ca_bundle(self) -> str:
        """Return the file of trusted certificates, or an empty string for those of the system."""
        variables = self._environment
        found = variables.get("AWS_CA_BUNDLE") or self._setting("ca_bundle") or variables.get("REQUESTS_CA_BUNDLE")
        return found or ""

    def max_attempts(self) -> int:
        configured = self._setting("max_attempts")
        if configured is not None and configured < 1:
            raise UsageError(f"AWS_MAX_ATTEMPTS or max_attempts is {configured}: set it to 1 or more")
        return configured or DEFAULT_ATTEMPTS

    def uses_virtual_hosts(self) -> bool:
        """Return whether the profile puts the bucket into the host name of a custom endpoint."""
        options = self._setting("s3")
        return isinstance(options, dict) and options.get("addressing_style") == "virtual"

    def endpoint_url(self, region: str) -> str:
        """Return the configured S3 endpoint, else that of AWS if a profile was chosen, else an empty string."""
        if self._explicit_url:
            return self._explicit_url
        if (url := self._url_variable()) and not self._ignores_configured_urls():
            return url
        if not self.profile and not self.has_custom_endpoint(region):
            return ""
        with self._using_botocore():
            return str(self._client(None, region).meta.endpoint_url)

    def has_custom_endpoint(self, region: str) -> bool:
        """Return whether the user has named a URL, so that botocore does not choose one of AWS for each bucket."""
        if self._explicit_url:
            return True
        if self._ignores_configured_urls():
            return False
        if self._url_variable() or "endpoint_url" in self._profile_keys:
            return True
        if "services" not in self._profile_keys:
            return False
        with self._using_botocore():
            configured, default = (self._client(None, region, configured_urls=each) for each in (True, False))
            return bool(configured.meta.endpoint_url != default.meta.endpoint_url)

    def bucket_url(self, endpoint_url: str | None, region: str, bucket: str) -> str:
        """Return the URL to which botocore would send requests for a bucket. None stands for AWS's own endpoints."""
        with self._using_botocore():
            try:
                self._client(endpoint_url, region, configured_urls=False).head_bucket(Bucket=bucket)
            except _UrlResolved as resolved:
                return str(resolved.args[0]).rstrip("/")
        raise AssertionError("the request is stopped before it is sent")

    def credentials(self, *, instance_role: bool) -> CredentialSource | None:
        """Search botocore's credential chain. It asks the instance metadata service only with `instance_role`, or
        if the profile names that service as its `credential_source`."""
        has_variables = any(name.startswith(_CREDENTIAL_VARIABLES) for name in self._environment)
        if not (self._has_files or has_variables or instance_role):
            return None
        with self._using_botocore():
            from botocore.utils import JSONFileCache  # noqa: PLC0415

            chain = self._session.get_component("credential_provider")
            if not instance_role:
                chain.remove("iam-role")
            for name in _ROLE_PROVIDERS:  # Share aws-cli's cache, so that an MFA code is not needed for every command.
                chain.get_provider(name).cache = JSONFileCache(str(self._directory / "cli" / "cache"))
            found = self._session.get_credentials()
        if found is None:
            return None
        return CredentialSource(found, f"the profile {self.profile or 'default'!r} ({found.method})")

    def has_static_variables(self) -> bool:
        """Return whether AWS_ACCESS_KEY_ID takes precedence and needs nothing from botocore."""
        names = self._environment.keys()
        is_set = self._environment.get("AWS_ACCESS_KEY_ID") or self._environment.get("AWS_SECRET_ACCESS_KEY")
        return bool(is_set) and not self._explicit_profile and "AWS_SECURITY_TOKEN" not in names

    def _url_variable(self) -> str:
        return self._environment.get("AWS_ENDPOINT_URL_S3") or self._environment.get("AWS_ENDPOINT_URL") or ""

    def _path(self, variable: str, name: str) -> str:
        return str(Path(self._environment.get(variable) or self._directory / name).expanduser())

    @cached_property
    def _has_files(self) -> bool:
        return bool(self.profile) or Path(self._config_file).is_file() or Path(self._credentials_file).is_file()

    @cached_property
    def _profile_keys(self) -> frozenset[str]:
        """The names of the profile's settings. Botocore's file parser loads much faster than its session."""
        if not self._has_files:
            return frozenset()
        from botocore import configloader  # noqa: PLC0415

        with self._using_botocore():
            files = []
            if Path(self._config_file).is_file():
                files.append(configloader.load_config(self._config_file)["profiles"])
            if Path(self._credentials_file).is_file():
                files.append(configloader.raw_config_parse(self._credentials_file))
        name = self.profile or "default"
        if self.profile and not any(name in profiles for profiles in files):
            raise UsageError(f"there is no profile {name!r} in {self._config_file} or {self._credentials_file}")
        return frozenset(key for profiles in files for key in profiles.get(name, ()))

    def _setting(self, name: str) -> Any:
        if name not in self._profile_keys and f"AWS_{name.upper()}" not in self._environment:
            return None
        with self._using_botocore():
            return self._session.get_config_variable(name)

    def _ignores_configured_urls(self) -> bool:
        return bool(self._setting("ignore_configured_endpoint_urls"))

    @cached_property
    def _session(self) -> Any:
        from botocore.session import Session  # noqa: PLC0415

        variables = {
            "profile": (None, None, self.profile or None, None),
            "config_file": (None, None, self._config_file, None),
            "credentials_file": (None, None, self._credentials_file, None),
            "region": ("region", ["AWS_REGION", "AWS_DEFAULT_REGION"], None, None),
        }
        session = Session(variables, profile=self._explicit_profile or None)
        # The "auto" mode would query the instance metadata service.
        session.set_config_variable("defaults_mode", "legacy")
        return session

    def _client(self, endpoint_url: str | None, region: str, *, configured_urls: bool = True) -> Any:
        """Return a client that only resolves URLs. It has no credentials and sends nothing."""
        from botocore import UNSIGNED  # noqa: PLC0415
        from botocore.config import Config  # noqa: PLC0415

        key = (endpoint_url or (None if configured_urls else ""), region)
        if key not in self._clients:
            config = Config(signature_version=UNSIGNED, ignore_configured_endpoint_urls=not configured_urls or None)
            client = self._session.create_client("s3", region, endpoint_url=endpoint_url, config=config)
            client.meta.events.register_first("before-send.s3", _stop_with_url)
            self._clients[key] = client
        return self._clients[key]

    @contextmanager
    def _using_botocore(self) -> Iterator[None]:
        """Serialize access to the session, which is not thread-safe, and translate its errors."""
        from botocore.exceptions import BotoCoreError, ConfigParseError  # noqa: PLC0415

        try:
            with self._lock:
                yield
        except ConfigParseError as error:
            advice = "Check its syntax, and save it as UTF-8 without a byte-order mark, as aws-cli requires"
            raise UsageError(f"the AWS configuration cannot be used: {error}. {advice}") from error
        except (BotoCoreError, ValueError, OSError) as error:
            raise UsageError(f"the AWS configuration cannot be used: {error}") from error


class CredentialSource:
    """Credentials from botocore, which renews temporary ones before they expire."""

    def __init__(self, credentials: Any, description: str) -> None:
        self._credentials = credentials
        self.description = description

    def current(self) -> Credential:
        from botocore.exceptions import BotoCoreError, ClientError  # noqa: PLC0415

        try:
            frozen = self._credentials.get_frozen_credentials()
        except (BotoCoreError, ClientError, OSError, RuntimeError, ValueError) as error:
            raise FatalError(f"cannot get credentials from {self.description}: {error}") from error
        return Credential(frozen.access_key, frozen.secret_key, frozen.token or "")


def _stop_with_url(request: Any, **_: object) -> NoReturn:
    raise _UrlResolved(request.url)
