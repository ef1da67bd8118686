"""The console below a path of the S3 host, behind an nginx that calls it by an upstream name with an underscore."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import PAGES, admin_url, await_text
from tests.browser.test_objects import folder, names
from tests.browser.waiting import page_wait
from tests.support.node_process import RunningNode, running_node
from tests.support.ports import free_ports
from tests.support.programs.nginx import plain_nginx
from tests.support.s3_node import App

pytestmark = pytest.mark.parametrize("browser", ["desktop"], indirect=True)

PREFIX = "/minio/ui"
OUTSIDE = """
const prefix = location.origin + arguments[0] + '/';
const loaded = performance.getEntriesByType('resource');
const links = [...document.querySelectorAll('a[href], form[action]')]
    .map(each => new URL(each.getAttribute('href') ?? each.getAttribute('action'), location).href);
return [...loaded.map(each => each.name), ...links].filter(url => url.startsWith(location.origin))
    .filter(url => !url.startsWith(prefix) && !url.endsWith('/favicon.ico'))
    .concat(loaded.filter(each => each.responseStatus >= 400 && each.name.startsWith(prefix)).map(each => each.name));
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, RunningNode]]:
    directory, [port] = tmp_path_factory.mktemp("path"), free_ports(1)
    url = f"http://127.0.0.1:{port}"
    options = {"ADMIN_TRUSTED_ORIGINS": f"{url}{PREFIX}/", "PUBLIC_API_ADDR": url}
    with running_node(directory / "node", workers=1, options=options) as node:
        server = f"""
            location / {{ proxy_pass {node.url}; proxy_set_header Host $http_host; }}
            location {PREFIX}/ {{ proxy_pass http://store_console/; }}
        """
        with plain_nginx(directory, port, server, f"upstream store_console {{ server 127.0.0.1:{node.admin_port}; }}"):
            yield url, node


@pytest.fixture
def signed_in(browser: WebDriver, site: tuple[str, RunningNode]) -> WebDriver:
    url, node = site
    browser.execute_cdp_cmd("Network.setCookie", {"name": "anvil_session", "value": "stale", "url": url, "path": "/"})
    browser.get(f"{url}{PREFIX}/")
    assert browser.execute_script(OUTSIDE, PREFIX) == []
    browser.find_element(By.NAME, "username").send_keys(node.credentials["ANVIL_ADMIN_USER"])
    browser.find_element(By.NAME, "password").send_keys(node.credentials["ANVIL_ADMIN_PASSWORD"] + "\n")
    await_text(browser, "Last changes")
    return browser


def test_an_uploaded_page_cannot_use_the_console(
    signed_in: WebDriver, site: tuple[str, RunningNode], tmp_path: Path
) -> None:
    url, node = site
    paths = {cookie["path"] for cookie in signed_in.get_cookies() if cookie["name"] == "anvil_csrf"}
    assert paths == {f"{PREFIX}/"}
    s3 = App(url, node.region, node.access_key, node.secret_key).s3()
    s3.create_bucket(Bucket="pages")
    script = f"fetch('{PREFIX}/api/v1/tenants/').then(() => 'read', () => 'refused').then(t => document.title = t)"
    (tmp_path / "page.html").write_text(f"<script>{script}</script>")
    folder(signed_in, "pages")
    signed_in.find_element(By.ID, "files").send_keys(str(tmp_path / "page.html"))
    page_wait(signed_in).until(lambda _: names(signed_in) == ["page.html"])
    signed_in.get(s3.generate_presigned_url("get_object", {"Bucket": "pages", "Key": "page.html"}))
    assert page_wait(signed_in).until(lambda page: page.title) == "refused"


@pytest.mark.long
def test_every_page_stays_below_the_path(signed_in: WebDriver, site: tuple[str, RunningNode]) -> None:
    pages = [admin_url(signed_in, page) for page in (*PAGES, "second-factor/", "nothing/here") if "{" not in page]
    for page in (*pages, f"{site[0]}{PREFIX}/api/v1/docs/", f"{site[0]}{PREFIX}/admin"):
        signed_in.get(page)
        assert signed_in.current_url.startswith(f"{site[0]}{PREFIX}/")
        assert signed_in.execute_script(OUTSIDE, PREFIX) == [], page
