"""2 GiB from Chromium into a bucket, with the network cut once. Takes minutes and 6 GB: `make proof NAME=upload`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_uploads import upload_over_a_cut
from tests.support.programs.cut_relay import CutRelay

SIZE_MIB = 2048
DEADLINE_SECONDS = 1800

pytestmark = pytest.mark.timeout(2 * DEADLINE_SECONDS)


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_large_upload_goes_on_after_the_network_was_cut(
    console: WebDriver, network: CutRelay, s3: Any, bucket: str, tmp_path: Path
) -> None:
    file = tmp_path / "large.bin"
    upload_over_a_cut(console, network, s3, bucket, file, size_mib=SIZE_MIB, seconds=DEADLINE_SECONDS)
