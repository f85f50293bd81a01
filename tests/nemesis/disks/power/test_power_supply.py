"""For each way of writing and syncing: what must survive a power loss does; the rest is lost."""

from __future__ import annotations

import errno
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from hearsay.base.wall_clock import utc_now
from hearsay.nemesis.conditions import FailingSync
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.handler import SyscallResult
from hearsay.nemesis.supervisor.system_call import SystemCall
from hearsay.system_under_test.programs.processes.errors import ProcessControlError
from tests.nemesis.disks.power.machine import Answering, Machine, machine_in, python
from tests.processes import eventually
from tests.skips import needs_x86_64, require_c_compiler

_MAPPED = "import mmap; f = synced('a', b'....'); m = mmap.mmap(f, 4); m[:2] = b'AA'; "

PATTERNS: dict[str, tuple[str, dict[str, bytes]]] = {
    "never synced": ("new('a', b'xx')", {"a": b""}),
    "appended": ("write(synced('a', b'AA'), b'xx')", {"a": b"AA"}),
    "fdatasync": ("f = new('a', b'AA'); fdatasync(f); write(f, b'x')", {"a": b"AA"}),
    "preallocated": (
        "f = new('a'); posix_fallocate(f, 0, 9000); write(f, b'AA'); fsync(f); write(f, b'xx')",
        {"a": b"AA".ljust(9000, b"\0")},
    ),
    "overwritten": ("new('old', b'xx')", {"old": b"old"}),
    "opened with O_TRUNC": ("new('old', b'x', O_TRUNC)", {"old": b"old"}),
    "truncated by name": ("truncate('old', 1)", {"old": b"old"}),
    "truncated and synced": ("truncate('old', 1); sync_name('old')", {"old": b"o"}),
    "mapped": (_MAPPED, {"a": b"...."}),
    "msync": (_MAPPED + "m.flush(); m[2:] = b'xx'", {"a": b"AA.."}),
    "msync of a name that is gone": (
        _MAPPED + "link('a', 'b'); unlink('a'); m.flush(); m[2:] = b'xx'",
        {"b": b"AA.."},
    ),
    "MS_ASYNC": (
        _MAPPED + "import ctypes as c; at = c.byref(c.c_char.from_buffer(m))\n"
        "assert libc().msync(at, 4, 1) == 0",
        {"a": b"...."},
    ),
    "renamed without a sync": ("new('a', b'xx'); rename('a', 'old')", {"old": b""}),
    "synced, then renamed": ("synced('a', b'AA'); rename('a', 'old')", {"old": b"AA"}),
    "renamed, then synced": (
        "f = new('a', b'AA'); rename('a', 'b'); fsync(f); write(f, b'x')",
        {"b": b"AA"},
    ),
    "unlinked, and its name used again": (
        "close(synced('a', b'AAAA')); unlink('a'); new('a', b'x')",
        {"a": b""},
    ),
    "synced by another name": (
        "f = new('a', b'AA'); link('a', 'b'); sync_name('b'); write(f, b'x')",
        {"a": b"AA", "b": b"AA"},
    ),
    "opened through a symbolic link": ("symlink('old', 'b'); new('b', b'x')", {"b": b"old"}),
    "relative to a descriptor": (
        "mkdir('d'); write(open('a', O_WRONLY | O_CREAT, dir_fd=open('d', 0)), b'x')",
        {"d/a": b""},
    ),
    "O_DSYNC": ("new('a', b'AA', O_DSYNC)", {"a": b"AA"}),
    "O_SYNC on a watched file": ("new('a'); new('a', b'AA', O_SYNC)", {"a": b"AA"}),
    "O_DSYNC, renamed and opened again": (
        "f = new('a', b'', O_DSYNC); rename('a', 'b'); new('b'); write(f, b'AA')",
        {"b": b"AA"},
    ),
    "O_DSYNC, not used": ("new('a', b'x'); close(open('a', O_WRONLY | O_DSYNC))", {"a": b""}),
    "O_DSYNC for a header only": (
        "f = synced('a', b'.' * 1024); pwrite(f, b'x', 512); new('a', b'A', O_DSYNC)",
        {"a": b"A".ljust(1024, b".")},
    ),
    "O_DSYNC, then overwritten": ("new('a', b'AA', O_DSYNC); new('a', b'x')", {"a": b"AA"}),
    "O_DSYNC in a thread, then overwritten": (
        "import threading as t; w = t.Thread(target=new, args=['a', b'AA', O_DSYNC])\n"
        "w.start(); w.join()\nwhile len(listdir('/proc/self/task')) > 1: pass\nnew('a', b'x')",
        {"a": b"AA"},
    ),
    "O_DSYNC, appended by many threads": (
        "import threading as t; f = new('a', b'', O_DSYNC | O_APPEND)\n"
        "for n in range(8): t.Thread(target=lambda: [write(f, b'A' * 600) for _ in 'abc']).start()",
        {"a": b"A" * 600 * 24},
    ),
    "O_DSYNC after a truncation": ("new('old', b'A', O_DSYNC | O_TRUNC)", {"old": b"A"}),
    "creat": ("libc().creat(b'old', 0o644)", {"old": b"old"}),
    "O_DSYNC after creat": (
        "libc().creat(b'old', 0o644); new('old', b'A', O_DSYNC)",
        {"old": b"A"},
    ),
    "O_DSYNC after truncate": ("truncate('old', 0); new('old', b'A', O_DSYNC)", {"old": b"A"}),
    "O_DSYNC after openat2": (
        "libc().syscall(437, -100, b'old', (O_RDWR | O_TRUNC).to_bytes(24, 'little'), 24)\n"
        "new('old', b'A', O_DSYNC)",
        {"old": b"A"},
    ),
    "O_DSYNC for a header, after growing": (
        "f = new('a'); ftruncate(f, 1024); pwrite(f, b'x', 512); new('a', b'A', O_DSYNC)",
        {"a": b"A".ljust(1024, b"\0")},
    ),
    "msync of an odd address": (
        _MAPPED + "import ctypes as c; at = c.byref(c.c_char.from_buffer(m), 1)\n"
        "assert libc().msync(at, 3, 4) == -1",
        {"a": b"...."},
    ),
    "syncfs of another file system": (
        "new('a', b'x'); libc().syncfs(open('/proc', 0))",
        {"a": b""},
    ),
    "O_DSYNC on a duplicate": ("write(dup(new('a', b'A', O_DSYNC)), b'B')", {"a": b"AB"}),
    "O_DSYNC, opened through /dev/fd": (
        "write(open(f'/dev/fd/{new(\"a\")}', O_WRONLY | O_DSYNC), b'AA')",
        {"a": b"AA"},
    ),
    "O_SYNC on a file whose inode number is used again": (
        "close(new('s', b'', O_SYNC)); close(new('s', b'', O_SYNC)); unlink('s'); new('a', b'x')",
        {"a": b""},
    ),
    "RWF_DSYNC": ("pwritev2(new('a'), b'AA', 0, RWF_DSYNC)", {"a": b"AA"}),
    "O_TMPFILE, named after its sync": (
        "f = open('.', O_TMPFILE | O_RDWR); write(f, b'AA'); fsync(f)\n"
        "link(f'/proc/self/fd/{f}', 'a', src_dir_fd=open('.', O_RDONLY)); sync_name('.')",
        {"a": b"AA"},
    ),
    "O_TMPFILE, never synced": (
        "f = open('.', O_TMPFILE | O_RDWR); write(f, b'xx')\n"
        "link(f'/proc/self/fd/{f}', 'a', src_dir_fd=open('.', O_RDONLY)); sync_name('.')",
        {"a": b""},
    ),
    "O_DSYNC, then truncated": (
        "f = new('a', b'A', O_DSYNC); write(f, b'B'); ftruncate(f, 0)",
        {"a": b"AB"},
    ),
    "sync_file_range": (
        "assert libc().sync_file_range(new('a', b'xx'), 0, 0, 7) == 0",
        {"a": b""},
    ),
    "a sync of another file": ("new('a', b'x'); synced('b', b'B')", {"a": b"", "b": b"B"}),
    "a sync of the directory": ("new('a', b'x'); sync_name('.')", {"a": b""}),
    "a sync by a child": (
        "f = new('a', b'AA')\nif not fork(): setsid(); fsync(f); _exit(0)\nwait(); write(f, b'x')",
        {"a": b"AA"},
    ),
    "io_uring is refused": (
        "import ctypes, errno; libc().syscall(425, 0, 0)\n"
        # A container's own filter answers first, with EPERM. The kernel would say EFAULT.
        "assert ctypes.get_errno() in (errno.ENOSYS, errno.EPERM)",
        {},
    ),
    "calls that fail": (
        "c = libc(); c.fsync(99); c.open(b'no/a', O_CREAT | O_RDWR); c.open(None, O_RDWR)\n"
        "c.open(b'old/a', O_RDWR); c.rename(None, None); c.msync(None, 1, 4)",
        {"old": b"old"},
    ),
}


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with machine_in(tmp_path) as made:
        yield made


