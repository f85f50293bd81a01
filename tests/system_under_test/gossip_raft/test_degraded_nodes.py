"""The cluster serves while a minority is degraded, and its transfers finish on bad links."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from itertools import count

import pytest

from hearsay.base.names import NodeId
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.histories.cluster.trace import SnapshotTaken
from hearsay.nemesis.conditions import Full, Link, SlowToSync
from hearsay.nemesis.links.conditions import (
    CUT,
    Condition,
    Distribution,
    Lossy,
    RpcFault,
    RpcFaultKind,
    Slow,
    Throttled,
)
from hearsay.system_under_test.gossip_raft.core import node as raft_node
from hearsay.system_under_test.gossip_raft.core.client_session import (
    ATTEMPT_TIMEOUT,
    CallAnswered,
    ClientPolicy,
    Execute,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.types import ClientId, Put
from hearsay.system_under_test.gossip_raft.runtime.clock import sleep_for
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
    SimulatedCluster,
)
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from tests.system_under_test.gossip_raft.watched import done
from tests.tiers import full_after

pytestmark = pytest.mark.deep


def lost(method: str) -> RpcFault:
    return RpcFault(RpcFaultKind.DROP_REQUEST, methods=(method,))


class Scene:
    """A simulated cluster with default time-outs, in which ``leader`` has just been elected."""

    def __init__(self, options: ClusterOptions) -> None:
        self.cluster = SimulatedCluster(options, lambda name: derive_rng(1, name))
        self._names = count()
        self.wait(4)
        leader = done(self.cluster.leader())
        assert leader is not None
        self.leader = leader
        self.followers = [node for node in self.cluster.nodes if node != leader]
        self._first_term = self._term()

    @property
    def elections(self) -> int:
        assert self.cluster.auditor.report.violation is None
        return self._term() - self._first_term

    def wait(self, seconds: int) -> None:
        self.cluster.scheduler.run_for(seconds * SECOND)

    def impose(
        self, ones: Iterable[NodeId], others: Iterable[NodeId], condition: Condition
    ) -> None:
        """Impose ``condition`` on the links between two groups of nodes, in both directions."""
        pairs = [(one, other) for other in others for one in ones if one != other]
        links = {Link(*ends) for pair in pairs for ends in (pair, pair[::-1])}
        self.cluster.network.impose(links, condition)

    def writes_within(
        self,
        seconds: int,
        *,
        size_bytes: int = 1,
        pause_ms: int = 0,
        clients: int = 1,
        keys: int = 10,
        timeout_ms: int = 5_000,
    ) -> int:
        """Let clients write to the keys in turn; return the number of their successes."""
        cluster = self.cluster
        until_ns = cluster.scheduler.now + seconds * SECOND
        timeout = Nanos(timeout_ms * MS)
        timeouts = SessionTimeouts(attempt=min(timeout, ATTEMPT_TIMEOUT), operation=timeout)

        async def write_until_timeout() -> int:
            name, policy = ClientId(f"c{next(self._names)}"), ClientPolicy(follows_leader=True)
            client = cluster.client(name, 0, timeouts, policy)
            written = 0
            while cluster.scheduler.now < until_ns:
                write = Execute((Put(f"k{written % keys}", "x" * size_bytes),))
                outcome = await client.call(write)
                await sleep_for(Nanos(pause_ms * MS))  # This is virtual time.
                if not isinstance(outcome, CallAnswered):
                    break
                written += 1
            await client.close()
            return written

        async def write_at_once() -> int:
            return sum(await asyncio.gather(*(write_until_timeout() for _ in range(clients))))

        total = 0
        while cluster.scheduler.now < until_ns:
            total += cluster.clients.run(write_at_once())
        return total

    def lag_of(self, node: NodeId) -> int:
        commits = self.cluster.indexes()
        return max(commits.values()) - commits[node]

    def _term(self) -> int:
        return max(status.term for status in self.cluster.statuses().values())


@pytest.mark.parametrize("delay_ms", full_after(2, [50, 200, 450, 700, 950]))
@pytest.mark.parametrize("slow_part", ["links", "disk"])
def test_a_slow_leader_is_replaced_however_slow_it_is(slow_part: str, delay_ms: int) -> None:
    scene = Scene(ClusterOptions(nodes=3))
    healthy = scene.writes_within(1)

    if slow_part == "links":
        scene.impose([scene.leader], scene.followers, Slow(Nanos(delay_ms * MS)))
    else:
        scene.cluster.disks[scene.leader].impose(SlowToSync(Nanos(delay_ms * MS)))
    scene.writes_within(9, pause_ms=200)
    assert 3 * scene.writes_within(1) > healthy


@pytest.mark.parametrize(
    "condition",
    full_after(
        1,
        [
            Slow(Nanos(50 * MS), Nanos(50 * MS)),
            Slow(Nanos(100 * MS), Nanos(100 * MS), Distribution.EXPONENTIAL),
            Slow(Nanos(450 * MS)),
            Lossy(loss=0.2),
        ],
    ),
    ids=repr,
)
def test_the_leader_stays_if_all_links_are_equally_bad(condition: Condition) -> None:
    scene = Scene(ClusterOptions(nodes=5))
    scene.impose(scene.cluster.nodes, scene.cluster.nodes, condition)
    assert scene.writes_within(30, pause_ms=500) >= 10
    assert scene.elections == 0


def test_the_leader_stays_if_all_disks_are_equally_slow() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    for disk in scene.cluster.disks.values():
        disk.impose(SlowToSync(Nanos(300 * MS)))
    assert scene.writes_within(80, clients=3) > 80
    assert scene.elections == 0


def test_a_leader_that_is_too_slow_for_its_clients_resigns_for_a_somewhat_faster_node() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    scene.impose(scene.cluster.nodes, scene.cluster.nodes, Slow(Nanos(300 * MS)))
    scene.impose([scene.leader], scene.followers, Slow(Nanos(260 * MS)))

    assert scene.writes_within(10, pause_ms=300) > 0
    assert scene.elections == 0  # Patient clients are served, so nothing is worth an election.
    assert scene.writes_within(10, pause_ms=300, timeout_ms=1_000) > 0
    assert done(scene.cluster.leader()) in scene.followers


def test_the_leader_stays_if_no_node_is_fast_enough_for_the_clients() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    scene.impose(scene.cluster.nodes, scene.cluster.nodes, Slow(Nanos(300 * MS)))
    for disk in scene.cluster.disks.values():
        disk.impose(SlowToSync(Nanos(190 * MS)))
    scene.writes_within(30, clients=4, timeout_ms=1_000)
    assert scene.elections == 0


@pytest.mark.full
def test_a_leader_that_commits_only_writes_that_have_timed_out_resigns() -> None:
    # Each link carries about two entries a second, and the followers get them at different times.
    scene = Scene(ClusterOptions(nodes=3))
    for follower, bytes_per_s in zip(scene.followers, (1_000_000, 700_000), strict=True):
        scene.cluster.network.impose([Link(scene.leader, follower)], Throttled(bytes_per_s))

    scene.writes_within(5, size_bytes=500_000, clients=10, keys=1, timeout_ms=1_000)
    assert done(scene.cluster.leader()) in scene.followers


def test_a_pause_between_writes_that_time_out_is_no_progress() -> None:
    # An entry takes 0.6 s, and the links are free again before the next one comes.
    scene = Scene(ClusterOptions(nodes=3))
    narrow = [Link(scene.leader, follower) for follower in scene.followers]
    scene.cluster.network.impose(narrow, Throttled(33_000))
    assert scene.writes_within(8, size_bytes=20_000, pause_ms=500, timeout_ms=500) > 0


def test_a_stuck_leader_hands_over_to_the_side_that_its_entries_do_not_reach() -> None:
    scene = Scene(ClusterOptions(nodes=9))
    sick, healthy = [scene.leader, *scene.followers[-3:]], scene.followers[:-3]
    links = [Link(puller, source) for puller in healthy for source in sick]
    scene.cluster.network.impose(links, lost("PullEntriesRPC"))

    scene.writes_within(4, pause_ms=500)
    assert done(scene.cluster.leader()) in healthy
    assert scene.elections == 1


def test_a_stuck_leader_resigns_although_the_last_write_of_each_follower_was_slow() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    hiccup = SlowToSync(Nanos(3 * SECOND))
    for follower in scene.followers:
        scene.cluster.disks[follower].impose(hiccup)
        scene.writes_within(1, pause_ms=1_000)
        scene.cluster.disks[follower].lift(hiccup)
        scene.wait(5)

    pulls = [Link(follower, scene.leader) for follower in scene.followers]
    scene.cluster.network.impose(pulls, lost("PullEntriesRPC"))
    scene.wait(1)
    assert scene.writes_within(5, pause_ms=500) > 0


def test_a_stuck_leader_resigns_although_its_own_membership_would_need_it() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    pulls = [Link(follower, scene.leader) for follower in scene.followers]
    scene.cluster.network.impose(pulls, lost("PullEntriesRPC"))
    scene.wait(1)

    done(scene.cluster.remove(scene.followers[0]))  # Only the leader gets this entry.
    assert scene.writes_within(5, pause_ms=500) > 0


def test_a_leader_whose_heartbeats_are_lost_resigns_even_if_the_others_are_slow() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    scene.impose(scene.cluster.nodes, scene.cluster.nodes, Slow(Nanos(300 * MS)))
    heartbeats = [Link(scene.leader, follower) for follower in scene.followers]
    scene.cluster.network.impose(heartbeats, lost("HeartbeatRPC"))
    scene.wait(10)
    assert done(scene.cluster.leader()) in scene.followers


@pytest.mark.full
@pytest.mark.parametrize(
    ("method", "elections_max"), [("PullEntriesRPC", 0), ("RequestVoteRPC", 6)]
)
def test_leaders_do_not_keep_resigning_for_a_fast_node_that_cannot_win(
    method: str, elections_max: int
) -> None:
    scene = Scene(ClusterOptions(nodes=5))
    *others, fast = (scene.leader, *scene.followers)
    scene.cluster.network.impose([Link(fast, other) for other in others], lost(method))
    scene.writes_within(2, pause_ms=500)

    scene.impose(others, others, Slow(Nanos(30 * MS)))
    scene.writes_within(40, pause_ms=500)
    assert scene.elections <= elections_max


@pytest.mark.full
def test_leaders_do_not_keep_resigning_for_a_fast_node_that_cannot_commit() -> None:
    scene = Scene(ClusterOptions(nodes=5))
    *others, fast = (scene.leader, *scene.followers)
    scene.cluster.network.impose([Link(other, fast) for other in others], lost("PullEntriesRPC"))
    scene.impose(others, others, Slow(Nanos(30 * MS)))

    scene.writes_within(70, pause_ms=500)
    assert scene.elections <= 8


def test_a_rival_that_cannot_win_does_not_hold_up_an_election() -> None:
    scene = Scene(ClusterOptions(nodes=9))
    scene.impose(scene.cluster.nodes, scene.cluster.nodes, Slow(Nanos(400 * MS)))
    scene.wait(2)

    deaf = sorted(scene.followers)[-3:]
    links = [Link(rival, voter) for rival in deaf for voter in scene.followers if voter != rival]
    lost_votes = RpcFault(RpcFaultKind.DROP_REPLY, methods=("RequestVoteRPC",))
    scene.cluster.network.impose(links, lost_votes)
    done(scene.cluster.kill(scene.leader))
    scene.wait(10)
    assert done(scene.cluster.leader()) is not None


@pytest.mark.parametrize("nodes", [4, 5, 6, 7])
def test_votes_are_not_split_on_long_links(nodes: int) -> None:
    scene = Scene(ClusterOptions(nodes=nodes))
    scene.impose(scene.cluster.nodes, scene.cluster.nodes, Slow(Nanos(450 * MS)))
    scene.wait(2)

    done(scene.cluster.kill(scene.leader))
    scene.wait(6)
    assert done(scene.cluster.leader()) is not None
    assert scene.elections == 1


def test_a_leader_with_a_full_disk_stays_if_no_other_node_has_room() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    for node in (*scene.followers, scene.leader):
        scene.cluster.disks[node].impose(Full(reclaims=True))
        scene.writes_within(1, pause_ms=100)
    scene.wait(5)
    assert done(scene.cluster.leader()) == scene.leader


def test_a_slow_follower_loses_its_place_in_a_chain() -> None:
    scene = Scene(ClusterOptions(nodes=5, node={"children_max": 1}))
    healthy = scene.writes_within(1)

    sources = done(scene.cluster.sources())
    (first,) = (node for node, source in sources.items() if source == scene.leader)
    scene.impose([first], scene.cluster.nodes, Slow(Nanos(100 * MS)))
    scene.writes_within(3, pause_ms=200)
    assert 3 * scene.writes_within(1) > healthy


def test_an_entry_gets_through_a_link_that_needs_many_timeouts_for_it() -> None:
    scene = Scene(ClusterOptions(nodes=3))
    follower = scene.followers[0]
    narrow = [Link(source, follower) for source in scene.cluster.nodes if source != follower]
    scene.cluster.network.impose(narrow, Throttled(20_000))

    assert scene.writes_within(1, size_bytes=200_000, pause_ms=1_000) == 1
    scene.wait(40)
    assert scene.lag_of(follower) == 0


def test_a_follower_catches_up_over_narrow_links_without_an_election() -> None:
    scene = Scene(ClusterOptions(nodes=3, network=NetworkOptions(bytes_per_s=200_000)))
    needed, other = scene.followers
    scene.impose([needed], scene.cluster.nodes, CUT)
    scene.writes_within(30, size_bytes=20_000)

    # The first batch is as large as ever, and blocks the link.  The later ones must not.
    scene.cluster.network.heal()
    scene.wait(8)
    assert scene.lag_of(needed) > 0
    done(scene.cluster.kill(other))
    scene.wait(20)
    assert (scene.lag_of(needed), scene.elections) == (0, 0)


@pytest.mark.parametrize(
    ("condition", "bad_links", "seconds"),
    full_after(
        2,
        [
            (Throttled(100_000), "from the leader", 8),
            (Slow(Nanos(300 * MS)), "from the leader", 8),
            (lost("PullSnapshotRPC"), "to the leader", 8),
            (Throttled(100_000), "all", 90),  # Each entry fits only into the third call for it.
            (Lossy(loss=0.1), "all", 60),
        ],
    ),
    ids=repr,
)
def test_a_snapshot_comes_from_a_good_source_and_gets_through_if_there_is_none(
    condition: Condition, bad_links: str, seconds: int
) -> None:
    settings = {"snapshot_entries_max": 10, "log_keep": 0, "snapshot_chunk_bytes": 20_000}
    scene = Scene(ClusterOptions(nodes=3, node=settings))
    behind, other = scene.followers
    done(scene.cluster.kill(behind))
    scene.writes_within(2, size_bytes=200_000, pause_ms=100)

    links = {
        "from the leader": [Link(scene.leader, behind)],
        "to the leader": [Link(behind, scene.leader)],
        "all": [Link(scene.leader, behind), Link(other, behind)],
    }
    scene.cluster.network.impose(links[bad_links], condition)
    done(scene.cluster.start(behind))
    scene.wait(seconds)
    assert scene.lag_of(behind) == 0


@pytest.mark.parametrize("passing_fault", [lost("PullSnapshotRPC"), Throttled(10_000)], ids=repr)
def test_a_source_of_snapshots_is_tried_again_after_its_link_has_healed(
    passing_fault: Condition,
) -> None:
    settings = {"snapshot_entries_max": 10, "log_keep": 0, "snapshot_chunk_bytes": 10_000}
    scene = Scene(ClusterOptions(nodes=3, node=settings))
    behind, other = scene.followers
    done(scene.cluster.kill(behind))
    scene.writes_within(2, size_bytes=200_000, pause_ms=100)

    links = [Link(other, behind), Link(behind, other)]
    scene.cluster.network.impose([Link(scene.leader, behind)], Throttled(40_000))
    scene.cluster.network.impose(links, passing_fault)
    done(scene.cluster.start(behind))
    scene.wait(15)

    scene.cluster.network.lift(links, passing_fault)
    scene.wait(10)
    assert scene.lag_of(behind) == 0


@pytest.mark.parametrize("method", ["PullEntriesRPC", "PullSnapshotRPC"])
def test_a_follower_finds_the_only_node_that_answers_its_pulls(method: str) -> None:
    settings = {"snapshot_entries_max": 10, "log_keep": 0} if method == "PullSnapshotRPC" else {}
    scene = Scene(ClusterOptions(nodes=7, node=settings))
    *deaf, good, puller = scene.leader, *scene.followers
    scene.cluster.network.impose([Link(puller, good)], Slow(Nanos(20 * MS)))
    scene.wait(1)
    scene.cluster.network.impose([Link(puller, node) for node in deaf], lost(method))

    done(scene.cluster.kill(puller))
    scene.writes_within(3, pause_ms=100)
    done(scene.cluster.start(puller))
    scene.wait(30)
    assert scene.lag_of(puller) == 0


def test_a_follower_does_not_chase_snapshots(monkeypatch: pytest.MonkeyPatch) -> None:
    # All sizes are a hundredth of the usual ones.
    monkeypatch.setattr(raft_node, "SNAPSHOT_UNIT_BYTES", raft_node.SNAPSHOT_UNIT_BYTES // 100)
    settings = {"snapshot_bytes_max": 160_000, "snapshot_chunk_bytes": 10_000}
    scene = Scene(ClusterOptions(nodes=3, node=settings))
    behind = scene.followers[0]
    done(scene.cluster.kill(behind))
    assert scene.writes_within(2, size_bytes=20_000, pause_ms=100) >= 10

    # The transfer of a snapshot takes 3 s, and writes of ``snapshot_bytes_max`` less than 2 s.
    scene.impose([behind], scene.cluster.nodes, Slow(Nanos(70 * MS)))
    done(scene.cluster.start(behind))
    scene.writes_within(15, size_bytes=20_000, pause_ms=200)
    assert scene.lag_of(behind) <= 1


def test_a_follower_does_not_chase_snapshots_that_small_writes_cause(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # All sizes are a hundredth of the usual ones.
    monkeypatch.setattr(raft_node, "SNAPSHOT_UNIT_BYTES", raft_node.SNAPSHOT_UNIT_BYTES // 100)
    settings = {"snapshot_entries_max": 100, "log_keep": 10, "snapshot_chunk_bytes": 2_000}
    scene = Scene(ClusterOptions(nodes=3, node=settings))
    behind = scene.followers[0]
    done(scene.cluster.kill(behind))
    assert scene.writes_within(1, size_bytes=7_000, pause_ms=40) >= 15
    assert scene.writes_within(3, pause_ms=20, keys=1) >= 100

    # The transfer of a snapshot takes 5 s, and ``snapshot_entries_max`` writes less than 3 s.
    scene.impose([behind], scene.cluster.nodes, Slow(Nanos(70 * MS)))
    done(scene.cluster.start(behind))
    scene.writes_within(12, pause_ms=20, keys=1)
    assert scene.lag_of(behind) <= 20


def test_a_large_snapshot_does_not_silence_a_node() -> None:
    # The snapshot has ten values of 100 kB, and takes two election time-outs to write.
    settings = {"batch_bytes_max": 100_000, "snapshot_bytes_max": 400_000}
    scene = Scene(ClusterOptions(nodes=3, node=settings, disk=DiskOptions(bytes_per_s=400_000)))

    assert scene.writes_within(30, size_bytes=100_000, pause_ms=300) > 20
    taken = [event for event in scene.cluster.traces[scene.leader] if type(event) is SnapshotTaken]
    assert taken[-1].index > 15
    assert scene.elections == 0
