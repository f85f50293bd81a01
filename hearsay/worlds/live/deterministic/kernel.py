"""Build the machine's kernel into the user's cache: Linux, with the additions in ``linux/``."""

from __future__ import annotations

import fcntl
import hashlib
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from hearsay.base import files, mounts
from hearsay.base.errors import BadOption, EnvironmentFailure
from hearsay.base.operating_system import cpu_count, user_cache_dir
from hearsay.base.progress import Progress
from hearsay.histories.text.formatting import join_names
from hearsay.system_under_test.programs.processes.parent import die_with_parent

PATCH_DIR: Final = Path(__file__).with_name("linux")

TOOLS: Final = {name: name for name in ("gcc", "make", "flex", "bison", "bc", "tar")} | {
    "xz": "xz-utils",
    "strip": "binutils",
}
"""The programs that the build needs, with their Debian packages."""
_TAR_EXCLUDES: Final = ("drivers/gpu/drm/amd/include", "tools/testing", "arch/*/boot/dts", "*.rst")
"""These hold half of the archive's bytes, and nothing that this build reads."""
_MAKE_OUTPUT_LINES: Final = 1_150
"""About so many lines come from ``make``."""
_SUITE: Final = "trixie-backports"
_KEYRING: Final = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
_SOURCE_HINT: Final = "download a release from kernel.org, and give it as --source ARCHIVE"


class _Hook(msgspec.Struct, frozen=True):
    file: str
    find: str
    put: str


class _Recipe(msgspec.Struct, frozen=True):
    versions: tuple[str, ...]
    options: str
    files: dict[str, str]
    hooks: tuple[_Hook, ...]


def _load_recipe() -> _Recipe:
    return msgspec.toml.decode((PATCH_DIR / "hooks.toml").read_bytes(), type=_Recipe)


def kernel_path() -> Path:
    """Return where the kernel with the present additions is, or will be.

    Raises:
        EnvironmentFailure: This is not Linux on x86-64.
    """
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        raise EnvironmentFailure(
            f"deterministic runs need Linux on x86-64, and this is {platform.system()} on"
            f" {platform.machine()}; make live runs here"
        )
    additions = b"".join(path.read_bytes() for path in sorted(PATCH_DIR.glob("*.*")))
    name = f"linux-{hashlib.sha256(additions).hexdigest()[:12]}"
    return user_cache_dir() / name / "linux"


def find_kernel() -> Path:
    """Return the kernel; raise ``EnvironmentFailure`` if there is none, with the remedy."""
    if not (path := kernel_path()).is_file():
        raise EnvironmentFailure(
            "--deterministic needs a special Linux kernel, which takes a few minutes to build and"
            " needs no root: hearsay kernel"
        )
    return path


def version_of(kernel: Path) -> str:
    """Return the version of Linux from which ``kernel`` was built.

    Raises:
        EnvironmentFailure: The kernel fails to run.
    """
    return "".join(_stream_output(kernel, "--version")).strip()


def build_kernel(source: Path | None, progress: Progress) -> Path:
    """Build the kernel from the archive ``source``, or else from Debian's; return its path.

    Without ``source``, a kernel that is already there is kept.

    Raises:
        BadInput: ``source`` is no archive of a Linux to which our hooks apply.
        EnvironmentFailure: A tool is missing or has failed, or the source cannot be fetched.
    """
    kernel = kernel_path()
    if source is None and kernel.is_file():
        return kernel
    if source is not None and not source.is_file():
        raise BadOption("--source", f"{source}: no such file")
    if missing := [package for tool, package in TOOLS.items() if not shutil.which(tool)]:
        raise EnvironmentFailure(
            f"building the kernel needs {join_names(missing)}; try: apt install"
            f" {' '.join(missing)} libc6-dev"
        )
    with files.wrap_os_errors(kernel.parent), _locked_build_dir(kernel.parent, progress) as folder:
        if source is None and kernel.is_file():  # Another process has just built it.
            return kernel
        archive = source or _fetch_debian_source(folder, progress)
        progress("unpacking Linux", None)
        tree = _unpack(archive, folder / "tree")
        add_hooks(tree)
        _compile(tree, progress)
        _run("strip", "-o", folder / "linux", tree / "linux")
        (folder / "linux").replace(kernel)
    return kernel


@contextmanager
def _locked_build_dir(parent: Path, progress: Progress) -> Iterator[Path]:
    """Yield an empty folder in ``parent``, locked for one build at a time."""
    parent.mkdir(parents=True, exist_ok=True)
    with (parent / "lock").open("w") as lock:
        progress("waiting for other builds", None)
        fcntl.flock(lock, fcntl.LOCK_EX)
        mounts.remove_tree(folder := parent / "build")  # A build that was killed leaves it behind.
        folder.mkdir()
        try:
            yield folder
        finally:
            mounts.remove_tree(folder)


def _unpack(archive: Path, tree: Path) -> Path:
    tree.mkdir()
    excludes = (f"--exclude={pattern}" for pattern in _TAR_EXCLUDES)
    try:
        _run("tar", "-xf", archive, "-C", tree, "--strip-components=1", *excludes)
    except EnvironmentFailure as error:
        raise BadOption("--source", f"cannot unpack {archive}: {error}") from error
    return tree