@pytest.mark.parametrize("pattern", PATTERNS)
def test_exactly_what_was_synced_survives(machine: Machine, pattern: str) -> None:
    program, survivors = PATTERNS[pattern]
    machine.run(program)
    machine.cut()
    assert machine.files() == {"old": b"old", **survivors}


@pytest.mark.deep
@pytest.mark.parametrize("sync", ["sync()", "libc().syncfs(f)"])
def test_a_sync_of_everything_counts_for_many_files(machine: Machine, sync: str) -> None:
    machine.run(f"for n in range(50): f = new(str(n), b'A')\n{sync}; write(f, b'x')")
    assert machine.cut().description == "n0 lost 1 of 1 unsynced sectors of 49"
    assert set(machine.files().values()) == {b"A", b"old"}


@needs_x86_64
def test_queued_writes_and_syncs_are_followed(machine: Machine) -> None:
    machine.run(
        "queue(1, new('a'), b'x'); queue(1, new('b', b'', O_DSYNC), b'B')\n"
        "queue(1, new('c'), b'C', RWF_DSYNC); queue(3, new('d', b'D'))"
    )
    machine.cut()
    assert machine.files() == {"old": b"old", "a": b"", "b": b"B", "c": b"C", "d": b"D"}
    assert not machine.supervisor.side_effect


