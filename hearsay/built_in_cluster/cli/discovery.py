"""Find the cluster that the commands of ``hearsay cluster`` act on."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    Configuration,
    load_configuration,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import (
    ConfigurationError,
    UnknownLogVersion,
)
from hearsay.system_under_test.programs.processes.errors import LiveError


def find_configuration(configuration: Path | None, data: Path) -> Configuration:
    """Read the file ``configuration``, or else the one in ``data`` or the current directory.

    Raises:
        BadInput: There is no such file, or it cannot be read.
        ConfigurationError: The file is wrong.
    """
    file = configuration or next(filter(Path.exists, (data / FILE_NAME, Path(FILE_NAME))), None)
    if file is None:
        raise BadInput(
            f"there is no {FILE_NAME} here and no cluster in {data}; start one: hearsay cluster up"
        )
    return load_configuration(file)


@contextmanager
def as_command_errors() -> Iterator[None]:
    """Convert errors in the user's files to ``BadInput``, and others to ``EnvironmentFailure``."""
    try:
        yield
    except (ConfigurationError, UnknownLogVersion) as error:
        raise BadInput(str(error)) from error
    except LiveError as error:
        raise EnvironmentFailure(str(error)) from error
