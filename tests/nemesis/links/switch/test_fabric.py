"""What each condition does to packets, in virtual time."""

from __future__ import annotations

import random

import pytest
from msgspec.structs import asdict

from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.evidence import NO_TRAFFIC, Evidence
from hearsay.nemesis.links.conditions import (
    Condition,
    ConnectionLimit,
    Cut,
    Distribution,
    HalfOpen,
    Lossy,
    Refusing,
    Slow,
    SlowClose,
    Throttled,
)
from hearsay.nemesis.links.evidence import evidence_of
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.switch import wire
from hearsay.nemesis.links.switch.fabric import Fabric
from hearsay.nemesis.links.switch.packet import ACK, FIN, ICMP, IGMP, RST, SYN, Packet, parse
from tests.nemesis.links.switch.frames import ADDRESSES, datagram, frame, segment

PORT = 80
Sent = list[tuple[str, Packet]]


class Bench:
    """Three hosts; each method returns what the fabric then sends.  Faults hit the link a → b."""

    def __init__(self, seed: int = 1) -> None:
        rng = random.Random(seed)
        links = [Link(a, b) for a in ADDRESSES for b in ADDRESSES if a != b]
        self.link_states = {link: LinkState(link, rng) for link in links}
        self.link_state = self.link_states[Link("a", "b")]
        self.fabric = Fabric(ADDRESSES, self.link_states)

    def begin(self, condition: Condition, link: str = "ab") -> Sent:
        self.fabric.begin([self.link_states[Link(*link)]], condition)
        return self.sent()

    def end(self, condition: Condition, link: str = "ab") -> Sent:
        self.fabric.end([self.link_states[Link(*link)]], condition, 0.0)
        return self.sent()

    def send(self, source: str, *frames: bytes) -> Sent:
        for data in frames:
            self.fabric.on_frame(source, data, 0.0)
        return self.sent()

    def request(self, port: int, flags: int = ACK, data: bytes = b"") -> Sent:
        return self.send("a", segment("a", "b", (port, PORT), flags, data, numbers=(11, 21)))

    def reply(self, port: int, flags: int = ACK) -> Sent:
        return self.send("b", segment("b", "a", (PORT, port), flags, numbers=(21, 11)))

    def connect(self, *ports: int) -> None:
        for port in ports:
            sent = self.request(port, SYN) + self.reply(port, SYN | ACK) + self.request(port)
            assert flags(sent) == [("b", SYN), ("a", SYN | ACK), ("b", ACK)]

    def wait(self) -> list[tuple[float, Packet]]:
        """Let time pass until nothing is held; return what was sent, and when."""
        timed = []
        while (due := self.fabric.next_due_s) is not None:
            self.fabric.release(due)
            timed += [(due, packet) for _, packet in self.sent()]
        return timed

    def evidence(self, condition: Condition) -> Evidence:
        return evidence_of(
            condition, [asdict(link_state.counts) for link_state in self.link_states.values()]
        )

    def sent(self) -> Sent:
        sent = [(end, packet) for end, data in self.fabric.outbox if (packet := parse(data))]
        self.fabric.outbox.clear()
        return sent


def flags(sent: Sent) -> list[tuple[str, int]]:
    return [(end, packet.flags) for end, packet in sent]


def ends(sent: Sent) -> str:
    return "".join(end for end, _ in sent)


def numbered(count: int) -> list[bytes]:
    return [datagram("a", "b", number.to_bytes(2)) for number in range(count)]


@pytest.fixture
def bench() -> Bench:
    return Bench()


def test_a_frame_goes_unchanged_to_its_address_only(bench: Bench) -> None:
    large = segment("a", "c", (1, 2), data=bytes(65_000))
    assert [(end, packet.frame) for end, packet in bench.send("a", large)] == [("c", large)]
    assert bench.send("a", datagram("a", "10.0.0.9"), b"junk") == []


@pytest.mark.parametrize("group", ["10.0.0.255", "255.255.255.255", "224.0.0.251"])
def test_a_packet_for_all_obeys_the_cuts(bench: Bench, group: str) -> None:
    assert ends(bench.send("a", datagram("a", group))) == "bc"
    bench.begin(Cut())
    assert ends(bench.send("a", datagram("a", group))) == "c"


def test_a_cut_drops_everything_one_way_and_loses_datagrams_for_good(bench: Bench) -> None:
    bench.begin(Slow(Nanos(SECOND)))
    bench.send("a", datagram("a", "b"))
    bench.begin(Cut())
    assert bench.send("a", datagram("a", "b"), datagram("a", "b", fragment=185)) == []
    assert ends(bench.send("b", datagram("b", "a"))) == "a"
    assert bench.end(Cut()) == []
    assert bench.wait() == []
    assert bench.evidence(Cut()).description.startswith("dropped 3 packets on 1 link")