@pytest.mark.deep
def test_a_refusal_is_a_side_effect_until_the_node_has_done_without(machine: Machine) -> None:
    machine.run("libc().syscall(425, 0, 0)")
    assert "refused it io_uring" in machine.supervisor.side_effect
    machine.supervisor.forget_side_effect()
    machine.run("libc().syscall(425, 0, 0)")
    assert not machine.supervisor.side_effect


@pytest.mark.deep
def test_a_static_program_and_its_children_are_followed(machine: Machine, tmp_path: Path) -> None:
    source = """
        #include <fcntl.h>
        #include <sys/wait.h>
        #include <unistd.h>
        int main(void) {
            int file = creat("a", 0600);
            if (!fork()) return write(file, "AA", 2) != 2 || fdatasync(file);
            wait(0);
            return write(file, "xx", 2) != 2;
        }
    """
    build = ("cc", "-static", "-xc", "-", "-o", str(tmp_path / "static"))
    require_c_compiler()
    subprocess.run(build, input=source.encode(), check=True)
    machine.execute(build[-1])
    machine.cut()
    assert machine.files()["a"] == b"AA"


def test_the_evidence_says_what_was_lost_and_what_was_kept(machine: Machine) -> None:
    machine.run(
        "write(synced('log', b'A' * 700), b'x' * 1000); truncate('old', 0)\n"
        "new('through', b'A', O_DSYNC); new('../out', b'A'); rename('../out', 'moved')\n"
        "new('shared', b'A'); link('shared', '../shared')"
    )
    assert machine.cut() == Evidence(
        "n0 lost 3 of 3 unsynced sectors of log, and lost the new size of old, and kept moved (not"
        " seen being opened), and kept shared (has a name outside the node's directory)",
        effect=False,
        lost_files=(("n0", "log"), ("n0", "old")),
    )
    assert [machine.files()[name] for name in ("moved", "shared", "through")] == [b"A"] * 3


