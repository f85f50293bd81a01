"""Choose between libfaketime and a patched vDSO, and refuse programs that neither serves well.

libfaketime serves every program that it can, because it also bends absolute deadlines.  The vDSO
serves the others.  Each process is judged by its own program, so wrappers do not matter.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.system_under_test.processes import tree
from hearsay.system_under_test.processes.owner import read_as_owner
from hearsay.systems import launcher
from hearsay.systems.faults.executable import Build, build_of, is_elf
from hearsay.systems.faults.fake_time import MISSING, find_library, is_loaded
from hearsay.systems.faults.leased_time import vdso_obstacle
from hearsay.systems.means import Means

_FUTEX, _CLOCK_NANOSLEEP = "202", "230"
"""The numbers of these calls on x86-64, as /proc/PID/syscall shows them."""
_FUTEX_COMMAND, _FUTEX_WAIT_BITSET, _TIMER_ABSTIME = 0x7F, 9, 1
_WRAPPERS: Final = ("sh", "bash", "dash", "env", "nice", "setsid", "stdbuf", "taskset")
_PURGER: Final = "jemalloc_bg_thd"
"""The deadlines of this thread only decide when free memory goes back to the kernel."""
_CPP_DEADLINES: Final = "C++ waits for absolute deadlines, which only libfaketime bends"


def _obstacle(_: object) -> str | None:
    why = None if find_library() else vdso_obstacle()
    return why and f"{MISSING}, and {why}"


CLOCK_MEANS: Final = Means("libfaketime or the vDSO", _obstacle)


def library_for(command: Sequence[str]) -> Path | None:
    """Return the libfaketime to preload into ``command``; ``None`` if it is useless or harmful.

    A program whose allocator clashes with it would not start, so such a program is also looked for
    among a wrapper's arguments.
    """
    builds = list(map(_build_of, _words(command)))
    clashes = Build.JEMALLOC in builds or Build.TCMALLOC in builds
    return None if builds[0] is Build.GO or clashes else find_library()


def means_for(command: Sequence[str]) -> Means:
    """Return the means that ``command`` will get, as far as that shows before it runs."""
    is_wrapper = Path(command[0]).name in _WRAPPERS
    for word in _words(command)[1:] if is_wrapper else command[:1]:
        if (build := _build_of(word)) is not None:
            return _means_without_library(Path(word).name, build)
    if is_wrapper or not _is_binary(command[0]):
        return CLOCK_MEANS
    why = f"{Path(command[0]).name} uses the C library"
    return Means(
        f"libfaketime, since {why}", lambda _: None if find_library() else f"{why}, and {MISSING}"
    )


def _means_without_library(program: str, build: Build) -> Means:
    why = f"{program} {build.value}"
    if build is Build.TCMALLOC:
        return Means("no means", lambda _: f"{why}, and {_CPP_DEADLINES}")
    return Means(f"the vDSO, since {why}", lambda _: (it := vdso_obstacle()) and f"{why}, and {it}")


def why_unserved(root: int) -> str | None:
    """Say which process of a node cannot be given wrong clocks, and why; ``None`` if all can.

    The process with the ID ``root`` and all its descendants are examined.
    """
    others = [process for process in _processes(root) if not process.is_preloaded]
    special = [process for process in others if process.build is not None]
    if others and not special:
        removed = "a parent process removed LD_PRELOAD, or the library could not be loaded"
        return f"{others[0].name} needs libfaketime, but {removed if find_library() else MISSING}"
    if special and (why := vdso_obstacle()):
        build = special[0].build
        return f"{special[0].name} {build and build.value}, and {why}"
    for process in others:
        if process.has_deadline and process.build not in (Build.GO, Build.STATIC):
            return (
                f"{process.name} waits for absolute deadlines, which only libfaketime bends, but it"
                f" {process.build.value if process.build else 'runs without that library'}; use a"
                " build that libfaketime can be preloaded into"
            )
    return None


class _Process(NamedTuple):
    name: str
    build: Build | None
    is_preloaded: bool
    has_deadline: bool


def _words(command: Sequence[str]) -> list[str]:
    return [command[0], *" ".join(command[1:]).split()]


def _is_binary(word: str) -> bool:
    with suppress(OSError):
        return (program := shutil.which(word)) is not None and is_elf(Path(program))
    return False


def _build_of(word: str) -> Build | None:
    with suppress(OSError):
        return build_of(Path(program)) if (program := shutil.which(word)) else None
    return None


def _processes(root: int) -> Iterator[_Process]:
    for member in tree.living(root):
        process = tree.PROC / str(member.pid)
        with suppress(OSError):  # The process has ended.
            # A helper of the harness is about to end, and so is one without a command line.
            line = (process / "cmdline").read_bytes()
            if line and launcher.__name__.encode() not in line:
                yield read_as_owner(process, _examine)


def _examine(process: Path) -> _Process:
    build = build_of(process / "exe")
    is_preloaded = build is None and is_loaded((process / "maps").read_text("utf-8", "replace"))
    has_deadline = not is_preloaded and any(map(_waits_until, (process / "task").iterdir()))
    return _Process(_name(process), build, is_preloaded, has_deadline)


def _waits_until(thread: Path) -> bool:
    """Return whether ``thread`` is waiting for an absolute deadline now."""
    try:
        call, *words = (thread / "syscall").read_text("ascii").split()
        if call not in (_FUTEX, _CLOCK_NANOSLEEP) or _name(thread) == _PURGER:
            return False
    except (FileNotFoundError, ProcessLookupError):
        return False
    _, flags, _, timeout, *_ = (int(word, 16) for word in words)
    if call == _FUTEX:
        return flags & _FUTEX_COMMAND == _FUTEX_WAIT_BITSET and timeout != 0
    return bool(flags & _TIMER_ABSTIME)


def _name(process: Path) -> str:
    return (process / "comm").read_text("utf-8", "replace").strip()
