"""Find the cluster that the commands of ``hearsay cluster`` act on."""

from __future__ import annotations

from pathlib import Path

from hearsay.harness.errors import BadInput
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    Configuration,
    load_configuration,
)


def known_cluster(configuration: Path | None, data: Path) -> Configuration:
    """Read the file ``configuration``, or else the configuration of the cluster in ``data``.

    Raises:
        BadInput: No cluster was started there.
        ConfigurationError: The file cannot be read or is wrong.
    """
    if configuration is None and not (data / FILE_NAME).exists():
        raise BadInput(f"there is no cluster in {data}; start one: hearsay cluster up")
    return load_configuration(configuration or data / FILE_NAME)