def test_a_loss_takes_effect_only_if_the_node_has_written(machine: Machine) -> None:
    machine.run("")
    assert machine.cut().effect is False
    machine.run("synced('a', b'A')")
    assert machine.cut() == Evidence("n0 lost nothing, because all was synced", effect=True)


@pytest.mark.parametrize(
    ("start", "work", "effect"),
    [
        ("new('pid', b'1')", "synced('a', b'A')", True),
        ("new('pid', b'1')", "new('lock')", False),
        ("new('../scratch', b'1')", "new('a', b'x'); new('/dev/null', b'x')", True),
        ("mkdir('../v'); symlink('../v', 'd')", "new('d/a', b'x'); new('log', b'x')", False),
        ("", "new('../t', b'x'); rename('../t', '../a'); new('log', b'x')", False),
    ],
)
def test_a_loss_takes_effect_only_if_it_reaches_all_that_the_node_wrote_while_it_served(
    machine: Machine, start: str, work: str, *, effect: bool
) -> None:
    with machine.running(*python(f"{start}\nwrite(1, b'.'); read(0, 1)\n{work}")) as process:
        assert process.stdout is not None
        process.stdout.read(1)
        machine.supply.on_serving()
        now, probe = utc_now().timestamp(), machine.directory.with_name("probe")
        eventually(lambda: probe.write_text("x") > 0 and probe.stat().st_mtime > now)  # It lags.
        process.communicate()
    assert machine.cut().effect is effect


@pytest.mark.deep
def test_a_loss_that_misses_a_file_outside_names_the_remedy(machine: Machine) -> None:
    machine.run("new('a', b'x')")
    assert "Files(durable=" not in str(machine.cut())
    machine.run("new('a', b'x'); new('../log', b'x')")
    assert "Files(durable=" in str(machine.cut())


def test_a_loss_that_reaches_nothing_names_the_files_that_the_globs_miss(tmp_path: Path) -> None:
    with machine_in(tmp_path, durable=("data/**",)) as machine:
        machine.run("new('wal', b'x')")
        assert "kept wal (not named by Files(durable=...))" in str(machine.cut())


@pytest.mark.deep
def test_named_files_behind_a_link_are_out_of_reach(tmp_path: Path) -> None:
    with machine_in(tmp_path, durable=("d/**", "meta")) as machine:
        machine.run("mkdir('../v'); symlink('../v', 'd'); new('meta', b'x'); new('../log', b'x')")
        assert machine.cut().effect
        machine.run("new('meta', b'x'); new('d/a', b'x')")
        assert machine.cut().effect is False


@pytest.mark.deep
def test_a_torn_loss_may_leave_a_file_empty_that_was_being_replaced(machine: Machine) -> None:
    left = set()
    for seed in range(2):
        (machine.directory / "old").write_bytes(b"old")
        machine.run("new('old', b'new', O_TRUNC)")
        machine.cut(torn=True, seed=seed)
        left.add(machine.files()["old"])
    assert left == {b"old", b""}


def test_a_file_without_a_name_is_watched_for_as_long_as_it_is_open(machine: Machine) -> None:
    program = (
        "f, g = (open('.', O_TMPFILE | O_RDWR) for _ in 'fg'); write(f, b'x'); write(g, b'x')\n"
        "close(g); write(1, b'.'); read(0, 1); link(f'/proc/self/fd/{f}', 'a', src_dir_fd=f)"
    )
    with machine.running(*python(program)) as process:
        assert process.stdout is not None
        process.stdout.read(1)
        machine.supply.catch_up()
        assert len(machine.supply._cache.watched) == 1
        process.communicate()
    assert machine.cut() == Evidence(
        "n0 lost 1 of 1 unsynced sectors of a", effect=True, lost_files=(("n0", "a"),)
    )


def test_a_torn_loss_never_mixes_data_from_before_and_after_a_shift(machine: Machine) -> None:
    machine.run(
        "import ctypes as c; f = synced('a', b'A' * 4096 + b'B' * 4096 + b'C' * 4096)\n"
        "libc().fallocate(f, 8, c.c_long(0), c.c_long(4096))"  # Not every file system can.
    )
    machine.cut("sectors")
    assert machine.files()["a"].endswith(b"B" * 4096 + b"C" * 4096)


