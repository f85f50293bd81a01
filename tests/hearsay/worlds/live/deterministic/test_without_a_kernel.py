"""What ``--deterministic`` and ``hearsay kernel`` say when they cannot begin."""

from __future__ import annotations

import platform
import shutil
import tarfile
from pathlib import Path
from typing import NoReturn

import pytest

import hearsay
from hearsay.base.errors import BadInput
from hearsay.campaign.spec import choices_of, default_spec, tasks_of
from hearsay.options.machine_settings import MachineSettings, machine_settings
from hearsay.worlds.live.deterministic import kernel, machine
from tests.commands import hearsay_here

SYSTEM = """
from hearsay import Controlled

class Elsewhere(Controlled):
    def address(self, node): return "127.0.0.1:1"
    def connect(self, node): raise NotImplementedError

system = Elsewhere()
"""


@pytest.fixture(autouse=True)
def _empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    monkeypatch.chdir(tmp_path)


def pretend_a_kernel() -> None:
    kernel.kernel_path().parent.mkdir(parents=True)
    kernel.kernel_path().touch()


def refusal(*arguments: str | Path) -> tuple[int, str]:
    done = hearsay_here(*arguments, cwd=Path.cwd())
    assert not Path("runs").exists()
    return done.returncode, done.stderr


@pytest.mark.parametrize(
    ("typed", "code", "message"),
    [
        ("run --deterministic", 4, "hearsay kernel"),
        ("run --machine seed=1", 2, "add --deterministic"),
        ("run --deterministic --machine sede=1", 2, "did you mean seed?"),
        (
            "run --deterministic --machine call-ns=0",
            2,
            "call-ns=0: expected a whole number from 500",
        ),
        ("run --deterministic --machine seed=one", 2, "seed=one"),
        ("run --deterministic --system elsewhere.py --faults none", 2, "run outside Hearsay"),
        ("kernel --source nothing.tar", 2, "nothing.tar: no such file"),
        ("init --deterministic", 2, "add --ci"),
    ],
)
def test_one_clear_error(typed: str, code: int, message: str) -> None:
    Path("elsewhere.py").write_text(SYSTEM)
    ended, error = refusal(*typed.split())
    assert (ended, message in error) == (code, True), error


def test_another_architecture_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    for typed in ("kernel", "run --deterministic"):
        code, error = refusal(*typed.split())
        assert (code, "x86-64" in error, "aarch64" in error) == (4, True, True)


def test_too_little_memory_is_noticed_before_the_run() -> None:
    pretend_a_kernel()
    code, error = refusal("run", "--deterministic", "--machine", "memory-mb=1000000")
    assert (code, "lower --machine memory-mb" in error) == (4, True)


def test_missing_tools_are_named_with_their_packages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda name: name not in ("bison", "xz"))
    code, error = refusal("kernel")
    assert (code, "apt install bison xz-utils" in error) == (4, True)


@pytest.mark.parametrize(
    ("is_archive", "message"), [(True, "does not apply.*7.2"), (False, "cannot unpack")]
)
def test_another_source_stops_the_build_and_leaves_nothing(
    monkeypatch: pytest.MonkeyPatch, *, is_archive: bool, message: str
) -> None:
    monkeypatch.setattr(shutil, "which", str)
    Path("linux-2.6/arch/um/kernel").mkdir(parents=True)
    source = Path("linux-2.6/arch/um/kernel/Makefile")
    source.write_text("obj-y = old.o\n")
    if is_archive:
        with tarfile.open(source := Path("linux.tar"), "w") as archive:
            archive.add("linux-2.6")
    with pytest.raises(BadInput, match=message):
        kernel.build_kernel(source, lambda *_: None)
    assert [path.name for path in kernel.kernel_path().parent.iterdir()] == ["lock"]


@pytest.mark.parametrize(
    ("versions", "best"), [("6.12 7.2 7.3", "7.2"), ("7.2 7.4", "7.2"), ("7.9 7.10", "7.10")]
)
def test_a_known_version_is_preferred_to_the_newest(versions: str, best: str) -> None:
    packages = [f"linux-source-{version}" for version in versions.split()]
    assert kernel._choose_package(packages) == f"linux-source-{best}"


def test_the_seed_of_a_machine_is_that_of_its_run_unless_it_is_set() -> None:
    assert machine_settings({"sync_us": "5"}, 7) == MachineSettings(seed=7, sync_us=5)
    assert machine_settings({"seed": "-1"}, 7).seed == -1


class Plain(hearsay.System):
    def command(self, node: hearsay.Node) -> list[str]:
        return ["true", node.name]

    def connect(self, node: hearsay.Node) -> NoReturn:
        raise NotImplementedError(node)


def test_an_object_that_the_machine_cannot_import_is_refused() -> None:
    class Local(Plain): ...

    for system in (Local, Local()):
        with pytest.raises(BadInput, match="top level of a file"):
            hearsay.run(system, deterministic=True)


def test_only_deterministic_campaigns_vary_the_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    pretend_a_kernel()
    monkeypatch.setattr(machine, "_available_memory_bytes", lambda: 1 << 40)

    def machines(**typed: object) -> set[str]:
        spec, _ = default_spec({"workload": "register", "faults": "kill", **typed}, 20)
        tasks = tasks_of(spec, 0, choices_of(spec))
        return {
            "=".join(setting) for task in tasks for setting in task.given.get("machine", {}).items()
        }

    assert machines() == set()
    varied = machines(deterministic=True, machine=["sync_us=7"])
    assert {"call-ns=500", "sync_us=7"} <= varied
    assert not any(setting.startswith("sync-us") for setting in varied)
