"""Skip a test where the kernel does not allow hosts."""

from __future__ import annotations

import warnings

import pytest

from hearsay.systems.hosts.isolation import ThreadsInChild, isolated


def require_hosts() -> None:
    try:
        # It may collect the garbage of earlier tests, which is not the fault of this one.
        with warnings.catch_warnings(action="ignore", category=ResourceWarning):
            isolated(lambda _: None)
    except (PermissionError, ThreadsInChild) as error:
        pytest.skip(f"no namespaces can be made: {error}")
