"""Load a bundled system with mocks for its driver, so that its client needs no server."""

from __future__ import annotations

import runpy
import sys
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest

from hearsay import Node
from hearsay.base.user_errors import BUNDLED_DIR


class _MockModule(ModuleType):
    def __getattr__(self, name: str) -> object:
        if name.startswith("__"):
            raise AttributeError(name)
        value = type(name, (Exception,), {}) if name.endswith("Error") else MagicMock()
        setattr(self, name, value)
        return value


def load(name: str, *driver_modules: str) -> Any:
    """Return the names of the system's file.  Each call makes new mocks."""
    mocks = {module: _MockModule(module) for module in driver_modules}
    with pytest.MonkeyPatch.context() as patch:
        for module, mock in mocks.items():
            patch.setitem(sys.modules, module, mock)
            parent, _, child = module.rpartition(".")
            if parent:
                setattr(mocks[parent], child, mock)
        return SimpleNamespace(**runpy.run_path(str(BUNDLED_DIR / f"{name}.py")))


def node_of(name: str = "n0", *, workload: str = "register") -> Node:
    """Return one of the nodes n0 and n1, at 10.0.0.1:1 and 10.0.0.2:1."""
    members = {"n0": {"client": "10.0.0.1:1"}, "n1": {"client": "10.0.0.2:1"}}
    return Node(
        name=name, ports={"client": 1}, directory=Path(name), members=members, workload=workload
    )
