"""A program to start: on this machine, or in an image."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Command:
    """A program with its arguments, and the variables that it gets beside Hearsay's own.

    For example, ``Command(["./server", "--fast"], env={"PORT": node.port()})``.

    Attributes:
        image: One of the names in ``System.images``.  As with ``docker run``, ``argv`` then follows
            the image's entry point, and may be empty.  See ``hearsay docs images``.
        entrypoint: False to leave out the image's entry point.
        volumes: Maps paths in the image to the files or folders that take their place, such as
            ``{"/var/lib/store": node.directory / "data"}``.  One in the node's directory that does
            not exist begins as a copy of what the image has there.  One outside the run is
            read-only.
    """

    argv: Sequence[object] = ()
    env: Mapping[str, object] = field(default_factory=dict)
    _: KW_ONLY
    image: str | None = None
    entrypoint: bool = True
    volumes: Mapping[str, str | Path] = field(default_factory=dict)

    def __post_init__(self) -> None:
        volumes: object = self.volumes
        if not isinstance(volumes, Mapping) or not all(
            isinstance(source, str | Path) and str(path).startswith("/") and Path(path).name
            for path, source in volumes.items()
        ):
            example = '{"/data": node.directory / "data"}'
            raise ValueError(f"volumes is {volumes!r}, but must map absolute paths: {example}")
        if volumes and self.image is None:
            raise ValueError("a Command with volumes needs an image")
