"""A node in an image sees only its own files, and faults reach it as they reach any other."""

from __future__ import annotations

import os
import random
import subprocess
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import Command, Node
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.process import Terminate
from hearsay.nemesis.faults.target import All
from hearsay.nemesis.injection.inject import inject, undo
from hearsay.system_under_test.programs.images.cache import load_image
from hearsay.worlds.live.system import LiveSystem
from tests.commands import command, hearsay_here
from tests.skips import require_supervisor
from tests.system_under_test.programs.images import shell_image
from tests.system_under_test.programs.images.shell_image import SERVE, Shell, build_image

pytestmark = [pytest.mark.live, pytest.mark.deep]


def shell(archive: Path, *argv: str, **options: Any) -> str:
    (directory := archive.parent / "nodes/n0").mkdir(parents=True, exist_ok=True)
    node = Node(name="n0", ports={}, directory=directory, images={"it": load_image(str(archive))})
    return node.run(Command(argv, image="it", **options)).strip()


def nodes(archive: Path, script: str, *faults: Fault, count: int = 1) -> LiveSystem:
    (system := Shell()).script = script
    images, rng = {"shell": load_image(str(archive))}, random.Random(1)
    return LiveSystem(system, count, archive.parent / "nodes", rng, faults=faults, images=images)


def run(archive: Path, script: str, network: str = "proxies") -> hearsay.RunResult:
    settings, store = {"archive": str(archive), "script": script}, archive.parent / "runs"
    return hearsay.run(
        shell_image.__file__, set=settings, faults="none", time=2, store=store, network=network
    )


def test_a_program_in_an_image_can_write_its_assertions(archive: Path) -> None:
    shell(archive, "echo {} > $ANTITHESIS_SDK_LOCAL_OUTPUT")
    assert (archive.parent / "nodes/n0.run.1.assertions").read_text() == "{}\n"


def test_the_configuration_of_the_image_applies(archive: Path) -> None:
    assert shell(archive) == "default"
    script = "echo $COLOUR $SIZE $PWD $(id -u) $PYTEST_CURRENT_TEST"
    assert shell(archive, script, env={"SIZE": 2}) == "red 2 /data 65534"
    assert shell(archive, "cat", "seed", entrypoint=False) == "seed"
    assert shell(build_image(archive.parent, "--config.user=store"), "id -u") == "70"


def test_all_that_a_node_writes_stays_in_its_directory(archive: Path, tmp_path: Path) -> None:
    files = f"/data/x /tmp/x /var/run/store/x /var/new/x {tmp_path}/nodes/n0/x"
    shell(archive, f"echo 1 | tee {files}", volumes={"/var/new": "new"})
    assert shell(archive, f"cat {files}", volumes={"/var/new": "new"}).split() == ["1"] * 5
    assert len(list(tmp_path.glob("nodes/n0/**/x"))) == 5
    with pytest.raises(BadInput, match="does not exist"):
        shell(archive, volumes={"/etc/store.conf": tmp_path / "missing"})


def test_another_image_gets_the_volumes_but_its_own_scratch_folders(archive: Path) -> None:
    shell(archive, "touch /data/x /tmp/x /run/x; rm -r /run/store")
    upgraded = build_image(archive.parent, "--author=another")
    found = shell(upgraded, "ls -d /data/x /tmp/x /run/x /run/store; true")
    assert found.split() == ["/data/x", "/run/store"]


def test_a_link_that_a_node_has_left_is_not_mounted(archive: Path, tmp_path: Path) -> None:
    shell(archive, f"cd {tmp_path}/nodes/n0/volumes; mv tmp old; ln -s {tmp_path} tmp")
    with pytest.raises(BadInput, match="a link leads it out"):
        shell(archive)


def test_an_empty_working_directory_is_the_nodes(archive: Path) -> None:
    shell(build_image(archive.parent, "--config.workingdir=/srv/store"), "touch x")
    assert (archive.parent / "nodes/n0/volumes/srv/store/x").exists()


def test_a_file_of_the_user_is_read_only(archive: Path, tmp_path: Path) -> None:
    (file := tmp_path / "store.conf").write_text("mine")
    assert shell(archive, "cat /conf", volumes={"/conf": file}) == "mine"
    with pytest.raises(RuntimeError, match="Read-only"):
        shell(archive, "echo 1 > /conf", volumes={"/conf": file})


