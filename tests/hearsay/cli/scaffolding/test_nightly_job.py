"""``hearsay init --ci`` writes files that fit together, and overwrites none.

``tests/portable/nightly_cycle.py`` runs the steps of the workflow.
"""

from __future__ import annotations

import ast
import os
import re
import runpy
import shlex
import signal
import subprocess
import sys
import tomllib
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock
from zipfile import ZipFile

import pytest
import yaml

from hearsay.base.errors import BadInput
from hearsay.campaign.spec import read_spec
from hearsay.cli.scaffolding import nightly_job
from hearsay.cli.scaffolding.dependencies import dependencies_of
from hearsay.cli.scaffolding.nightly_job import write_nightly
from tests.processes import ROOT
from tests.skips import require_program

SYSTEM = "from hearsay import System\nsystem = other = System()\n"
WORKFLOW = ".github/workflows/hearsay.yml"


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(nightly_job, "install_url", lambda _: None)
    monkeypatch.setattr(nightly_job, "pack_wheel", lambda _: b"wheel")


def put(name: str, text: str = SYSTEM) -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def contents() -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in Path().rglob("*") if path.is_file()}


def script_of(workflow: str | Path, command: str) -> str:
    """Return the workflow's script that begins with ``command``."""
    steps = yaml.safe_load(Path(workflow).read_text())["jobs"]["nightly"]["steps"]
    (script,) = (step["run"] for step in steps if step.get("run", "").startswith(command))
    return str(script)


def argv_of(workflow: str | Path, command: str) -> list[str]:
    return shlex.split(script_of(workflow, command))


def system_of(workflow: str | Path = WORKFLOW) -> str:
    """Follow a workflow to its nox session, and that to its campaign; return the system there."""
    args = argv_of(workflow, "exec python -m nox")
    noxfile = Path(args[args.index("-f") + 1] if "-f" in args else "noxfile.py")
    texts = (
        node.value
        for node in ast.walk(ast.parse(noxfile.read_text()))
        if type(node) is ast.Constant
    )
    (name,) = (text for text in map(str, texts) if text.endswith(".toml"))
    campaign = tomllib.loads(noxfile.with_name(name).read_text())
    assert tomllib.loads(noxfile.with_name(campaign["known"]).read_text()) == {}
    return str(noxfile.parent / campaign["matrix"][0]["system"])


@pytest.mark.deep
@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT])
def test_the_session_passes_on_a_signal_and_the_exit_code(
    monkeypatch: pytest.MonkeyPatch, sent: signal.Signals
) -> None:
    write_nightly(None)
    monkeypatch.setattr("nox.registry._REGISTRY", {})  # Nox warns of a name that it has seen.
    nightly = runpy.run_path("noxfile.py")["nightly"]
    campaign, handlers = Mock(), dict[int, Callable[[int, None], object]]()
    campaign.wait.side_effect = lambda: handlers[sent](sent, None) or 3
    campaign.send_signal.return_value = None
    with monkeypatch.context() as patch:
        patch.setattr(subprocess, "Popen", lambda _: campaign)
        patch.setattr(signal, "signal", handlers.__setitem__)
        with pytest.raises(SystemExit, match="3"):
            nightly(Mock(posargs=[]))
    campaign.send_signal.assert_called_once_with(sent)


def test_all_workflows_name_the_same_image() -> None:
    write_nightly(None)
    paths = (Path(WORKFLOW), *ROOT.glob(".github/workflows/*"))
    jobs = [job for path in paths for job in yaml.safe_load(path.read_text())["jobs"].values()]
    (image,) = {job["runs-on"] for job in jobs}
    assert re.fullmatch(r"ubuntu-\d\d\.04", image)


