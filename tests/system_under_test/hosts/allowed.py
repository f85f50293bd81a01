"""Skip a test where the kernel does not allow hosts."""

from __future__ import annotations

import pytest

from hearsay.system_under_test.hosts.isolation import isolated


def require_hosts() -> None:
    try:
        isolated(lambda _: None)
    except PermissionError as error:
        pytest.skip(f"no namespaces can be made: {error}")
