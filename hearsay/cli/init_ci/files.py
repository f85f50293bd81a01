"""Write the files of a nightly job: campaign, known failures, nox session and GitHub workflow."""

from __future__ import annotations

import base64
import csv
import hashlib
import io
import json
import os
import re
import shlex
import shutil
import symtable
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from importlib import metadata
from importlib.metadata import Distribution
from importlib.util import find_spec
from pathlib import Path
from typing import Final
from urllib.parse import urlencode, urlsplit
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import hearsay
from hearsay.base.errors import BadInput, ExitCode
from hearsay.base.spelling import not_one_of
from hearsay.cli import manual
from hearsay.cli.inspecting.systems import STARTER, starter_for
from hearsay.cli.terminal import print_text
from hearsay.runs.system_table import SYSTEMS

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


# --------------------------------------------------------------------------------------
# Find the system that the job is to test, without running the user's code.


@dataclass(frozen=True, slots=True)
class NamedSystem:
    """A system as a campaign file in ``folder`` names it: FILE.py, FILE.py:NAME or a name."""

    folder: Path
    system: str

    @property
    def file(self) -> Path | None:
        """Return the system's file, which may not exist yet; a bundled system has none."""
        return None if self.system in SYSTEMS else self.folder / _split(self.system)[0]


def find_system(given: str | None) -> NamedSystem:
    """Return the system that ``given`` names, or else the only one in the current directory.

    Raises:
        BadInput: ``given`` names no system, or the directory has several.
    """
    given = given or _only_system_file()
    if given in SYSTEMS:
        return NamedSystem(Path.cwd(), given)
    place, name = _split(given)
    file = Path(place)
    if file.is_dir():
        raise BadInput(
            f"{given} is a folder; name the file of your system, such as {file / STARTER}"
        )
    if file.suffix != ".py":
        raise BadInput(f"name a FILE.py or a bundled system: {not_one_of(given, SYSTEMS)}")
    if name or file.is_symlink() or file.exists():
        name = name or "system"
        if name not in _symbols(file).get_identifiers():
            raise BadInput(
                f"{file} has no {name!r}; assign your System to that variable, or name another one"
                f" as {file}:NAME"
            )
    return NamedSystem(file.parent.resolve(), Path(given).name)


def _split(given: str) -> tuple[str, str]:
    """Return the file and the NAME, or "", of FILE.py or FILE.py:NAME."""
    file, colon, name = given.rpartition(".py:")
    return (f"{file}.py", name) if colon else (given, "")


def _only_system_file() -> str:
    found = [path.name for path in sorted(Path().glob("*.py")) if _is_system_file(path)]
    if len(found) > 1:
        raise BadInput(
            f"several files here describe a system ({', '.join(found)}); name one, as in"
            f" 'hearsay init --ci {found[0]}'"
        )
    return found[0] if found else STARTER


def _is_system_file(path: Path) -> bool:
    with suppress(BadInput, KeyError):
        return _symbols(path).lookup("system").is_assigned() and b"hearsay" in path.read_bytes()
    return False


def _symbols(file: Path) -> symtable.SymbolTable:
    try:
        return symtable.symtable(file.read_text("utf-8-sig", "replace"), str(file), "exec")
    except OSError as error:
        raise BadInput(f"{file}: cannot read it: {error.strerror}") from error
    except (SyntaxError, ValueError) as error:
        raise BadInput(f"{file} is not valid Python: {error}") from error


# --------------------------------------------------------------------------------------
# Find out how another machine can install the Hearsay that is installed here.
#
# Hearsay is not on PyPI, where its bare name could fetch a stranger's package.

_PACKAGE: Final = Path(hearsay.__file__).parent
_LOCAL: Final = (None, "localhost", "127.0.0.1", "::1")
_GENERATED: Final = ("__pycache__", "node_modules")
_WHEEL: Final = "Wheel-Version: 1.0\nGenerator: hearsay\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def address_of(installed: Distribution) -> str | None:
    """Return the URL from which pip installs this very version again, without credentials.

    Return ``None`` if there is none that another machine can use. The source is the file
    ``direct_url.json``, which installers write (PEP 610).
    """
    origin = json.loads(installed.read_text("direct_url.json") or "{}")
    parts = urlsplit(origin.get("url", ""))
    if parts.hostname in _LOCAL or parts.query:  # A query may hold a token.
        return None
    user = f"{parts.username}@" if parts.scheme == "ssh" and parts.username else ""
    url = f"{parts.scheme}://{user}{parts.netloc.rpartition('@')[2]}{parts.path}"
    fragment = {"subdirectory": origin.get("subdirectory")}
    if vcs := origin.get("vcs_info"):
        url = f"{vcs['vcs']}+{url}@{vcs['commit_id']}"
    elif parts.scheme == "https":
        fragment["sha256"] = origin.get("archive_info", {}).get("hashes", {}).get("sha256")
    else:
        return None
    pins = urlencode({name: value for name, value in fragment.items() if value}, safe="/")
    return f"{url}#{pins}" if pins else url


def wheel_name(installed: Distribution) -> str:
    return f"hearsay-{installed.version}-py3-none-any.whl"


def pack_wheel(installed: Distribution, package: Path = _PACKAGE) -> bytes:
    """Return a wheel of the files in ``package``; the same files give the same bytes (PEP 427).

    An editable installation lists no files, so this walks through the folder.
    """
    info = f"hearsay-{installed.version}.dist-info"
    texts = {
        "METADATA": installed.read_text("METADATA") or installed.read_text("PKG-INFO"),
        "WHEEL": _WHEEL,
        **{name: installed.read_text(name) for name in ("entry_points.txt", "licenses/LICENSE")},
    }
    files = {f"hearsay/{path.relative_to(package)}": path.read_bytes() for path in _files(package)}
    for path in (*manual.pages().values(), *manual.examples()):  # A checkout has them elsewhere.
        files[f"hearsay/manual/{path.relative_to(manual.home())}"] = path.read_bytes()
    files |= {f"{info}/{name}": text.encode() for name, text in texts.items() if text}
    record = io.StringIO()
    packed = io.BytesIO()
    rows = [(name, _digest(content), len(content)) for name, content in files.items()]
    csv.writer(record).writerows([*rows, (f"{info}/RECORD", "", "")])
    files[f"{info}/RECORD"] = record.getvalue().encode()
    with ZipFile(packed, "w") as wheel:
        for name, content in files.items():
            entry = ZipInfo(name)
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, content, ZIP_DEFLATED)
    return packed.getvalue()


def _files(folder: Path) -> Iterator[Path]:
    """Yield the files below ``folder``; follow links, which most packages are in a checkout."""
    for path in sorted(folder.iterdir()):
        if not path.name.startswith(".") and path.name not in _GENERATED:
            yield from _files(path) if path.is_dir() else [path]


def _digest(content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest())
    return f"sha256={digest.decode().rstrip('=')}"
