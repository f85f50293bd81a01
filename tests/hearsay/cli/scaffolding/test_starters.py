"""Every starter runs as it is written, and ``run`` takes its file as ``campaign`` does."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from hearsay.cli.scaffolding import starters
from tests.commands import hearsay, hearsay_here
from tests.skips import require_program


def test_a_starter_overwrites_nothing(tmp_path: Path) -> None:
    (tmp_path / "example_server.py").write_text("mine")
    assert "  hearsay run system.py\n" in hearsay_here("init", cwd=tmp_path).stdout
    assert hearsay_here("init", cwd=tmp_path).returncode == 2
    assert (tmp_path / "example_server.py").read_text() == "mine"


@pytest.mark.parametrize(
    ("starter", "driver"), [("http", ""), ("grpc", ""), ("sql", "psycopg"), ("redis", "redis")]
)
def test_a_starter_says_what_to_install(
    starter: str, driver: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def find_nothing(name: str, *, package: str) -> str:
        raise FileNotFoundError(name, package)

    monkeypatch.setattr(starters, "find_program", find_nothing)
    monkeypatch.setattr(starters, "find_spec", lambda _: None)
    commands = starters.install_commands(starter)
    assert len(commands) == (2 if driver else 0)
    assert driver in "".join(commands[1:])


@pytest.mark.parametrize("command", ["run", "campaign"])
@pytest.mark.parametrize(
    ("arguments", "advice"),
    [
        (("compose.yaml",), "hearsay docs images"),
        (("--system", "deploy/stack.yml"), "hearsay docs images"),
        (("Dockerfile",), "hearsay init"),
        (("--system", "nightly.toml"), "hearsay campaign nightly.toml"),
        (("a.py", "--system", "etcd"), "give only one"),
        (("etdc",), "did you mean etcd"),
    ],
)
def test_a_wrong_system_gets_advice(
    command: str, arguments: tuple[str, ...], advice: str, tmp_path: Path
) -> None:
    (tmp_path / "Dockerfile").touch()
    done = hearsay_here(command, *arguments, cwd=tmp_path)
    assert done.returncode == 2
    assert advice in " ".join(done.stderr.split())


@pytest.mark.deep
@pytest.mark.live
def test_the_default_starter_runs_from_another_directory(tmp_path: Path) -> None:
    (tmp_path / "project").mkdir()
    hearsay_here("init", "project/system.py", cwd=tmp_path)
    done = hearsay("run", "project/system.py", "--faults", "none", "--time", "1", cwd=tmp_path)
    assert done.returncode == 0, done


@pytest.mark.full
@pytest.mark.live
@pytest.mark.parametrize(
    ("starter", "program"),
    [("http", "sh"), ("grpc", "sh"), ("sql", "psql"), ("redis", "redis-server")],
)
def test_a_starter_is_valid_under_the_default_faults(starter: str, program: str) -> None:
    require_program(program)
    with TemporaryDirectory() as name:  # The user "postgres" cannot enter pytest's folders.
        (folder := Path(name)).chmod(0o755)
        hearsay_here("init", "--starter", starter, cwd=folder)
        done = hearsay("run", "system.py", cwd=folder)
    assert done.returncode == 0, done
