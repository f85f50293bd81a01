"""Hypothesis strategies for simulated worlds.

Limits in the nodes' settings are as often small as large, because a short run would never reach a
large one. Examples shrink toward a world without faults. This module needs Hypothesis, a
development dependency.
"""

from __future__ import annotations

from collections.abc import Mapping

from hypothesis import strategies as st

from hearsay.base.units import MS
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClockOptions, ClusterOptions
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from hearsay.system_under_test.gossip_raft.simulation.route import LinkNoise


def node_settings() -> st.SearchStrategy[Mapping[str, int | str | None]]:
    """Generate consistent settings for ``NodeConfig``, as a mapping from field name to value."""
    return _timeouts().flatmap(
        lambda timeouts: st.fixed_dictionaries(
            {name: st.just(value) for name, value in timeouts.items()},
            optional={
                "pull_wait_ns": st.sampled_from((0, 200 * MS, 500 * MS)),
                "request_timeout_ns": st.sampled_from((200 * MS, 500 * MS)),
                "commit_notice_delay_ns": st.sampled_from((0, 10 * MS, 50 * MS)),
                "fanout": st.sampled_from((1, 2, 4)),
                "entries_max": st.sampled_from((1, 2, 256)),
                "snapshot_entries_max": st.sampled_from((1, 3, 10, 100)),
                "log_keep": st.sampled_from((0, 1, 5, 50)),
                "snapshot_chunk_bytes": st.sampled_from((2_000, 20_000)),
                "children_max": st.sampled_from((1, 2)),
            },
        )
    )


def _timeouts() -> st.SearchStrategy[dict[str, int]]:
    return st.builds(
        lambda election, heartbeats: {
            "election_timeout_min_ns": election * MS,
            "election_timeout_max_ns": 2 * election * MS,
            "heartbeat_interval_ns": election // heartbeats * MS,
        },
        st.sampled_from((300, 500, 1000)),
        st.sampled_from((10, 5)),
    )


def link_noises() -> st.SearchStrategy[LinkNoise]:
    """Generate rates of message loss, duplication and delay that let a cluster make progress."""
    probability = st.sampled_from((0.0, 0.01, 0.05))
    return st.builds(LinkNoise, loss=probability, duplication=probability, straggling=probability)


def cluster_options() -> st.SearchStrategy[ClusterOptions]:
    """Generate worlds of 3 to 5 nodes."""
    return st.builds(
        ClusterOptions,
        nodes=st.integers(3, 5),
        node=node_settings(),
        network=st.builds(
            NetworkOptions,
            latency_max_ns=st.sampled_from((2 * MS, 10 * MS, 40 * MS)),
            jitter=st.sampled_from((0.2, 1.0, 5.0)),
            link_noise=link_noises(),
        ),
        disk=st.builds(DiskOptions, sync_max_ns=st.sampled_from((1 * MS, 10 * MS, 50 * MS))),
        clock=st.builds(ClockOptions, drift_max_ppm=st.sampled_from((0, 100, 4_000))),
        rare=st.sampled_from((0.0, 0.001, 0.01)),
    )
