"""Campaigns vary every setting and limit of the cluster."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from enum import Enum
from pathlib import Path
from typing import Any

import pytest

from hearsay.base.names import NodeId
from hearsay.built_in_cluster.simulated.exploration.explorers import explorer_of
from hearsay.campaign.spec import read_spec

ROOT = Path(__file__).parents[5]
CLUSTER = ROOT / "system_under_test" / "gossip_raft"

CONSTANTS = {
    "ELECTION_TIMEOUT_MAX": "the default of a setting",
    "INBOX_BYTES_MAX": "the default of a limit",
    "INBOX_MAX": "the default of a setting",
    "OPERATIONS_IN_FLIGHT_MAX": "the default of a setting",
    "PAYLOAD_BYTES_MAX": "the default of a setting; huge_request comes near it",
    "MESSAGE_BYTES_MAX": "it only has to exceed the payload, which huge_request tests",
    "BACKOFF_MAX": "clients reach it whenever an election is slow",
    "BUSY_GAP_MAX": "runs with fast disks have gaps on both sides of it",
    "SHUTDOWN_TIMEOUT_MAX_S": "runs with long election time-outs reach it",
    "TRACED_CHARACTERS_MAX": "it only shortens the trace",
    "_UNANSWERED_MAX": "long faults reach it",
    "BODY_BYTES_MAX": "it refuses bad input, which campaigns do not send",
    "INTEGER_MAX": "the same",
    "NON_MEMBERS_MAX": "the same",
    "OPERATIONS_MAX": "the same",
    "TERM_MAX": "the same",
    "_PORT_MAX": "the same",
    "_RECORDS_MAX": "the same",
}
"""The limits that are constants, each with the reason why runs need not vary it."""


def values_of(settings: Any) -> Iterator[tuple[str, object]]:
    for field in fields(settings):
        value = getattr(settings, field.name)
        if is_dataclass(value):
            yield from values_of(value)
        else:
            yield f"{type(settings).__name__}.{field.name}", value


@pytest.mark.deep
def test_the_default_campaign_varies_every_setting() -> None:
    spec, _ = read_spec(ROOT / "campaigns" / "campaign.toml")
    seen: dict[str, set[object]] = defaultdict(set)
    for explorer in {matrix.explore for matrix in spec.matrix if matrix.world == "simulated"}:
        for seed in range(25):
            cluster = explorer_of(explorer)(seed, {}).simulation
            for settings in (cluster.node_config(NodeId("n0")), cluster.limits):
                for name, value in values_of(settings):
                    seen[name].add(value)
    del seen["NodeConfig.id"]
    for name, values in seen.items():
        kind = type(next(iter(values)))
        wanted = len(kind) if issubclass(kind, Enum) else 2
        assert len(values) >= wanted, (
            f"vary {name} in hearsay/built_in_cluster/simulated/exploration/systematic_runs.py"
        )


def test_no_limit_is_out_of_the_reach_of_campaigns() -> None:
    sources = (path.read_text() for path in CLUSTER.rglob("*.py") if "simulation" not in path.parts)
    found = set(re.findall(r"^(\w*(?:MAX|LIMIT)\w*)(?:: .*)? =", "".join(sources), re.MULTILINE))
    assert found == CONSTANTS.keys(), "make a new limit a field of NodeConfig or of Limits"
