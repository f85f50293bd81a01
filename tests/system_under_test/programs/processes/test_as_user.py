"""A node's programs run under the operating-system user that the node is given."""

from __future__ import annotations

import pwd

import pytest

from hearsay.system_under_test.programs.processes.users import subprocess_user_args


def test_another_user_gets_none_of_our_directories(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/ours")
    monkeypatch.setenv("TMPDIR", "/ours/tmp")
    environment = subprocess_user_args("nobody")["env"]
    assert environment["HOME"] == pwd.getpwnam("nobody").pw_dir
    assert environment["TMPDIR"] == ""