def add_hooks(tree: Path) -> None:
    """Put our additions into the source of Linux; raise ``BadInput`` if one does not apply."""
    recipe = _load_recipe()
    for hook in recipe.hooks:
        path = tree / hook.file
        before = path.read_text(encoding="utf-8") if path.is_file() else ""
        text, count = re.subn(hook.find, hook.put, before)
        if count != 1 or not before:
            raise BadOption(
                "--source",
                f"Hearsay's patch does not apply to {hook.file}; use the source of Linux"
                f" {join_names(recipe.versions)}",
            )
        if "seeded_" in hook.put:
            text = text.replace("\n#include", "\n#include <seeded.h>\n#include", 1)
        path.write_text(text, encoding="utf-8")
    for name, target in recipe.files.items():
        shutil.copyfile(PATCH_DIR / name, tree / target)


def _compile(tree: Path, progress: Progress) -> None:
    wanted = [f"CONFIG_{name}=y" for name in _load_recipe().options.split()]
    (tree / "wanted.config").write_text("".join(f"{line}\n" for line in wanted))
    # With these, the same source and compiler give the same kernel.
    build_info = ("USER=hearsay", "HOST=hearsay", "VERSION=1", "TIMESTAMP=1970-01-01")
    make = (
        "make",
        "-C",
        str(tree),
        "ARCH=um",
        *(f"KBUILD_BUILD_{variable}" for variable in build_info),
    )
    progress("compiling Linux", 0.0)
    _run(*make, "KCONFIG_ALLCONFIG=wanted.config", "allnoconfig")
    if unset := sorted(set(wanted) - set((tree / ".config").read_text().splitlines())):
        supported = join_names(_load_recipe().versions)
        raise BadOption(
            "--source", f"this Linux refuses {unset[0]}; Hearsay works with {supported}"
        )
    for step, _ in enumerate(_stream_output(*make, f"-j{cpu_count()}", "linux")):
        progress("compiling Linux", min(0.99, step / _MAKE_OUTPUT_LINES))


def _fetch_debian_source(folder: Path, progress: Progress) -> Path:
    """Fetch Debian's package of Linux's source, and return the archive in it.

    apt keeps its lists in ``folder``, so it needs no root; it checks the signatures as ever.
    """
    if not shutil.which("apt-get") or not _KEYRING.is_file():
        raise EnvironmentFailure(f"only Debian's apt can fetch the source of Linux; {_SOURCE_HINT}")
    progress("fetching the source of Linux", None)
    (folder / "lists" / "partial").mkdir(parents=True)
    (folder / "apt.conf").write_text(
        f'Dir::Etc::sourcelist "{folder}/sources.list"; Dir::Etc::sourceparts "-";\n'
        f'Dir::State::lists "{folder}/lists"; Dir::Cache "{folder}";\n'
        # The machine's own hooks would tidy up the machine's own cache.
        "#clear APT::Update;\n"
    )
    apt_config = ("-c", folder / "apt.conf")
    problem = "apt on this machine has no Debian mirror configured"
    for mirror in _mirrors():
        (folder / "sources.list").write_text(f"deb [signed-by={_KEYRING}] {mirror} {_SUITE} main\n")
        try:
            _run("apt-get", *apt_config, "--error-on=any", "update")
            names = "".join(
                _stream_output("apt-cache", *apt_config, "pkgnames", "linux-source-")
            ).split()
            _run("apt-get", *apt_config, "download", _choose_package(names), cwd=folder)
        except EnvironmentFailure as error:
            problem = str(error)
            continue
        _run("dpkg-deb", "-x", next(folder.glob("*.deb")), folder)
        return next(folder.glob("usr/src/linux-source-*.tar.*"))
    raise EnvironmentFailure(
        f"cannot fetch the source of Linux from {_SUITE}: {problem}; {_SOURCE_HINT}"
    )


def _mirrors() -> list[str]:
    """Return the addresses from which the machine's apt gets its release of Debian."""
    release = platform.freedesktop_os_release().get("VERSION_CODENAME", "")
    uris = "".join(_stream_output("apt-get", "update", "--print-uris"))
    suites = "|".join((re.escape(release), _SUITE, "(?:old)*stable", "testing", "unstable", "sid"))
    return list(dict.fromkeys(re.findall(rf"'(\S+)/dists/(?:{suites})/InRelease'", uris)))


def _choose_package(packages: Sequence[str]) -> str:
    """Return the package of a version that is known to work, or else of the newest."""
    known = (f"linux-source-{version}" for version in _load_recipe().versions)
    newest = max(packages, key=lambda name: [*map(int, re.findall(r"\d+", name))], default="")
    return next((name for name in known if name in packages), newest or "linux-source")


def _run(*command: str | Path, cwd: Path | None = None) -> None:
    deque(_stream_output(*command, cwd=cwd), maxlen=0)


def _stream_output(*command: str | Path, cwd: Path | None = None) -> Iterator[str]:
    """Yield a program's output; raise ``EnvironmentFailure`` with its complaint if it fails."""
    output: list[str] = []
    with subprocess.Popen(  # noqa: S603  Fixed commands.
        command,
        cwd=cwd,
        env={**os.environ, "LC_ALL": "C", "MAKEFLAGS": ""},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        # On SIGTERM, make ends its compilers, too.
        preexec_fn=partial(die_with_parent, os.getpid(), signal.SIGTERM),  # noqa: PLW1509
    ) as program:
        try:
            for line in program.stdout or ():
                output.append(line.strip())
                yield line
        except BaseException:
            program.terminate()
            raise
    if program.returncode:
        errors = (line for line in output if re.search(r"^E: |error|cannot find", line))
        reason = next(errors, output[-1] if output else f"exit code {program.returncode}")
        raise EnvironmentFailure(f"{Path(command[0]).name} failed: {reason}")