def test_only_the_named_files_are_hit(tmp_path: Path) -> None:
    with machine_in(tmp_path, durable=("*.log",)) as machine:
        machine.run("for name in ('a.log', 'a.conf', 'server.log'): new(name, b'x')")
        machine.cut()
        assert machine.files() == {"old": b"old", "a.log": b"", "a.conf": b"x", "server.log": b"x"}


@pytest.mark.deep
def test_the_cache_outlives_a_process_but_not_a_power_loss(machine: Machine) -> None:
    machine.run("new('a', b'x'); new('b', b'B'); new('c', b'C' * 2000)")
    machine.run("sync_name('b')")
    machine.cut("prefix")
    survivors = machine.files()
    assert (survivors["a"], survivors["b"]) == (b"", b"B")
    assert len(survivors["c"]) in (512, 1024, 1536)
    machine.run("new('c', b'x')")
    machine.cut()
    assert machine.files() == survivors


@pytest.mark.deep
def test_what_others_write_between_two_incarnations_is_durable(machine: Machine) -> None:
    machine.run("new('a', b'x')")
    for name in "ab":
        (machine.directory / name).write_bytes(b"config")
    machine.run("new('b', b'x')")
    machine.cut()
    assert machine.files() == {"old": b"old", "a": b"config", "b": b"config"}


def test_a_file_keeps_its_holes_its_mode_and_its_owner(machine: Machine) -> None:
    machine.run(
        "f = new('a', mode=0o440); pwrite(f, b'A', 1 << 36); fsync(f); pwrite(f, b'x', 1 << 35)\n"
        "if not geteuid(): fchown(f, 1234, 1234)"
    )
    path = machine.directory / "a"
    before = path.stat()
    assert machine.cut().description == "n0 lost 1 of 1 unsynced sectors of a"
    after = path.stat()
    assert after[:7] == before[:7]
    assert after.st_blocks < 100
    with path.open("rb") as file:
        assert [os.pread(file.fileno(), 1, 1 << bits) for bits in (35, 36)] == [b"\0", b"A"]
    path.unlink()


def test_no_sync_returns_while_the_power_fails(machine: Machine) -> None:
    program = (
        "f = synced('a', b'A'); write(1, b'.'); read(0, 1); write(f, b'x'); fsync(f); _exit(7)"
    )
    with machine.running(*python(program)) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdout.read(1)
        machine.supply.stall_syncs()
        process.stdin.close()
        eventually(lambda: machine.holds_a_call or process.poll() is not None)
    assert process.returncode != 7
    machine.cut()
    assert machine.files()["a"] == b"A"


@pytest.mark.deep
def test_a_sync_that_fails_makes_nothing_durable(tmp_path: Path) -> None:
    with machine_in(tmp_path, Answering(SyscallResult(errno.EIO), "fdatasync")) as machine:
        machine.run("assert libc().fdatasync(new('a', b'x')) == -1")
        machine.cut()
        assert machine.files()["a"] == b""


_A, _B, _HOLE = b"A" * 4096, b"B" * 4096, bytes(4096)
_FAILS = "f = new('a', b'A' * 4096); assert libc().fsync(f) == -1"


@pytest.mark.deep
@pytest.mark.parametrize(
    ("programs", "survivor"),
    [
        ([f"{_FAILS}; fsync(f); write(f, b'B' * 4096); fsync(f)"], _HOLE + _B),
        ([_FAILS, "assert read(f := new('a'), 1) == b'A'; fsync(f)"], _HOLE),
        ([f"{_FAILS}; pwrite(f, b'A' * 4096, 0); fsync(f)"], _A),
        ([_FAILS, "synced('a', b'A')"], _A),
        ([_FAILS, "import mmap; m = mmap.mmap(new('a'), 0); m[0] = m[0]; m.flush()"], _A),
        ([f"other = new('a'); {_FAILS}; fsync(other)"], _A),
        ([f"unused = new('a'); {_FAILS}; fsync(f)"], _HOLE),
        ([_FAILS, "posix_fadvise(new('a'), 0, 0, POSIX_FADV_DONTNEED)"], _A),
        ([_FAILS, "libc().open(b'a', O_DIRECT)"], _A),
    ],
    ids=[
        *("retried", "restarted", "rewritten", "page rewritten", "mapped", "not told"),
        *("told", "evicted", "read directly"),
    ],
)
def test_the_pages_of_a_failed_sync_become_durable_only_if_they_are_written_again(
    machine: Machine, programs: list[str], survivor: bytes
) -> None:
    machine.disk.impose(FailingSync())
    for program in programs:
        machine.run(program)
    machine.cut()
    assert machine.files()["a"] == survivor


