"""Write the files of a nightly job: campaign, known failures, nox session and GitHub workflow."""

from __future__ import annotations

import glob
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from contextlib import suppress
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.installation import DISTRIBUTION
from hearsay.base.shell_words import join_words, quote_word
from hearsay.cli.output.printing import print_text
from hearsay.cli.scaffolding.starters import DEFAULT_STARTER, install_commands, starter_files
from hearsay.cli.scaffolding.system_discovery import NamedSystem, find_system
from hearsay.cli.scaffolding.wheel import install_url, pack_wheel, wheel_name

_TEMPLATES: Final = Path(__file__).with_name("templates")
RUNNER_IMAGE: Final = "ubuntu-26.04"
"""The job's machine.  With "ubuntu-latest", its packages would change without a commit."""


def write_nightly(
    given: str | None, *, starter: str | None = None, deterministic: bool = False
) -> ExitCode:
    """Write the missing files of a nightly job for the system ``given``, and say what to do next.

    Raises:
        BadInput: There is no such system, or a file cannot be written.
    """
    target = find_system(given)
    folder = target.folder
    root = _repository_root(target.folder)
    file = target.file
    subdir = str(folder.relative_to(root))
    if not subdir.isprintable() or "${{" in subdir:  # GitHub would evaluate what follows "${{".
        raise BadInput(f"{subdir!r}: a workflow cannot name this folder; rename it")
    if starter is not None and (file is None or file.exists()):
        raise BadOption("--starter", f"the system {target.system} exists already; leave it out")

    steps = []
    if file is None:  # The system comes with Hearsay, but its server does not.
        steps.append(f"Install {given} on this machine.")
    elif not file.exists():
        steps += _write_starter(starter or DEFAULT_STARTER, file)

    # If the usual names of the files are taken by another system's job, they get this label.
    label = re.sub(r"[^A-Za-z0-9]+", "_", f"{subdir}/{target.system.replace('.py', '')}").strip("_")
    # A JSON string is also a valid literal in TOML, YAML and Python.
    quoted_system = json.dumps(target.system, ensure_ascii=False)
    campaign = _choose_path(
        folder / "nightly.toml", f"nightly-{label}.toml", must_mention=quoted_system
    )
    _write_if_absent(
        campaign, _render("campaign", system=quoted_system, deterministic=json.dumps(deterministic))
    )
    known = folder / "known-failures.toml"
    _write_if_absent(known, _render("known"))
    quoted_campaign = json.dumps(campaign.name)
    noxfile = _choose_path(
        folder / "noxfile.py", f"noxfile_{label}.py", must_mention=quoted_campaign
    )
    _write_if_absent(noxfile, _render("noxfile", campaign=quoted_campaign))
    workflow = _choose_path(
        root / ".github/workflows/hearsay.yml",
        f"hearsay-{label}.yml",
        must_mention=_nox_command(noxfile, root),
    )
    install_notes = _write_workflow(workflow, target, root, noxfile, deterministic=deterministic)
    steps.append(
        f"The job starts on a fresh machine, which lacks {'your server' if file else given}."
        f' Install or build it in the step "Build your server" of {_display_path(workflow)}.'
    )

    needed = [*filter(None, [file]), campaign, known, noxfile, *root.glob(".github/**/hearsay*")]
    steps += _final_steps(noxfile, needed, deterministic=deterministic)
    lines = (f"{number}. {step}" for number, step in enumerate(steps, start=1))
    print_text("\n".join(("", *install_notes, "Next:", *lines)))
    return ExitCode.VALID


def _repository_root(folder: Path) -> Path:
    """Return the root of the git repository around ``folder``, or the likely root of a new one."""
    fallback = Path.cwd() if folder.is_relative_to(Path.cwd()) else folder
    return next(
        (parent for parent in (folder, *folder.parents) if (parent / ".git").exists()), fallback
    )


def _write_starter(starter: str, file: Path) -> list[str]:
    """Write the files of ``starter``, and return what the user must do to complete them."""
    for path, text in starter_files(starter, Path(_display_path(file))).items():
        _write_if_absent(path, text)
    steps = [f"Install what the starter needs: {command}" for command in install_commands(starter)]
    return [*steps, f"Fill in what is marked with TODO in {_display_path(file)}."]


