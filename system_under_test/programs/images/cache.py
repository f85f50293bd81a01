"""Unpack OCI images into the user's cache, once for each digest.

skopeo reads all kinds of sources, and umoci applies the layers and verifies their digests.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import platform
import re
import shutil
import stat
import subprocess
from collections.abc import Callable
from contextlib import suppress
from functools import cache, partial
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import Any, Final, NamedTuple

import msgspec

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import read_json, wrap_os_errors
from hearsay.base.mounts import remove_tree
from hearsay.base.operating_system import user_cache_dir
from hearsay.base.progress import Progress, showing_progress
from hearsay.system_under_test.programs.images.image import Image
from hearsay.system_under_test.programs.processes.parent import die_with_parent

TOOLS: Final = {"skopeo": "skopeo", "umoci": "umoci", "bwrap": "bubblewrap"}
"""The programs that images need, and their Debian packages."""

_REMOTE: Final = ("docker://", "docker-daemon:", "containers-storage:")
_LOCAL: Final = ("docker-archive:", "oci-archive:", "oci:", "dir:")
_ARCHITECTURES: Final = {"x86_64": "amd64", "aarch64": "arm64"}
_DECOMPRESSORS: Final = {b"\x1f\x8b": "gunzip", b"\xfd7zXZ": "unxz", b"\x28\xb5\x2f\xfd": "unzstd"}
_NOBODY: Final = 65534
_LAYER_BEGINS: Final = re.compile(r"Copying blob|unpack layer:")


class _ToolFailed(Exception):
    """skopeo or umoci has failed; the text is its last line."""


class _Source(NamedTuple):
    """What skopeo may call an image, and when its file was last changed, if we know its file."""

    references: tuple[str, ...]
    changed_ns: int | None = None


def load_image(source: str, directory: Path = Path()) -> Image:
    """Return the image in an archive, in an OCI directory, or at one of skopeo's references.

    A relative path begins in ``directory``.  A process looks up each reference once, and a path
    again whenever its file has changed.

    Raises:
        BadInput: The image does not exist, is damaged, or is for another processor.
        EnvironmentFailure: A tool is missing, a registry fails, or the cache cannot be written.
    """
    if missing := [package for tool, package in TOOLS.items() if not shutil.which(tool)]:
        raise EnvironmentFailure(
            f"images need {' and '.join(missing)}; try: apt install {' '.join(missing)}"
        )
    try:
        reference, config = _inspect(_locate(source, directory))
        _require_native(source, config)
        folder = user_cache_dir().resolve() / "images" / hashlib.sha256(config).hexdigest()
        with wrap_os_errors(folder.parent):
            if not folder.exists():
                with showing_progress() as progress:
                    _unpack(reference, config, folder, progress)
    except _ToolFailed as error:
        if source.startswith(_REMOTE):
            raise EnvironmentFailure(f"cannot fetch the image {source}: {error}") from error
        raise BadInput(
            f"cannot unpack the image {source}: {error}; see 'hearsay docs images'"
        ) from error
    return _read(folder, config)


def _locate(source: str, directory: Path) -> _Source:
    if source.startswith(_REMOTE):
        return _Source((source,))
    if source.startswith(_LOCAL):
        transport, _, location = source.partition(":")
        location = os.path.join(directory, location)  # noqa: PTH118  It has a tag.
        return _Source((f"{transport}:{location}",))

    path = (directory / Path(source).expanduser()).absolute()
    is_folder = os.path.isdir(path)  # noqa: PTH112  It never raises.
    file = path / "index.json" if is_folder else path
    try:
        with file.open("rb") as opened:
            changed_ns, head = os.fstat(opened.fileno()).st_ctime_ns, opened.read(8)
    except OSError as error:
        raise BadInput(
            f"cannot read the image {file}: {error.strerror}; name an archive from 'docker save',"
            " an OCI directory, or docker://NAME:TAG for an image in a registry"
        ) from error
    for magic, tool in _DECOMPRESSORS.items():
        if head.startswith(magic):
            raise BadInput(f"the image {path} is compressed; {tool} it, and name the result")
    if ":" in str(path):
        raise BadInput(f"cannot read the image {path}: skopeo allows no colon in a path; rename it")
    transports = ("oci",) if is_folder else ("docker-archive", "oci-archive")
    return _Source(tuple(f"{transport}:{path}" for transport in transports), changed_ns)


@cache  # A campaign loads its images for every run that it plans.
def _inspect(source: _Source) -> tuple[str, bytes]:
    """Return the first reference that works, and its configuration as JSON."""
    errors = []
    for reference in source.references:
        try:
            return reference, _config_of(reference)
        except _ToolFailed as error:
            errors.append(error)
    raise errors[0]


def _config_of(reference: str) -> bytes:
    return _run("skopeo", "inspect", "--config", "--raw", reference)


def _require_native(source: str, config: bytes) -> None:
    fields = msgspec.json.decode(config)
    theirs = f"{fields.get('os')}/{fields.get('architecture')}"
    ours = f"linux/{_ARCHITECTURES.get(platform.machine(), platform.machine())}"
    if theirs != ours:
        raise BadInput(
            f"the image {source} is for {theirs}, but this machine is {ours}; build or pull it"
            f" with --platform {ours}"
        )


def _unpack(reference: str, config: bytes, folder: Path, progress: Progress) -> None:
    """Make ``folder``, which appears only when it is complete."""
    stage = f"unpacking {reference}"
    # skopeo copies each layer, and umoci then unpacks each.
    steps = 2 * len(msgspec.json.decode(config)["rootfs"]["diff_ids"] or ()) + 1
    begun = count(1)

    def on_line(line: str) -> None:
        if _LAYER_BEGINS.search(line):
            progress(stage, next(begun) / steps)

    progress(stage, 0)
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if folder.exists():  # Another process has just made it.
            return
        for abandoned in folder.parent.glob(f"{folder.name}-*"):
            remove_tree(abandoned)

        with TemporaryDirectory(prefix=f"{folder.name}-", dir=folder.parent) as work:
            layout, staging = f"{work}/layout:image", Path(work, "image")
            staging.mkdir(0o700)  # Other users must not run its set-user-ID programs.
            _copy_to_layout(reference, layout, work, on_line)
            if _config_of(reference) != config:
                raise _ToolFailed("it changed while it was read")

            _unpack_layout(layout, staging, on_line)
            _add_mount_points(_read(staging, config))
            staging.rename(folder)


def _copy_to_layout(reference: str, layout: str, work: str, on_line: Callable[[str], None]) -> None:
    options = ("--dest-compress-format=gzip", "--dest-compress-level=1", "--remove-signatures")
    _run("skopeo", "--tmpdir", work, "copy", *options, reference, f"oci:{layout}", on_line=on_line)


def _unpack_layout(layout: str, folder: Path, on_line: Callable[[str], None]) -> None:
    options, root = ("--rootless", "--image", layout), folder / "root"
    _run("umoci", "--log=info", "raw", "unpack", *options, root, on_line=on_line)
    _run("umoci", "raw", "runtime-config", *options, "--rootfs", root, folder / "runtime.json")
    _make_folders_writable(root)


def _make_folders_writable(folder: Path) -> None:
    """Let the user delete the image, and the volumes that are copied from it."""
    folder.chmod(folder.stat().st_mode | stat.S_IRWXU)
    for entry in os.scandir(folder):
        if entry.is_dir(follow_symlinks=False):
            _make_folders_writable(Path(entry.path))


def _add_mount_points(image: Image) -> None:
    """Add what a container engine would; each start then needs far fewer mounts."""
    for path in ("/etc", image.working_directory, *image.volumes):
        with suppress(OSError):  # It exists.
            image.on_host(image.resolve(path)).mkdir(parents=True)
    with suppress(OSError):
        image.on_host(image.resolve("/etc/hosts")).touch(exist_ok=False)


def _read(folder: Path, config: bytes) -> Image:
    settings = msgspec.json.decode(config).get("config") or {}
    # umoci has looked up the user, and added the default variables.
    process = read_json(folder / "runtime.json", dict[str, Any])["process"]
    uid, gid = process["user"]["uid"], process["user"]["gid"]
    if uid == 0:
        # An entry point that starts as root usually switches to another user.  That would fail in
        # our namespace, which has only one.
        uid = gid = _NOBODY

    return Image(
        digest=f"sha256:{hashlib.sha256(config).hexdigest()}",
        root=str(folder / "root"),
        entrypoint=tuple(settings.get("Entrypoint") or ()),
        arguments=tuple(settings.get("Cmd") or ()),
        environment=dict(entry.split("=", 1) for entry in process["env"]),
        working_directory=process["cwd"],
        volumes=tuple(settings.get("Volumes") or ()),
        uid=uid,
        gid=gid,
    )


def _run(*command: str | Path, on_line: Callable[[str], None] | None = None) -> bytes:
    """Return a tool's output, or pass that to ``on_line``; raise ``_ToolFailed``."""
    last_line = ""
    with TemporaryFile() as output:
        with subprocess.Popen(  # noqa: S603  Fixed programs.
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE if on_line else output,
            stderr=subprocess.STDOUT if on_line else subprocess.PIPE,
            errors="replace",
            preexec_fn=partial(die_with_parent, os.getpid()),  # noqa: PLW1509  It takes no lock.
        ) as tool:
            messages = tool.stdout if on_line else tool.stderr
            assert messages is not None
            for line in messages:
                last_line = line.strip() or last_line
                if on_line:
                    on_line(line)
        if tool.returncode:
            # Strip the tool's log format, such as: time="..." level=fatal msg="the message"
            message = re.sub(r'^time=.* msg="(.*)"$|^\W+', r"\1", last_line).replace('\\"', '"')
            raise _ToolFailed(f"{command[0]}: {message}")
        output.seek(0)
        return output.read()