@pytest.mark.parametrize(
    ("given", "server"), [("a.py", "your server"), ("new.py", "your server"), ("etcd", "etcd")]
)
def test_the_user_learns_where_the_job_must_install_the_server(
    given: str, server: str, capsys: pytest.CaptureFixture[str]
) -> None:
    put("a.py")
    write_nightly(given)
    advice = re.search(rf'lacks {server}\. .* step "(.*)" of (\S+)\.', capsys.readouterr().out)
    assert advice is not None
    steps = yaml.safe_load(Path(advice[2]).read_text())["jobs"]["nightly"]["steps"]
    assert [step["name"] for step in steps if "TODO" in step.get("run", "")] == [advice[1]]


def test_our_own_workflow_is_the_one_that_users_get_except_for_its_installation() -> None:
    write_nightly(None)
    text = Path(WORKFLOW).read_text().replace("30m", "1h").replace("python -m nox", ".venv/bin/nox")
    expected = yaml.safe_load(text) | {"name": "nightly"}
    steps = expected["jobs"]["nightly"]["steps"]
    steps[1]["with"]["python-version"] = "3.15"
    restore = next(
        index for index, step in enumerate(steps) if "cache/restore" in step.get("uses", "")
    )
    steps[2:restore] = [{"run": "./setup"}]
    assert yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text()) == expected


def test_all_workflows_use_the_same_version_of_each_action() -> None:
    write_nightly(None, deterministic=True)
    paths = (Path(WORKFLOW), *ROOT.glob(".github/workflows/*"))
    text = "".join(path.read_text() for path in paths)
    pins = set(re.findall(r"uses: ([\w-]+/[\w-]+)\S*@(.*)", text))
    actions = [action for action, _ in pins]
    assert actions.count("actions/cache") == 1
    assert len(actions) == len(set(actions)), sorted(pins)


def test_a_deterministic_job_builds_and_caches_the_kernel_before_its_campaign() -> None:
    write_nightly(None, deterministic=True)
    workflow = yaml.safe_load(Path(".github/workflows/hearsay.yml").read_text())
    steps = [step.get("run") or step["uses"] for step in workflow["jobs"]["nightly"]["steps"]]
    built = next(position for position, step in enumerate(steps) if "hearsay kernel" in step)
    assert "cache/save" in steps[built + 1]
    assert "nox -s nightly" in steps[built + 2]
    assert tomllib.loads(Path("nightly.toml").read_text())["matrix"][0]["deterministic"] is True


@pytest.mark.deep
def test_an_empty_folder_gets_a_starter_and_a_second_call_keeps_everything(
    capsys: pytest.CaptureFixture[str],
) -> None:
    put("server.py", "from os import system\n")
    write_nightly(None)
    assert system_of() == "system.py"
    assert read_spec(Path("nightly.toml"))[0].matrix[0].randomize
    assert Path(argv_of(WORKFLOW, "python -m pip")[-1]).read_bytes() == b"wheel"
    assert capsys.readouterr().out.count("wrote ") == 7

    put("nightly.toml", Path("nightly.toml").read_text() + "nodes = 1\n")
    before = contents()
    write_nightly(None)
    assert contents() == before
    assert capsys.readouterr().out.count("kept ") == 5


@pytest.mark.parametrize("given", ["a.py", "a.py:other", 'my db\'s/#: x/é "a".py:other'])
def test_the_workflow_leads_to_the_system_that_was_named(given: str) -> None:
    put(given.removesuffix(":other"))
    write_nightly(given)
    assert system_of() == given


def test_the_workflow_lies_at_the_root_of_the_repository(monkeypatch: pytest.MonkeyPatch) -> None:
    put(".git", "gitdir: elsewhere")
    put("tests/store.py")
    with monkeypatch.context() as patch:
        patch.chdir("tests")
        write_nightly(None)
    assert system_of() == "tests/store.py"


def test_files_that_serve_something_else_are_kept_and_the_job_works_beside_them() -> None:
    put("a.py")
    put("noxfile.py", "import nox\n")
    Path("nightly.toml").symlink_to("nowhere")
    write_nightly(None)
    put("b.py")
    before = contents()
    write_nightly("b.py")
    assert before.items() < contents().items()
    assert sorted(map(system_of, Path(".github/workflows").iterdir())) == ["a.py", "b.py"]
    assert Path("noxfile.py").read_text() == "import nox\n"
    assert not Path("nowhere").exists()