@pytest.mark.parametrize(
    "condition",
    [
        *(Cut(), Refusing(), Slow(Nanos(1)), Throttled(1), HalfOpen(), SlowClose(Nanos(1))),
        *(ConnectionLimit(1), Lossy(loss=1.0)),
    ],
    ids=repr,
)
def test_a_condition_on_an_idle_link_is_unmet(bench: Bench, condition: Condition) -> None:
    bench.begin(condition)
    assert ends(bench.send("a", datagram("a", "c"), frame("a", "224.0.0.22", IGMP, b""))) == "c"
    assert bench.evidence(condition) == NO_TRAFFIC


def test_the_last_lost_segments_arrive_when_the_last_cut_ends(bench: Bench) -> None:
    bench.connect(1)
    for _ in range(2):
        bench.begin(Cut())
    assert (
        bench.request(1, data=b"x")
        + bench.request(1, data=b"x")
        + bench.request(1)
        + bench.request(2, SYN)
        == []
    )
    assert bench.end(Cut()) == []
    sent = [(packet.ports, packet.payload_bytes) for _, packet in bench.end(Cut())]
    assert sent == [((1, PORT), 1), ((1, PORT), 0), ((2, PORT), 0)]


@pytest.mark.parametrize("distribution", Distribution)
def test_a_slow_link_keeps_the_order(bench: Bench, distribution: Distribution) -> None:
    slow = Slow(Nanos(SECOND), Nanos(SECOND // 10), distribution)
    bench.begin(slow)
    assert bench.send("a", *numbered(50)) == []
    timed = bench.wait()
    assert [packet.frame for _, packet in timed] == numbered(50)
    assert 0.5 < timed[0][0] < timed[-1][0]
    assert bench.evidence(slow) == Evidence("delayed 50 packets on 1 link", effect=True)


def test_delayed_packets_arrive_when_the_condition_ends(bench: Bench) -> None:
    bench.begin(Slow(Nanos(SECOND)))
    bench.send("a", *numbered(3))
    assert [packet.frame for _, packet in bench.end(Slow(Nanos(SECOND)))] == numbered(3)
    assert bench.fabric.next_due_s is None


def test_a_throttled_link_passes_a_large_frame_in_pieces_and_drops_the_excess(bench: Bench) -> None:
    bench.begin(Throttled(14_400))
    assert bench.request(1, data=bytes(60_000)) == []
    assert [due for due, _ in bench.wait()] == pytest.approx([n / 10 for n in range(1, 11)])
    assert bench.link_state.counts.packets_dropped == 33
    assert bench.evidence(Throttled(14_400)).effect


def test_what_a_link_holds_is_bounded(bench: Bench) -> None:
    bench.begin(Slow(Nanos(SECOND)))
    bench.send("a", *[datagram("a", "b", bytes(60_000))] * 100)
    assert 0 <= sum(packet.size_bytes for _, packet in bench.wait()) - wire.HELD_MAX_BYTES < 60_100
    bench.begin(Cut())
    for port in range(2 * wire.LOST_SEGMENTS_MAX):
        bench.request(port)
    bench.end(Slow(Nanos(SECOND)))
    assert len(bench.end(Cut())) == wire.LOST_SEGMENTS_MAX


def test_a_lossy_link_loses_repeats_and_reorders_as_its_seed_says() -> None:
    def arrivals(seed: int, lossy: Lossy) -> list[int]:
        bench = Bench(seed)
        bench.begin(lossy)
        packets = [packet for _, packet in (*bench.send("a", *numbered(100)), *bench.wait())]
        assert bench.evidence(lossy).effect
        return [int.from_bytes(packet.frame[-2:]) for packet in packets]

    lost, late = arrivals(1, Lossy(loss=0.5)), arrivals(1, Lossy(straggling=0.5))
    assert lost == sorted(lost) == arrivals(1, Lossy(loss=0.5)) != arrivals(2, Lossy(loss=0.5))
    assert 30 < len(lost) < 70
    assert late != sorted(late) == list(range(100))
    assert arrivals(1, Lossy(duplication=1.0)) == sorted([*range(100)] * 2)


def test_refusing_breaks_and_refuses_only_the_connections_of_the_source(bench: Bench) -> None:
    bench.connect(1)
    resets = [(end, packet.flags, packet.sequence) for end, packet in bench.begin(Refusing())]
    assert resets == [("a", RST, 21), ("b", RST, 11)]
    assert flags(bench.request(2, SYN)) == [("a", RST | ACK)]
    assert flags(bench.reply(3, SYN) + bench.request(3, SYN | ACK)) == [
        ("a", SYN),
        ("b", SYN | ACK),
    ]
    text = bench.evidence(Refusing()).description
    assert text == "refused 1 connection on 1 link, broke 1 connection on 1 link"


def test_refusing_answers_a_datagram_once_and_a_broadcast_never(bench: Bench) -> None:
    bench.begin(Refusing())
    sent = bench.send("a", datagram("a", "b", fragment=0x2000), datagram("a", "b", fragment=185))
    assert [(end, packet.protocol) for end, packet in sent] == [("a", ICMP)]
    assert ends(bench.send("a", datagram("a", "10.0.0.255"))) == "c"
    assert bench.evidence(Refusing()) == Evidence("refused 2 datagrams on 1 link", effect=True)


@pytest.mark.parametrize("link", ["ab", "ba"])
def test_a_cut_hides_a_refusal_until_it_ends(bench: Bench, link: str) -> None:
    bench.connect(1)
    bench.begin(Cut(), link)
    assert bench.begin(Refusing()) + bench.send("a", datagram("a", "b")) == []
    assert sorted(flags(bench.end(Cut(), link))) == [("a", RST), ("b", RST)]


def test_a_link_at_its_connection_limit_breaks_the_newest_and_admits_one_for_each_that_ends(
    bench: Bench,
) -> None:
    bench.connect(1, 2, 3)
    assert [packet.ports for _, packet in bench.begin(ConnectionLimit(2))] == [(PORT, 3), (3, PORT)]
    bench.request(1, FIN | ACK)
    assert flags(bench.request(4, SYN)) == [("a", RST | ACK)]
    bench.reply(1, FIN | ACK)
    bench.reply(2, RST)
    bench.connect(4, 5)
    assert ends(bench.send("a", datagram("a", "b"))) == "b"


def test_a_connection_that_ignored_its_reset_gets_another(bench: Bench) -> None:
    bench.connect(1)
    assert bench.fabric.reset([bench.link_states[Link("b", "a")], bench.link_state]) == 1
    assert flags(bench.sent()) == [("a", RST), ("b", RST)]
    assert flags(bench.request(1, data=b"x") + bench.reply(1)) == [("a", RST), ("b", RST)]
    assert bench.request(1, RST) == []
    bench.connect(1)


def test_the_source_learns_of_a_half_open_connection_only_afterwards(bench: Bench) -> None:
    bench.connect(1)
    assert flags(bench.begin(HalfOpen())) == [("b", RST)]
    assert bench.begin(HalfOpen(), "ba") + bench.request(1, data=b"x") == []
    bench.connect(2)
    assert set(flags(bench.end(HalfOpen()))) == {("a", RST)}
    assert "closed one side of 1 connection on 1 link" in bench.evidence(HalfOpen()).description


@pytest.mark.parametrize("ending", [FIN | ACK, RST])
def test_slow_close_delays_only_the_end(bench: Bench, ending: int) -> None:
    bench.connect(1)
    bench.begin(SlowClose(Nanos(SECOND)))
    data = b"bye" * (ending != RST)
    assert [packet.payload_bytes for _, packet in bench.request(1, ending, data)] == [3] * bool(
        data
    )
    assert [(due, packet.flags) for due, packet in bench.wait()] == [(1.0, ending)]
    bench.request(1, ending)
    assert bench.link_state.counts.closes_delayed == 1


@pytest.mark.parametrize(
    "other", [Slow(Nanos(1)), Lossy(), ConnectionLimit(9), Throttled(10**9)], ids=str
)
@pytest.mark.parametrize("delay", [Slow(Nanos(SECOND)), Throttled(100)], ids=str)
def test_another_condition_that_comes_and_goes_shortens_no_delay(
    delay: Condition, other: Condition
) -> None:
    alone, overlapped = Bench(), Bench()
    for bench in (alone, overlapped):
        bench.begin(delay)
        bench.send("a", datagram("a", "b"))
        if bench is overlapped:
            assert not bench.begin(other) + bench.end(other)
        bench.send("a", datagram("a", "b"))
    assert overlapped.wait() == alone.wait()


def test_a_cut_of_the_way_back_does_not_open_a_refusing_link() -> None:
    bench = Bench()
    bench.connect(1)
    assert not bench.begin(Cut(), "ba") + bench.begin(Refusing()) + bench.request(1, data=b"x")


def test_a_connection_that_became_half_open_during_a_cut_stays_so() -> None:
    bench = Bench()
    bench.connect(1)
    assert not bench.begin(Cut()) + bench.begin(HalfOpen())
    assert flags(bench.end(Cut())) == [("b", RST)]
    assert not bench.request(1, data=b"x")
