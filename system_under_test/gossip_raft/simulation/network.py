"""The simulated network: it passes messages as Python objects, and may delay or drop them."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from hearsay.base.names import MS, NodeId
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import Condition, Cut, Flapping, RpcFault, RpcFaultKind
from hearsay.nemesis.links.evidence import evidence_of, summary
from hearsay.nemesis.links.sampling import OVERTAKEN_MAX_NS, drawn_latency, fate_of_request
from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands
from hearsay.system_under_test.gossip_raft.core.messages import FROM_CLIENTS, Message, PulledEntries
from hearsay.system_under_test.gossip_raft.core.types import RequestId
from hearsay.system_under_test.gossip_raft.simulation.priorities import Priorities, PriorityOptions
from hearsay.system_under_test.gossip_raft.simulation.route import (
    FAIR,
    METHODS,
    Deliver,
    Impairment,
    MessageOdds,
    Route,
    wire_bytes,
)
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler


class Bounce(Protocol):
    """A callback for a request that was not delivered.

    ``certainly`` says whether the sender can be sure that the request was not executed.
    """

    def __call__(self, request: Message, *, certainly: bool) -> None: ...


HELD_UP: Final = 0.7
HELD_UP_MAX_NS: Final = 8_000 * MS
BURST_MAX_NS: Final = 300 * MS
"""The longest time for which a rare network event (``WorldOptions.rare``) blocks a link.

With probability ``HELD_UP``, a rare event delays one message by up to ``HELD_UP_MAX_NS``. Otherwise
it makes the message's link drop everything for up to ``BURST_MAX_NS``.
"""
QUEUE_MAX_NS: Final = 2_000 * MS
"""A message that would wait longer than this to pass a throttled link is lost."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkOptions:
    """The behavior of a simulated network before any fault is injected.

    Attributes:
        latency_min_ns, latency_max_ns: The range from which every link draws its own base latency.
        jitter: The largest random extra delay of a message, as a multiple of the base latency;
            small delays are likelier.
        weather: The probabilities of loss, duplication and delay on all links between nodes.
        priorities: Settings that give links random priorities and delay the low ones, or ``None``.
        entries_bytes_max: A message whose entries exceed this size never arrives, as with every
            transport that limits messages; ``None`` means no limit.
    """

    latency_min_ns: int = 200_000
    latency_max_ns: int = 2 * MS
    jitter: float = 1.0
    weather: MessageOdds = FAIR
    priorities: PriorityOptions | None = None
    entries_bytes_max: int | None = None


@dataclass(frozen=True, slots=True, eq=False)
class _Imposed:
    """An imposed condition; ``before`` has its links' counters at the time it was imposed."""

    links: frozenset[Link]
    condition: Condition
    before: Mapping[Link, Counter[str]]


class _Flap:
    """An active ``Flapping``: the number of its current period, and whether its links are cut."""

    __slots__ = ("cuts", "flapping", "is_over", "links", "period")

    def __init__(self, links: Collection[Link], flapping: Flapping) -> None:
        self.links = frozenset(links)
        self.flapping = flapping
        self.period = 0
        self.cuts = self.is_over = False


