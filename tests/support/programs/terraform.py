"""Runs the locally installed Terraform and its AWS provider without downloading anything.

Every endpoint points to the node. The node is also set as the proxy, so requests to any other host fail.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from tests.support.s3_node import App

PROVIDER: Final = "registry.terraform.io/hashicorp/aws"
PLUGINS_OPTION: Final = "TERRAFORM_PLUGINS"
"""Names the folder where it is none that Terraform itself would look at."""
COMMAND_SECONDS: Final = 900
_IMPLIED: Final = ("~/.terraform.d/plugins", "/usr/local/share/terraform/plugins", "/usr/share/terraform/plugins")
_CONFIGURED: Final = re.compile(r'^\s*(?:plugin_cache_dir|path)\s*=\s*"([^"]+)"', re.MULTILINE)


def find_plugins() -> Path | None:
    """The folder of the provider, by the option, Terraform's configuration, its usual places, or below /opt."""
    file = Path(os.environ.get("TF_CLI_CONFIG_FILE", "~/.terraformrc")).expanduser()
    configured = _CONFIGURED.findall(file.read_text()) if file.is_file() else []
    named = [os.environ.get(PLUGINS_OPTION, ""), os.environ.get("TF_PLUGIN_CACHE_DIR", ""), *configured, *_IMPLIED]
    named += sorted(map(str, Path("/opt").glob("*")))
    folders = (Path(os.path.expandvars(name)).expanduser() for name in named if name)
    return next((folder for folder in folders if (folder / PROVIDER).is_dir()), None)


def why_not() -> str:
    """Why there is no Terraform here; "" where there is."""
    if shutil.which("terraform") is None:
        return "terraform is not on the PATH"
    if find_plugins() is None:
        return f"no folder with {PROVIDER} was found: name it in {PLUGINS_OPTION} or TF_PLUGIN_CACHE_DIR"
    return ""


@dataclass(frozen=True)
class Terraform:
    """One working folder."""

    folder: Path
    app: App
    variables: Mapping[str, str]

    @property
    def state(self) -> Path:
        return self.folder / "terraform.tfstate"

    def run(self, *arguments: str, codes: tuple[int, ...] = (0,)) -> tuple[int, str]:
        """Exit code and output. Any other code than `codes` fails with what was said."""
        finished = subprocess.run(
            ["terraform", *arguments],
            cwd=self.folder,
            env=self._environment(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=COMMAND_SECONDS,
            check=False,
        )
        assert finished.returncode in codes, f"terraform {' '.join(arguments)}\n{finished.stdout[-12_000:]}"
        return finished.returncode, finished.stdout

    def json(self, *arguments: str) -> Any:
        return json.loads(self.run(*arguments)[1])

    def _environment(self) -> dict[str, str]:
        app = self.app
        return {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "AWS_ACCESS_KEY_ID": app.access_key,
            "AWS_SECRET_ACCESS_KEY": app.secret_key,
            "AWS_REGION": app.region,
            "AWS_ENDPOINT_URL": app.url,
            "AWS_EC2_METADATA_DISABLED": "true",
            "CHECKPOINT_DISABLE": "1",
            "TF_IN_AUTOMATION": "1",
            "HTTP_PROXY": app.url,
            "HTTPS_PROXY": app.url,
            "NO_PROXY": "127.0.0.1",
            **{f"TF_VAR_{name}": value for name, value in self.variables.items()},
        }
