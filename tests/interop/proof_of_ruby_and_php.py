"""The S3 libraries of Mastodon, GitLab and Nextcloud against `anvil server`: `make proof NAME=ruby` and `NAME=php`.

They need Debian's `ruby-aws-sdk-s3` and `ruby-fog-aws`, or `php-cli`, `php-curl`, `php-mbstring` and `php-xml`.
AWS_SDK_PHP names the autoloader of Composer or of `nextcloud/3rdparty`, whose branch `stable33` works with PHP 8.2.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.minio_style_server import Server
from tests.support.programs.clients import PROGRAMS, ClientFailed, Clients


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    server = Server(tmp_path_factory.mktemp("s"))
    with server.running(MINIO_REGION="", MINIO_DEFAULT_BUCKETS="mastodon,gitlab"):
        yield server


@pytest.fixture
def clients(server: Server, tmp_path: Path) -> Clients:
    return Clients(server.directory / "d1" / "credentials.env", tmp_path)


def require(clients: Clients, command: str, packages: str) -> None:
    try:
        clients.shell(command)
    except ClientFailed as error:
        pytest.fail(f"This proof cannot run here. Run: apt-get install {packages}\n{error}", pytrace=False)


@pytest.mark.parametrize(("application", "library"), [("mastodon", "aws-sdk-s3"), ("gitlab", "fog/aws")])
def test_ruby(clients: Clients, application: str, library: str) -> None:
    require(clients, f"ruby -r {library} -e ''", "ruby ruby-aws-sdk-s3 ruby-fog-aws")
    assert clients.shell(f"ruby '{PROGRAMS}/ruby_program.rb' {application} {application}") == "done\n"


@pytest.mark.parametrize("checksums", ["when_required", "when_supported"])
def test_php(clients: Clients, checksums: str) -> None:
    require(
        clients, "php --ri curl && php --ri mbstring && php --ri simplexml", "php-cli php-curl php-mbstring php-xml"
    )
    autoloader = Path(os.environ.get("AWS_SDK_PHP", "")).absolute()
    assert autoloader.is_file(), "Set AWS_SDK_PHP to the SDK's autoloader, such as Nextcloud's 3rdparty/autoload.php."
    arguments = shlex.join([str(PROGRAMS / "php_program.php"), str(autoloader), checksums.replace("_", "-"), checksums])
    assert clients.shell(f"php -d memory_limit=512M {arguments}") == "done\n"