class SimulatedNetwork:
    """The network that carries messages between nodes, and between clients and nodes.

    1. A cut is silent: the sender gets no error. It also drops messages in flight that arrive while
       it lasts, and a dropped message is never delivered later.
    2. Messages may overtake each other.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        rng: random.Random,
        options: NetworkOptions,
        *,
        rare: float = 0.0,
        nodes: Iterable[NodeId],
        to_node: Callable[[NodeId], Deliver],
        to_clients: Deliver,
        bounce: Bounce,
    ) -> None:
        """Link ``nodes`` with each other and with the clients.

        ``to_node`` returns the function that delivers to a node, and ``to_clients`` delivers to
        clients. ``bounce`` tells a sender that its request was rejected (not silently lost).
        ``rare`` is the probability that a message gets a long delay or starts a burst of losses
        (``_send_strangely``).
        """
        self._usual = 1.0 - rare
        self._scheduler = scheduler
        self._random = rng.random
        self._options = options
        names = tuple(nodes)
        limit = options.entries_bytes_max
        ends: dict[str, Deliver] = {
            node: to_node(node) if limit is None else _limited(to_node(node), limit)
            for node in names
        }
        ends[CLIENTS] = to_clients
        self._routes: dict[str, dict[str, Route]] = {
            source: {
                target: self._route(source, target, deliver)
                for target, deliver in ends.items()
                if source != target
            }
            for source in ends
        }
        self._from_clients = self._routes[CLIENTS]
        self._bounce = bounce
        self._flaps: list[_Flap] = []
        self._imposed: list[_Imposed] = []
        self._healed = self._counted(self._links)
        self._unanswered: set[tuple[str, str, RequestId]] = set()
        """The requests whose replies are to be dropped, as (source, target, request number)."""
        if options.priorities is not None:
            self._prioritize(names, rng, options.priorities)

    def _route(self, source: str, target: str, deliver: Deliver) -> Route:
        options = self._options
        span = options.latency_max_ns - options.latency_min_ns
        base = options.latency_min_ns + int(self._random() * span)
        weather = FAIR if CLIENTS in {source, target} else options.weather
        return Route(base, int(base * options.jitter), weather, deliver)

    def _prioritize(
        self, nodes: Sequence[NodeId], rng: random.Random, options: PriorityOptions
    ) -> None:
        sent = [[self._routes[a][b] for b in nodes if b != a] for a in nodes]
        ranked = sent if options.by_node else [[route] for routes in sent for route in routes]
        Priorities(self._scheduler, rng, options, ranked)

    # --- messages ----------------------------------------------------------------

    def send(self, message: Message) -> None:
        """Send ``message``; as with any ``Network``, it may never arrive."""
        routes = self._routes.get(message.source, self._from_clients)
        route = routes.get(message.target)
        if route is None:
            route = routes[CLIENTS]
        if not route.is_plain:
            self._send_badly(route, message)
            return
        # Squaring the draw (below) keeps most latencies near the base, with a tail of longer ones.
        draw = self._random()
        if draw >= self._usual:
            self._send_strangely(route, message)
            return
        latency = route.base + int(route.spread * draw * draw)
        scheduler = self._scheduler
        scheduler.at(scheduler.now + latency, route.arrive, message)

    def _send_badly(self, route: Route, message: Message) -> None:
        """Send ``message`` over a link that is cut, slow, lossy or otherwise faulty."""
        draw, weather = self._random, route.weather
        if route.cut or draw() < weather.loss:
            route.did["dropped"] += 1
            return
        if route.is_watched and type(message.body) not in METHODS:
            asked = (message.target, message.source, message.request)
            if asked in self._unanswered:
                self._unanswered.discard(asked)
                self._back(message).did["unanswered"] += 1
                return
        copies = 1 if type(message.body) in FROM_CLIENTS else 1 + (draw() < weather.duplication)
        if route.impairment is not None:
            self._send_impaired(route, route.impairment, message, copies)
        else:
            self._transmit(route, message, copies)

    def _transmit(self, route: Route, message: Message, copies: int, later: int = 0) -> None:
        draw, weather = self._random, route.weather
        if copies > 1:
            route.did["repeated"] += 1
        if route.extra:
            route.did["slowed"] += 1
        for _ in range(copies):
            latency = route.base + int(route.spread * draw() ** 2) + route.extra
            latency += int(route.extra_jitter * (2 * draw() - 1))
            if draw() < weather.straggling:
                latency += int(weather.straggle_max_ns * draw())
                route.did["straggled"] += 1
            self._scheduler.at(self._scheduler.now + max(0, latency) + later, route.arrive, message)

    def _send_impaired(
        self, route: Route, impairment: Impairment, message: Message, copies: int
    ) -> None:
        """Delay, refuse, drop, repeat or reorder ``message``, as ``impairment`` says."""
        now = self._scheduler.now
        later = sum(drawn_latency(slow, self._random) for slow in impairment.slow)
        if impairment.slow and not route.extra:  # Otherwise ``_transmit`` counts the message.
            route.did["slowed"] += 1
        if impairment.bytes_per_s:
            sending = wire_bytes(message) * 1_000_000_000 // impairment.bytes_per_s
            free_at = max(now, impairment.free_at) + sending
            if free_at - now > QUEUE_MAX_NS:
                route.did["dropped"] += 1
                return
            impairment.free_at = free_at
            later += free_at - now
            route.did["narrowed"] += 1
        method = METHODS.get(type(message.body))
        if method is None:
            self._transmit(route, message, copies, later)
            return
        if not impairment.admits(message.source):
            route.did["refused"] += 1
            self._scheduler.at(now + 2 * route.base, self._refuse, message)
            return
        if message.source in impairment.deserted:
            route.did["dropped"] += 1
            return
        fate = fate_of_request(impairment.meddled, method, self._random)
        waiting = list(impairment.waiting)
        for kind in fate.kinds:
            route.did[kind.value] += kind is not RpcFaultKind.DROP_REPLY
        if RpcFaultKind.DROP_REPLY in fate.kinds:
            self._unanswered.add((message.source, message.target, message.request))
        if fate.status:
            self._scheduler.at(now + 2 * route.base, self._fail, message)
        elif RpcFaultKind.REORDER in fate.kinds:
            impairment.waiting.append(message)
            self._scheduler.at(now + OVERTAKEN_MAX_NS, self._wait_no_more, (route, message))
        elif not fate.lost:
            if type(message.body) not in FROM_CLIENTS:
                copies = max(copies, fate.copies)
            self._transmit(route, message, copies, later + fate.late_ns)
            for overtaken in waiting:
                impairment.waiting.remove(overtaken)
                # Delay it further, or it might draw a lower latency and not be overtaken.
                self._transmit(route, overtaken, 1, later + route.spread + 1)

    def _wait_no_more(self, waiting: tuple[Route, Message]) -> None:
        route, message = waiting
        if route.impairment is not None and message in route.impairment.waiting:
            route.impairment.waiting.remove(message)
            self._transmit(route, message, 1)

    def _refuse(self, message: Message) -> None:
        self._bounce(message, certainly=True)

    def _fail(self, message: Message) -> None:
        self._bounce(message, certainly=False)

    def _back(self, reply: Message) -> Route:
        """Return the link that carried the request that ``reply`` answers."""
        asker = reply.target if reply.target in self._routes else CLIENTS
        return self._routes[asker][reply.source]

    def _send_strangely(self, route: Route, message: Message) -> None:
        """Simulate a rare event: delay ``message`` by seconds, or start a burst of losses."""
        draw = self._random()
        if draw < HELD_UP:
            latency = route.base + int(draw / HELD_UP * HELD_UP_MAX_NS)
            self._scheduler.at(self._scheduler.now + latency, route.arrive, message)
            return
        lasts = int((draw - HELD_UP) / (1 - HELD_UP) * BURST_MAX_NS)
        route.did["dropped"] += 1
        route.begin_burst()
        self._scheduler.at(self._scheduler.now + lasts, self._end_burst, (route, route.faults))

    def _end_burst(self, burst: tuple[Route, int]) -> None:
        route, faults = burst
        route.end_burst(faults)

    # --- faults --------------------------------------------------------------------

    def impose(
        self, links: Collection[Link], condition: Condition, clients: Collection[str] = ()
    ) -> None:
        """Impose ``condition`` on ``links``.

        ``clients`` names the clients that are connected now. ``HalfOpen`` and ``Crowded`` need
        that, because they treat existing connections differently from new ones.
        """
        self._imposed.append(_Imposed(frozenset(links), condition, self._counted(links)))
        if isinstance(condition, Flapping):
            self._flaps.append(flap := _Flap(links, condition))
            self._flap(flap)
            return
        for link in sorted(links):
            connected = clients if link.source == CLIENTS else (link.source,)
            self._routes[link.source][link.target].impose(condition, connected)
        self._watch(links)

    def broke(self, link: Link, connections: int) -> None:
        """Add ``connections`` to the count of broken connections of ``link``."""
        if connections:
            self._routes[link.source][link.target].did["broken"] += connections

    def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        """Undo one ``impose``; return evidence of what ``condition`` did while it was active."""
        wanted = frozenset(links)
        for imposed in self._imposed:
            if imposed.links == wanted and imposed.condition == condition:
                self._imposed.remove(imposed)
                break
        else:
            return Evidence("nothing to undo: the fault was not active", effect=False)
        if isinstance(condition, Flapping):
            for flap in self._flaps:
                if flap.links == frozenset(links) and flap.flapping == condition:
                    self._stop(flap)
                    break
        else:
            for route in self._of(links):
                self._resume(route, route.lift(condition))
            self._watch(links)
        return evidence_of(condition, _since(imposed.before, self._counted(wanted)))

    def heal(self) -> str:
        """Lift all conditions; return a summary such as "dropped 812 messages".

        The summary covers all links, and the time since the last ``heal``.
        """
        self._imposed.clear()
        for flap in list(self._flaps):
            self._stop(flap)
        for route in self._of(self._links):
            self._resume(route, route.clear())
            route.watch(False)
        self._unanswered.clear()
        before = self._healed
        self._healed = self._counted(self._links)
        return summary(_since(before, self._healed))

    def forget(self, client: str) -> None:
        """Forget ``client``, which is gone, and its connections."""
        for route in self._from_clients.values():
            if route.impairment is not None:
                route.impairment.admitted.pop(client, None)

    def late_ns(self, link: Link) -> int:
        """Return by how many nanoseconds ``SlowClose`` faults on ``link`` delay a disconnect."""
        route = self._routes[link.source][link.target]
        late = 0 if route.impairment is None else route.impairment.slow_close_ns
        route.did["late ends"] += late > 0
        return late

    def _resume(self, route: Route, waiting: Sequence[Message]) -> None:
        for message in waiting:
            self._transmit(route, message, 1)

    def _watch(self, links: Collection[Link]) -> None:
        """Tell the opposite direction of each link whether it may have to drop replies.

        A ``DROP_REPLY`` fault on n0 -> n1 drops the replies to n0's requests, and those travel on
        n1 -> n0. So it is the route n1 -> n0 that gets the flag ``is_watched``.
        """
        for link in links:
            drops = any(
                isinstance(condition, RpcFault) and condition.how is RpcFaultKind.DROP_REPLY
                for condition in self._routes[link.source][link.target].conditions
            )
            self._routes[link.target][link.source].watch(drops)

    def _flap(self, flap: _Flap) -> None:
        """Cut or restore the links of a ``Flapping`` fault as due, and schedule the next switch."""
        if flap.is_over:
            return
        if (cuts := flap.flapping.cuts_in(flap.period)) != flap.cuts:
            flap.cuts = cuts
            for route in self._of(flap.links):
                if cuts:
                    route.impose(Cut(), ())
                else:
                    self._resume(route, route.lift(Cut()))
        flap.period += 1
        self._scheduler.at(self._scheduler.now + flap.flapping.period_ns, self._flap, flap)

    def _stop(self, flap: _Flap) -> None:
        self._flaps.remove(flap)
        flap.is_over = True
        if flap.cuts:
            for route in self._of(flap.links):
                self._resume(route, route.lift(Cut()))

    @property
    def _links(self) -> list[Link]:
        return [Link(source, target) for source in self._routes for target in self._routes[source]]

    def _counted(self, links: Collection[Link]) -> dict[Link, Counter[str]]:
        return {link: self._routes[link.source][link.target].did.copy() for link in links}

    def _of(self, links: Collection[Link]) -> list[Route]:
        return [self._routes[link.source][link.target] for link in sorted(links)]


def _limited(deliver: Deliver, bytes_max: int) -> Deliver:
    def deliver_small(message: Message) -> None:
        body = message.body
        if not isinstance(body, PulledEntries) or bytes_max >= sum(
            bytes_of_commands(entry.commands) for entry in body.entries
        ):
            deliver(message)

    return deliver_small


def _since(
    before: Mapping[Link, Counter[str]], after: Mapping[Link, Counter[str]]
) -> list[Counter[str]]:
    return [counts - before[link] for link, counts in after.items()]