@pytest.mark.parametrize("script", ["touch /x", "rm /etc/passwd", "mount -o remount,bind,rw /etc"])
def test_a_node_cannot_change_the_image(archive: Path, script: str) -> None:
    with pytest.raises(RuntimeError, match=r"Read-only|permission denied"):
        shell(archive, script)


async def test_nodes_do_not_see_each_other(archive: Path) -> None:
    async with nodes(archive, f"echo $PORT > mine; exec {SERVE}", count=2) as system:
        anywhere = f"{archive.parent}/nodes/*/volumes/data/mine"
        seen = shell(archive, f"cat {anywhere} /proc/*/root{anywhere} /proc/*/cwd/mine; true")
        assert set(seen.split()) == {str(system.nodes["n0"].port())}


@pytest.mark.parametrize("wrapper", ["{}", '/bin/sh -c "{}"; exit $?'])
async def test_the_program_itself_gets_sigterm(archive: Path, wrapper: str) -> None:
    script = wrapper.format(f"trap 'touch ended; exit 3' TERM; {SERVE} & wait")
    async with nodes(archive, script) as system:
        injected = await inject(Terminate(All()), system.controls, random.Random(1))
    assert "exit code 3" in injected.detail
    assert archive.with_name("nodes").joinpath("n0/volumes/data/ended").exists()


async def test_a_power_loss_takes_only_what_is_unsynced_in_a_volume(archive: Path) -> None:
    require_supervisor()
    write = "echo 1 > synced; sync synced .; echo 1 > unsynced"
    fault, data = PowerLoss(All()), archive.parent / "nodes/n0/volumes/data"
    async with nodes(archive, f"{write}; exec {SERVE}", fault) as system:
        injected = await inject(fault, system.controls, random.Random(1))
        kept = {file.name: file.read_text() for file in data.iterdir() if file.is_file()}
        assert kept == {"seed": "seed\n", "synced": "1\n"}
        await undo(injected, system.controls)


@pytest.mark.parametrize(
    ("last_words", "code"),
    [
        ("kill -ABRT $$", ExitCode.INVALID),
        ("touch /var/snapshot", ExitCode.INCONCLUSIVE),
        ("echo '{error,erofs}'; exit 1", ExitCode.INCONCLUSIVE),
    ],
)
def test_a_death_is_a_finding_unless_the_read_only_image_caused_it(
    archive: Path, last_words: str, code: ExitCode
) -> None:
    serve = "nc -ll -p $PORT -e /bin/sh -c 'read call && echo > called'"
    result = run(archive, f"chmod 700 /etc; mkfifo called; {serve} & cat called; {last_words}")
    assert result.exit_code is code
    assert ("SIGABRT" if code is ExitCode.INVALID else "volumes=") in str(result)


def test_a_program_that_the_image_lacks_is_not_blamed(archive: Path) -> None:
    with pytest.raises(EnvironmentFailure, match=r"cannot run n0.*execvp sh"):
        run(build_image(archive.parent, "--config.env=PATH=/nowhere"), "")


def test_a_first_start_that_writes_into_the_image_gets_advice(archive: Path) -> None:
    with pytest.raises(EnvironmentFailure, match="volumes="):
        run(archive, "touch /var/log")


def test_hosts_have_names_in_an_image(archive: Path) -> None:
    assert run(archive, f"grep n0 /etc/hosts && exec {SERVE}", "hosts")


def test_a_replay_refuses_another_image_unless_it_is_asked_for(archive: Path) -> None:
    original = run(archive, Shell.script)
    assert original.options.images == {"shell": load_image(str(archive)).digest}
    build_image(archive.parent, "--author=another")
    replay = ("replay", "--store", archive.parent / "runs")
    assert hearsay_here(*replay).returncode == ExitCode.BAD_INPUT
    assert hearsay_here(*replay, "--system", shell_image.__file__).returncode == ExitCode.VALID


def test_forbidden_user_namespaces_are_an_error_of_the_environment(archive: Path) -> None:
    forbid = ("bwrap", "--dev-bind", "/", "/", "--unshare-user", "--disable-userns")
    done = subprocess.run(
        [*forbid, *command("run", "--system", shell_image.__file__, f"--set=archive={archive}")],
        env=os.environ | {"XDG_CACHE_HOME": str(archive.parent)},
        cwd=archive.parent,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == ExitCode.ENVIRONMENT
    assert "images need user namespaces" in done.stderr