def test_a_bundled_system_gets_its_driver_from_the_address_of_hearsay(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(nightly_job, "install_url", lambda _: "git+https://example.org/h@1")
    write_nightly("postgres_failover")
    assert system_of() == "postgres_failover"
    requirement = argv_of(WORKFLOW, "python -m pip")[-1]
    assert requirement == "hearsay-harness[postgres] @ git+https://example.org/h@1"
    assert not list(Path().rglob("*.whl"))


@pytest.mark.parametrize(
    ("given", "message"),
    [
        (None, r"several files here describe a system \(a.py, b.py\)"),
        ("server.py", "has no 'system'"),
        ("a.py:third", "has no 'third'"),
        ("c.py:other", "c.py: cannot read it"),
        ("broken.py", "is not valid Python"),
        ("etdc", "did you mean etcd"),
        (".", "is a folder"),
        ("json.py", "would shadow a package"),
        ("${{ x }}/a.py", "cannot name this folder"),
    ],
)
def test_nothing_is_written_without_one_system(given: str | None, message: str) -> None:
    for name, text in {"a.py": SYSTEM, "b.py": SYSTEM, "server.py": "", "broken.py": "("}.items():
        put(name, text)
    before = contents()
    with pytest.raises(BadInput, match=f"(?i){message}"):
        write_nightly(given)
    assert contents() == before


def test_the_job_installs_what_a_pyproject_needs_from_pypi() -> None:
    text = """
    project = {name = "db", dependencies = ["redis>=6", "Our_Driver", "hearsay_harness"]}
    dependency-groups.dev = ["Hearsay[dask]>=0.2", "db[fast]", {include-group = "drivers"}]
    dependency-groups.drivers = ["pika"]
    dependency-groups.docs = ["mkdocs"]
    tool.uv.sources.our-driver = {path = "driver"}
    """
    put("my db/pyproject.toml", text)
    write_nightly("my db/a.py")
    assert "my db/pyproject.toml" in argv_of(WORKFLOW, "echo")
    assert list(dependencies_of(tomllib.loads(text))) == ["redis>=6", "pika"]
    assert list(dependencies_of({})) == []


@pytest.mark.deep
@pytest.mark.parametrize(("name", "code"), [("hearsay", 1), ("hearsay-harness", 0), ("driver", 0)])
def test_the_job_installs_any_requirement_but_the_unrelated_package(name: str, code: int) -> None:
    for offered in ("hearsay", "driver"):
        with ZipFile(f"{offered}-9-py3-none-any.whl", "w") as wheel:
            info = f"{offered}-9.dist-info"
            wheel.writestr(
                f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {offered}\nVersion: 9"
            )
            wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0")
    put("requirements.txt", "-r more.txt")
    put("more.txt", f"{name}>=0.2")
    write_nightly(None)
    variables = {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.defpath}",
        "RUNNER_TEMP": ".",
        "PIP_DRY_RUN": "1",
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": ".",
    }
    command = ("sh", "-ec", script_of(WORKFLOW, "echo"))
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == code, done


@pytest.mark.parametrize("pattern", ["*.whl", ".github/", "*.toml"])
def test_ignored_files_are_named_until_they_are_added(
    pattern: str, capsys: pytest.CaptureFixture[str]
) -> None:
    require_program("git")
    subprocess.run(["git", "init", "-q"], check=True)
    put(".gitignore", pattern)
    write_nightly(None)
    (advice,) = (line for line in capsys.readouterr().out.splitlines() if "git add" in line)
    subprocess.run(shlex.split(advice), check=True)
    assert b"!!" not in subprocess.check_output(["git", "status", "--porcelain", "--ignored"])
    write_nightly(None)
    assert "git add" not in capsys.readouterr().out
