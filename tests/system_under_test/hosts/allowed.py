"""Skip a test where the kernel does not allow hosts."""

from __future__ import annotations

import pytest

from hearsay.system_under_test.hosts.isolation import call_in_namespaces


def require_hosts() -> None:
    try:
        call_in_namespaces(lambda _: None)
    except PermissionError as error:
        pytest.skip(f"no namespaces can be made: {error}")