def _write_workflow(
    workflow: Path, target: NamedSystem, root: Path, noxfile: Path, *, deterministic: bool
) -> list[str]:
    """Write the workflow, and the wheel if it needs one; return lines on how it gets Hearsay."""
    installed = metadata.distribution(DISTRIBUTION)
    subdir = target.folder.relative_to(root)
    url = install_url(installed)
    wheel = f".github/{wheel_name(installed)}"
    # A bundled system may need a client library: "valkey_cluster" needs the extra "valkey".
    database = "" if target.file else target.system.partition("_")[0]
    extra = f"[{database}]" if database in installed.metadata.get_all("Provides-Extra", ()) else ""

    requirements_files = _in_root_and_subdir("requirements.txt", subdir)
    projects = _in_root_and_subdir("pyproject.toml", subdir)
    existing_pyprojects = shlex.join(name for name in projects if (root / name).is_file())
    text = _render(
        "workflow",
        name=json.dumps(workflow.stem),
        image=RUNNER_IMAGE,
        python=f"{sys.version_info.major}.{sys.version_info.minor}",
        requirement=shlex.quote(f"{DISTRIBUTION}{extra} @ {url}" if url else f"./{wheel}{extra}"),
        requirements=shlex.join(requirements_files),
        pyproject=_render("pyproject", files=existing_pyprojects).decode()
        if existing_pyprojects
        else "",
        nox=_nox_command(noxfile, root),
        kernel=_render("kernel", distribution=DISTRIBUTION).decode() if deterministic else "",
        folder=shlex.quote(str(subdir)),
        runs=shlex.quote(str(subdir / "runs")),
        store=glob.escape(str(subdir / "runs")),
    )
    _write_if_absent(workflow, text)

    # A workflow that was kept may get Hearsay in another way.
    if url and _file_contains(workflow, url):
        return [f"The workflow installs Hearsay from {url}, which the runner must reach.", ""]
    if _file_contains(workflow, wheel):
        _write_if_absent(root / wheel, pack_wheel(installed))
        return [
            "The workflow installs Hearsay from that wheel, a copy of the one that you use.",
            "",
        ]
    return []


def _in_root_and_subdir(name: str, subdir: Path) -> list[str]:
    return [name] if subdir == Path() else [name, str(subdir / name)]


def _final_steps(noxfile: Path, needed: list[Path], *, deterministic: bool) -> list[str]:
    """Return what the user must do to try the job, and to commit the files that are ``needed``."""
    steps = []
    if deterministic:
        steps.append("Build the kernel, unless you have: hearsay kernel")
    if not shutil.which("nox") and not find_spec("nox"):
        steps.append("Install nox: pip install nox")
    steps.append(f"Try it for one minute:\n     {_nox_command(noxfile, Path.cwd())} -- --budget 1m")
    if ignored := [_display_path(path) for path in needed if _is_ignored(path)]:
        command = join_words(("git", "add", "--force", *ignored))
        steps.append(f"Git ignores files that the job needs, so add them:\n     {command}")
    steps.append("Commit these files and push them to GitHub; see 'hearsay docs ci'.")
    return steps


def _is_ignored(path: Path) -> bool:
    """Return whether ``git add`` would leave ``path`` out; false without git or a repository."""
    command = ("git", "-C", path.parent, "check-ignore", "--", path.name)
    with suppress(OSError):
        return subprocess.run(command, capture_output=True, check=False).returncode == 0  # noqa: S603  The path is only an argument.
    return False


def _choose_path(default: Path, fallback: str, *, must_mention: str) -> Path:
    """Return ``default``, unless another job has it.

    For example, if nightly.toml does not mention our system, say so and use ``fallback`` instead.
    """
    if not os.path.lexists(default) or _file_contains(default, must_mention):
        return default
    print_text(f"kept   {_display_path(default)} (it serves something else)")
    return default.with_name(fallback)


def _file_contains(path: Path, text: str) -> bool:
    with suppress(OSError):
        return text in path.read_text("utf-8", "replace")
    return False


def _nox_command(noxfile: Path, start: Path) -> str:
    """Return the command that runs the campaign from the directory ``start``."""
    path = os.path.relpath(noxfile, start)
    return "nox -s nightly" if path == "noxfile.py" else f"nox -f {quote_word(path)} -s nightly"


def _render(template: str, /, **values: str) -> bytes:
    """Return a template with each ``<<name>>`` replaced; braces and dollars belong to GitHub."""
    text = (_TEMPLATES / f"{template}.txt").read_text(encoding="utf-8")
    return re.sub(r"<<(\w+)>>", lambda found: values[found[1]], text).encode()


def _write_if_absent(path: Path, content: bytes) -> None:
    """Create a file unless its name is taken, even by a dangling link; print which it was."""
    if os.path.lexists(path):
        print_text(f"kept   {_display_path(path)}")
        return
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("xb") as file:
            file.write(content)
    except OSError as error:
        raise BadInput(f"{_display_path(path)}: cannot write it: {error.strerror}") from error
    print_text(f"wrote  {_display_path(path)}")


def _display_path(path: Path) -> str:
    return os.path.relpath(path)
