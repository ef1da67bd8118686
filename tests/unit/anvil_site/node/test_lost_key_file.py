"""A lost key file is restored from the other stores, unless the operator has moved that key into the options."""

from __future__ import annotations

from pathlib import Path

import pytest

from anvil_durability.node_state.node_files import read_all_files, repair_files
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.state.secret_files import ensure_secrets


@pytest.mark.parametrize("is_configured", [True, False])
def test_a_wrong_configured_key_does_not_displace_the_real_one(tmp_path: Path, is_configured: bool) -> None:
    layout = StorageLayout(tmp_path)
    ensure_secrets(layout, load_options({}))
    layout.identity.parent.mkdir(exist_ok=True)
    layout.identity.write_text("{}")
    copies, key = read_all_files(layout), layout.secret_encryption_key.read_text()
    layout.secret_encryption_key.unlink()

    options = load_options({"ANVIL_SECRET_ENCRYPTION_KEY": key if is_configured else bytes(range(32)).hex()})
    repair_files(layout, copies, options)
    ensure_secrets(layout, options)
    assert [file.read_text() for file in layout.secrets.glob("*key")] == ([] if is_configured else [key])
