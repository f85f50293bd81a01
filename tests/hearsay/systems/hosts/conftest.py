"""Skip a test where the kernel does not allow hosts."""

from __future__ import annotations

import pytest

from hearsay.systems.hosts.isolation import isolated


@pytest.fixture(autouse=True, scope="package")
def needs_hosts() -> None:
    try:
        isolated(lambda _: None)
    except PermissionError as error:
        pytest.skip(f"this machine allows no namespaces: {error}")
