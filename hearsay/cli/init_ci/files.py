"""Write the files of a nightly job: campaign, known failures, nox session and GitHub workflow."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import sys
from contextlib import suppress
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.cli.init_ci.system_discovery import NamedSystem, find_system
from hearsay.cli.init_ci.wheel import address_of, pack_wheel, wheel_name
from hearsay.cli.inspecting.systems import starter_for
from hearsay.cli.terminal import print_text

_TEMPLATES: Final = Path(__file__).with_name("templates")


def write_nightly(given: str | None, *, deterministic: bool = False) -> ExitCode:
    """Write the missing files of a nightly job for the system ``given``, and say what to do next.

    Raises:
        BadInput: There is no such system, or a file cannot be written.
    """
    tested = find_system(given)
    folder = tested.folder
    root = _root_of(tested.folder)
    file = tested.file
    if not (inside := str(folder.relative_to(root))).isprintable() or "${{" in inside:
        raise BadInput(f"{inside!r}: a workflow cannot name this folder; rename it")
    steps = []
    if file is None:
        steps.append(f"Install {given}, here and at the workflow's TODO.")
    elif not file.exists():
        _write(file, starter_for(Path(_shown(file))))
        steps.append(f"Fill in what is marked with TODO in {_shown(file)}.")

    label = re.sub(r"[^A-Za-z0-9]+", "_", f"{inside}/{tested.system.replace('.py', '')}").strip("_")
    system = json.dumps(tested.system, ensure_ascii=False)
    campaign = _place(folder / "nightly.toml", f"nightly-{label}.toml", mark=system)
    _write(campaign, _render("campaign", system=system, deterministic=json.dumps(deterministic)))
    _write(folder / "known-failures.toml", _render("known"))
    named = json.dumps(campaign.name)
    noxfile = _place(folder / "noxfile.py", f"noxfile_{label}.py", mark=named)
    _write(noxfile, _render("noxfile", campaign=named))
    kernel = _render("kernel").decode() if deterministic else ""
    remark = _write_workflow(tested, root, noxfile, label, kernel)

    if deterministic:
        steps.append("Build the kernel, unless you have: hearsay kernel")
    if not shutil.which("nox") and not find_spec("nox"):
        steps.append("Install nox: pip install nox")
    steps.append(f"Try it for one minute:\n     {_nox(noxfile, Path.cwd())} -- --budget 1m")
    steps.append("Commit these files and push them to GitHub; see 'hearsay docs ci'.")
    lines = (f"{number}. {step}" for number, step in enumerate(steps, start=1))
    print_text("\n".join(("", *remark, "Next:", *lines)))
    return ExitCode.VALID


def _root_of(folder: Path) -> Path:
    """Return the root of the git repository around ``folder``, or the likely root of a new one."""
    likely = Path.cwd() if folder.is_relative_to(Path.cwd()) else folder
    return next((it for it in (folder, *folder.parents) if (it / ".git").exists()), likely)


def _write_workflow(
    tested: NamedSystem, root: Path, noxfile: Path, label: str, kernel: str
) -> list[str]:
    """Write the workflow, and the wheel if it needs one; return lines on how it gets Hearsay.

    ``kernel`` has the steps that deterministic runs need.
    """
    installed = metadata.distribution("hearsay")
    inside = tested.folder.relative_to(root)
    address = address_of(installed)
    wheel = f".github/{wheel_name(installed)}"
    driver = "" if tested.file else tested.system.partition("_")[0]
    extra = f"[{driver}]" if driver in installed.metadata.get_all("Provides-Extra", ()) else ""
    nox = _nox(noxfile, root)
    workflow = _place(root / ".github/workflows/hearsay.yml", f"hearsay-{label}.yml", mark=nox)
    requirements = dict.fromkeys(str(it / "requirements.txt") for it in (Path(), inside))
    text = _render(
        "workflow",
        name=json.dumps(workflow.stem),
        python=f"{sys.version_info.major}.{sys.version_info.minor}",
        requirement=shlex.quote(f"hearsay{extra} @ {address}" if address else f"./{wheel}{extra}"),
        requirements=shlex.join(requirements),
        nox=nox,
        kernel=kernel,
        folder=shlex.quote(str(inside)),
        runs=shlex.quote(str(inside / "runs")),
    )
    _write(workflow, text)
    # A workflow that was kept may get Hearsay in another way.
    if address and _mentions(workflow, address):
        return [f"The workflow installs Hearsay from {address}, which the runner must reach.", ""]
    if _mentions(workflow, wheel):
        _write(root / wheel, pack_wheel(installed))
        return ["The workflow installs Hearsay from that wheel, because it is not on PyPI.", ""]
    return []


def _place(usual: Path, other: str, *, mark: str) -> Path:
    """Return ``usual``, unless a file there serves something else: it does not contain ``mark``."""
    if not os.path.lexists(usual) or _mentions(usual, mark):
        return usual
    print_text(f"kept   {_shown(usual)} (it serves something else)")
    return usual.with_name(other)


def _mentions(path: Path, text: str) -> bool:
    with suppress(OSError):
        return text in path.read_text("utf-8", "replace")
    return False


def _nox(noxfile: Path, start: Path) -> str:
    """Return the command that runs the campaign from the directory ``start``."""
    path = os.path.relpath(noxfile, start)
    return "nox -s nightly" if path == "noxfile.py" else f"nox -f {shlex.quote(path)} -s nightly"


def _render(template: str, /, **values: str) -> bytes:
    """Return a template with each ``<<name>>`` replaced; braces and dollars belong to GitHub."""
    text = (_TEMPLATES / f"{template}.txt").read_text(encoding="utf-8")
    return re.sub(r"<<(\w+)>>", lambda found: values[found[1]], text).encode()


def _write(path: Path, content: bytes) -> None:
    """Create a file unless its name is taken, even by a dangling link; print which it was."""
    if os.path.lexists(path):
        print_text(f"kept   {_shown(path)}")
        return
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("xb") as file:
            file.write(content)
    except OSError as error:
        raise BadInput(f"{_shown(path)}: cannot write it: {error.strerror}") from error
    print_text(f"wrote  {_shown(path)}")


def _shown(path: Path) -> str:
    return os.path.relpath(path)
