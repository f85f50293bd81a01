"""Turn a command in an image into a command of this machine, with bubblewrap.

The program shares our network and our process IDs, so faults reach it as they reach any child.  Its
user namespace keeps it from looking at other nodes' files through /proc.  It sees::

    /                           the image, read-only
    DIRECTORY                   the node's directory, under the same name
    each VOLUME, say /data      DIRECTORY/volumes/data
    WORKDIR, if it is empty     the same as a VOLUME
    /tmp, /run                  DIRECTORY/volumes/tmp/DIGEST, and so on: each image has its own
    the user's own volumes      read-only, unless they are in DIRECTORY or beside it

So all that it can write outlasts a restart, and is on the disk that faults hit.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Collection, Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Final

from hearsay.base.errors import BadInput, BadOption, EnvironmentFailure
from hearsay.base.files import wrap_os_errors
from hearsay.base.spelling import not_one_of
from hearsay.system_under_test.programs.command import Command
from hearsay.system_under_test.programs.images.image import TOP, Image

_BWRAP: Final = ("bwrap", "--unshare-user", "--unshare-ipc", "--die-with-parent")
_SCRATCH: Final = ("/tmp", "/run")  # noqa: S108  The image's own.
_FROM_HOST: Final = {
    "/dev": ("--dev",),
    "/proc": ("--proc",),
    "/sys": ("--ro-bind-try", "/sys"),
    "/etc/hosts": ("--ro-bind-try", "/etc/hosts"),
}


@cache
def require_sandbox() -> None:
    """Raise ``EnvironmentFailure`` if this machine does not let bubblewrap work."""
    command = (*_BWRAP, "--ro-bind", "/", "/", "--dev", "/dev", "bwrap", "--version")
    trial = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  A fixed command.
    if trial.returncode:
        raise EnvironmentFailure(
            f"images need user namespaces, which this machine forbids ({trial.stderr.strip()}); on"
            " Ubuntu, allow them with 'sysctl kernel.apparmor_restrict_unprivileged_userns=0'; in"
            " Docker, use a privileged container"
        )


def host_command(
    command: Command, images: Mapping[str, Image], directory: Path, files: Collection[Path] = ()
) -> Command:
    """Return the command of bubblewrap for ``command``; make its missing volumes and ``files``.

    Args:
        images: The images of the run, by name.
        directory: The folder that the program may write, as an absolute path.
        files: Files or folders beside it that the program may write; missing ones become files.

    Raises:
        BadInput: The command names no known image, no program, or a volume that does not exist;
            or a link leads astray.
        EnvironmentFailure: A volume cannot be made.
    """
    if command.image is None:
        return command
    image = _find_image(command.image, images)
    entrypoint = image.entrypoint if command.entrypoint else ()
    argv = [*entrypoint, *(command.argv or image.arguments)]
    if not argv:
        raise BadOption("--system", f"the image {command.image} names no program; give Command one")

    mounts = _plan_mounts(image, make_volumes(command, images, directory), directory, files)
    with wrap_os_errors(directory):
        for file in files:
            file.touch()

    with wrap_os_errors(Path(image.root)):
        options = [*_image_mount_options(image, TOP, mounts)]
    for target in sorted(mounts):
        options += (*mounts[target], target)
    options += ("--remount-ro", TOP, "--remount-ro", image.resolve(directory.parent))
    options += ("--chdir", image.working_directory)
    options += ("--uid", image.uid, "--gid", image.gid, "--cap-drop", "ALL", "--clearenv")
    for name, value in {**image.environment, **command.env}.items():
        options += ("--setenv", name, value)
    return Command([str(word) for word in (*_BWRAP, *options, "--", *argv)])


def _plan_mounts(
    image: Image, volumes: dict[Path, Path], directory: Path, files: Collection[Path]
) -> dict[Path, tuple[object, ...]]:
    """Map each path in the image to the option of bubblewrap that mounts something there."""
    mounts: dict[Path, tuple[object, ...]] = {
        image.resolve(path): option for path, option in _FROM_HOST.items()
    }

    parent_in_image = image.resolve(directory.parent)
    binds = volumes | {parent_in_image / path.name: path for path in (directory, *files)}
    for target, source in binds.items():
        # Writes elsewhere would escape disk faults, and outlast the run.
        is_writable = source.resolve().is_relative_to(directory.parent.resolve())
        mounts[target] = ("--bind" if is_writable else "--ro-bind", source)

    # An empty file system holds the mount points of the node's directory and the files beside it.
    mounts[parent_in_image] = ("--tmpfs",)
    return mounts


def make_volumes(
    command: Command, images: Mapping[str, Image], directory: Path
) -> dict[Path, Path]:
    """Make the missing volumes; map their paths in the image to ours.  See ``host_command``."""
    if command.image is None:
        return {}
    image = _find_image(command.image, images)
    named = {image.resolve(path): directory / source for path, source in command.volumes.items()}
    implied = _implied_volumes(image, directory, named)
    volumes = named | implied

    with wrap_os_errors(directory):
        directory.mkdir(exist_ok=True)
        # They are sorted, so that an outer volume exists before one inside it.
        for target, source in sorted([*volumes.items(), (image.resolve(directory), directory)]):
            if target in implied:
                _require_inside(source, directory)
            if not source.exists():
                if not source.is_relative_to(directory):
                    raise BadOption("--system", f"Command(volumes=...): {source} does not exist")
                _copy(image.on_host(target), source)
            _make_nested_mount_point(target, source, volumes)
    return volumes


def _make_nested_mount_point(target: Path, source: Path, volumes: Mapping[Path, Path]) -> None:
    """If ``target`` lies in another volume, make its mount point there.

    bubblewrap would do so itself, but an injected disk fault could then make it fail.
    """
    outer = next((parent for parent in target.parents if parent in volumes), None)
    if outer is None:
        return
    point = volumes[outer] / target.relative_to(outer)
    _require_inside(point, volumes[outer])
    (point if source.is_dir() else point.parent).mkdir(parents=True, exist_ok=True)
    if not point.exists():
        point.touch()


def _implied_volumes(image: Image, directory: Path, named: Collection[Path]) -> dict[Path, Path]:
    """Return the volumes that the image needs to write to, unless a ``named`` one covers them."""
    kept = set(map(image.resolve, image.volumes))
    # Many images keep their data in the working directory, and declare no volume for that.
    if image.is_empty(image.working_directory):
        kept.add(image.resolve(image.working_directory))

    # As in a new container, an upgrade keeps the volumes, but /tmp and /run are the new image's.
    digest = image.digest.partition(":")[2][:12]
    volumes = {}
    for target in (*map(image.resolve, _SCRATCH), *sorted(kept)):
        if any(map(target.is_relative_to, named)):
            continue
        source = directory.joinpath("volumes", *target.parts[1:])
        volumes[target] = source if target in kept else source / digest
    return volumes


def _require_inside(path: Path, folder: Path) -> None:
    """Raise ``BadInput`` if a link that a node or an earlier image has left leads elsewhere."""
    if not Path(os.path.realpath(path)).is_relative_to(os.path.realpath(folder)):
        raise BadInput(f"{path} is needed for a volume, but a link leads it out of {folder}")


def _find_image(name: str, images: Mapping[str, Image]) -> Image:
    if name not in images:
        problem = not_one_of(str(name), images) if images else "the system has no images"
        raise BadOption(
            "--system", f'Command(image=...): {problem}; declare images = {{"NAME": "FILE.tar"}}'
        )
    return images[name]


def _copy(original: Path, copy: Path) -> None:
    copy.parent.mkdir(parents=True, exist_ok=True)
    if original.is_dir():
        shutil.copytree(original, copy, symlinks=True, copy_function=_copy_file)
    elif original.is_file():
        _copy_file(original, copy)
    else:
        copy.mkdir()


def _copy_file(original: Path | str, copy: Path | str) -> None:
    if Path(original).is_fifo():
        os.mkfifo(copy)
    elif os.access(original, os.R_OK):  # Otherwise the node could not read it either.
        shutil.copy2(original, copy)


def _image_mount_options(image: Image, folder: Path, targets: Collection[Path]) -> Iterator[object]:
    """Yield the options that mount the image's ``folder``, and leave room for ``targets``.

    No mount point can be made in a read-only mount, so a folder that lacks one is put together
    from its entries.
    """
    missing = [target for target in targets if not image.on_host(target).exists()]
    for entry in sorted(image.on_host(folder).iterdir()):
        path = folder / entry.name
        if path in targets:
            continue
        if entry.is_symlink():
            yield from ("--symlink", entry.readlink(), path)
        elif any(target.is_relative_to(path) for target in missing):
            yield from _image_mount_options(image, path, targets)
        else:
            yield from ("--ro-bind", entry, path)