def test_the_run_ends_if_a_process_hides_its_syncs(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    def forbid(_: SystemCall) -> None:
        raise PermissionError

    monkeypatch.setattr(SystemCall, "fstat", forbid)
    machine.run("synced('a', b'A')")
    with pytest.raises(ProcessControlError, match=r"does not let Hearsay see.*run as root"):
        machine.cut()
    assert machine.files()["a"] == b"A"


@pytest.mark.deep
def test_nothing_is_left_behind(tmp_path: Path) -> None:
    with machine_in(tmp_path, syncs_directories=True) as machine:
        machine.run("synced('a', b'A'); new('old')")
        assert [path.name for path in tmp_path.iterdir()] == ["n0"]
    # Other tests' threads may open and close files meanwhile, but not in this directory.
    held = [os.path.realpath(link) for link in Path("/proc/self/fd").iterdir()]
    assert not [name for name in held if name.startswith(str(tmp_path.resolve()))]


_TREE = "mkdir('d'); mkdir('e'); synced('d/a', b'A'); sync(); "
ENTRIES: dict[str, tuple[str, dict[str, bytes]]] = {
    "created": ("synced('a', b'A')", {"old": b"old"}),
    "created and synced": ("synced('a', b'A'); sync_name('.')", {"old": b"old", "a": b"A"}),
    "in a new directory": ("mkdir('d'); synced('d/a', b'A'); sync_name('d')", {"old": b"old"}),
    "replaced": ("synced('a', b'A'); rename('a', 'old')", {"old": b"old"}),
    "replaced and synced": ("synced('a', b'A'); rename('a', 'old'); sync_name('.')", {"old": b"A"}),
    "changed and unlinked": ("new('old', b'x'); unlink('old')", {"old": b"old"}),
    "unlinked and synced": ("unlink('old'); sync_name('.')", {}),
    "a directory renamed": (
        _TREE + "symlink('a', 'd/b'); link('d/a', 'd/c'); sync_name('d'); rename('d', 'f')",
        {"old": b"old", "d/a": b"A", "d/b": b"A", "d/c": b"A"},
    ),
    "moved, and only the source synced": (
        _TREE + "rename('d/a', 'e/a'); sync_name('d')",
        {"old": b"old", "e/a": b"A"},
    ),
    "a directory moved in": (
        "mkdir('../d'); synced('../d/a', b'A'); sync_name('../d'); rename('../d', 'd')\n"
        "sync_name('.')",
        {"old": b"old", "d/a": b"A"},
    ),
    "the node's output": ("new('server.log', b'x')", {"old": b"old", "server.log": b"x"}),
}


@pytest.mark.parametrize("pattern", ENTRIES)
def test_unsynced_entries_are_undone_on_request(tmp_path: Path, pattern: str) -> None:
    program, survivors = ENTRIES[pattern]
    with machine_in(tmp_path, syncs_directories=True) as machine:
        machine.run(program)
        machine.supply.catch_up()
        machine.cut()
        assert machine.files() == survivors


@pytest.mark.deep
def test_a_file_that_comes_back_has_its_mode_and_entries_by_others_stay(tmp_path: Path) -> None:
    with machine_in(tmp_path, syncs_directories=True) as machine:
        machine.run("mkdir('d', 0o700); synced('d/a', b'A', 0o400); sync(); unlink('d/a')")
        (machine.directory / "config").touch()
        machine.run("rmdir('d')")
        assert machine.cut().description.startswith("n0 lost the changes to the names d, d/a")
        modes = [(machine.directory / name).stat().st_mode & 0o777 for name in ("d", "d/a")]
        assert modes == [0o700, 0o400]
        assert "config" in machine.files()
