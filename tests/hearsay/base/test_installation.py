"""A library that cannot be loaded is neither a bug in Hearsay nor a failure of a node."""

from __future__ import annotations

import ctypes
from collections.abc import Callable
from importlib import import_module
from pathlib import Path

import pytest

from hearsay.base.installation import installation_problem
from hearsay.base.user_errors import UserException
from hearsay.cli.errors import explain_failure


@pytest.mark.parametrize("load", [import_module, ctypes.CDLL])
def test_the_loaders_error_is_shown_in_place_of_a_packages_advice(
    load: Callable[[str], object], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "libgone.so").touch()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    with pytest.raises((ImportError, OSError)) as failed:
        load("libgone")
    advice = failed.type("a page of advice")
    advice.__context__ = failed.value
    line, code = explain_failure(advice)
    assert line.startswith(f"cannot load a system library: {failed.value};")
    assert code == 4
    assert UserException(advice, None).is_user_error


def test_a_wrong_import_of_our_own_code_is_still_a_bug() -> None:
    assert installation_problem(ImportError("libpq was not found"))
    assert not installation_problem(ImportError("no such name", name="hearsay.base"))
    assert not installation_problem(ConnectionRefusedError())
