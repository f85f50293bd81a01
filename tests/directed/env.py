"""Nodes driven by hand: nothing moves unless a command of the transcript says so.

Commands (nodes are n0, n1 ...; times are in milliseconds; every node has its own clock)::

    rules NODE MUTANT             give NODE the planted bug MUTANT
    disk NODE term=2 vote=n1 log=1,1,2    preset NODE's disk; ``log`` lists its entries' terms
    option FIELD VALUE            set a configuration field of all nodes; use before ``nodes``
    nodes N                       start n0 ... n(N-1)
    join NODE                     start one more, which is a member once it is added
    add AT NODE / remove AT NODE / transfer AT [NODE]    ask node AT for this change
    wait [NODES] MS               move their clocks on, without a tick
    tick [NODES] MS               move their clocks on, and let them act on it
    run MS                        tick all nodes at every heartbeat, and deliver everything
    campaign NODE                 let its election timeout pass
    elect NODE [OTHERS]           hold an election among all nodes (or NODE and OTHERS): they
                                  gossip and wait out an election timeout, NODE campaigns, and all
                                  their messages are delivered
    put NODE CLIENT#SEQ COMMAND [+ COMMAND ...] [to ADDRESS] [within MS]
    read NODE KEYS... [local | lease] [within MS]     ``within``: the client's deadline
    deliver [A->B | B] [TYPE]     deliver what is in flight on that link, or to that node
    drop [A->B | B] [TYPE]        lose it
    repeat A->B [TYPE]            deliver it, but keep a copy in flight
    cut A B / cut A->B            let nothing pass from now on; ``heal`` ends all cuts
    isolate NODE                  cut all its links
    stabilize [NODES]             deliver everything (among NODES) until nothing is in flight
    hold TYPE / release           let ``stabilize`` leave messages of that type in flight
    crash NODE [before persist|send|apply [N]]    at once, or before the (Nth) such effect
    restart NODE
    finish NODE                   ask it to stop; it first finishes what it has begun
    wipe NODE                     lose its disk; the node knows that when it is restarted
    damage NODE INDEX             let that entry on its disk fail its checksum
    fill NODE                     tell it that its disk is full
    fail NODE                     sync nothing that it writes from now on, until it crashes
    slow NODE / sync NODE         hold each write until the next ``sync``; a crash ends this
    limit BYTES                   limit the entries in one message; a larger one cannot be sent
    image NODE                    show its newest snapshot
    log / status / members / suspects / gossip NODE / flight       show that state
    claim WORDS                   assert something about the cluster; see ``claims``
    anew                          discard the cluster, to begin another scenario
    quietly COMMAND               show only the status after it
    times N COMMAND; COMMAND ...  run all of them N times; show only the status at the end
    verbose / terse               show every event and every heartbeat, or not
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.describe import entry as describe_entry
from hearsay.system_under_test.gossip_raft.core.describe import membership as describe_membership
from hearsay.system_under_test.gossip_raft.core.describe import status as describe_status
from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    ClientRequest,
    Consistency,
    Message,
    PulledEntries,
    PutEntries,
    ReadKeys,
    RemoveServer,
    TransferLeadership,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    DurableState,
    Entry,
    HardState,
    Incarnation,
    LogIndex,
    Put,
    RequestId,
    Session,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS, PlantedBug
from tests.directed import describe
from tests.directed.actor import CHATTER, Actor
from tests.directed.claims import broken_claim
from tests.directed.commands import (
    commands,
    split_deadline,
)
from tests.directed.transcript import (
    Stanza,
    TranscriptError,
)

DELIVERIES_MAX: Final = 2_000
"""After this many deliveries, ``stabilize`` assumes that the messages will never stop."""


@dataclass(frozen=True, slots=True)
class Heard:
    """A message between a client and a node, with its time stamp ``moment``."""

    moment: Nanos
    message: Message


class InteractionEnv:
    """A cluster in which no time passes and no message moves unless a command says so.

    A schedule plants a bug in a node with the command ``rules NODE BUG``. Pass
    ``obeys_rules=False`` to ignore that command, and so run the same schedule without the bug.
    Nodes that have no planted bug get their ``Rules`` from the factory passed as ``rules``.

    Attributes:
        requests, answered: The requests of clients and the replies to them, in order, since the
            last ``anew`` command.
        complaints: The assertions (``claim`` commands) that did not hold.
    """

    def __init__(
        self,
        rules: Callable[[], Rules] = Rules,
        *,
        bugs: Mapping[str, PlantedBug] = BUGS,
        obeys_rules: bool = True,
    ) -> None:
        self.rules = rules
        self._bugs = bugs
        self._obeys_rules = obeys_rules
        self._do_anew([])

    def _do_anew(self, args: list[str]) -> None:
        del args
        # Every message leaves as soon as there is a reason for it, unless ``option`` changes that.
        self.config = NodeConfig(
            id=NodeId("n0"), members=(NodeId("n0"),), commit_notice_delay_ns=Nanos(0)
        )
        self.actors: dict[str, Actor] = {}
        self.in_flight: list[Message] = []
        self.cuts: set[tuple[str, str]] = set()
        self.verbose = False
        self._disks: dict[str, DurableState] = {}
        self._mutants: dict[str, PlantedBug] = {}
        self._options: dict[str, int] = {}
        self._lines: list[str] = []
        self._heading = ""
        self._held = ""
        self._requests = 0
        self._moments = 0
        self._message_bytes_max: int | None = None
        self.requests: list[Heard] = []
        self.answered: list[Heard] = []
        self.complaints: list[str] = []

    def handle(self, stanza: Stanza) -> str:
        """Run the command of ``stanza`` and return everything that happened, as text."""
        self._lines, self._heading = [], ""
        command, *args = stanza.argv
        handler = getattr(self, f"_do_{command}", None)
        if handler is None:
            raise TranscriptError(f"unknown command: {stanza.command}")
        handler(args)
        return "\n".join(self._lines)

    def print_line(self, line: str, *, chatter: bool = False) -> None:
        """Add ``line`` to the output, after any pending heading.

        A line marked as ``chatter`` is shown only in verbose mode.
        """
        if chatter and not self.verbose:
            return
        if self._heading:
            self._lines.append(self._heading)
            self._heading = ""
        self._lines.append(line)

    def moment(self) -> Nanos:
        """Return the next value of a counter that serves as the time stamp of events."""
        self._moments += 1
        return Nanos(self._moments)

    def sent(self, message: Message) -> None:
        """Put a node's message in flight, or add it to ``answered`` if it is for a client."""
        if message.target not in self.actors:
            self.answered.append(Heard(self.moment(), message))
        elif self._is_too_large(message):
            self.print_line("  (too large to be sent)")
        else:
            self.in_flight.append(message)

    def _is_too_large(self, message: Message) -> bool:
        if self._message_bytes_max is None or not isinstance(message.body, PulledEntries):
            return False
        size = sum(bytes_of_commands(entry.commands) for entry in message.body.entries)
        return size > self._message_bytes_max

    # --- building --------------------------------------------------------------

    def _do_rules(self, args: list[str]) -> None:
        node, mutant = args
        if mutant not in self._bugs:
            raise TranscriptError(f"no such bug: {mutant}")
        if self._obeys_rules:
            self._mutants[node] = self._bugs[mutant]
        self._lines.append(self._bugs[mutant].summary)

    def _do_option(self, args: list[str]) -> None:
        name, number = args
        if name not in {field.name for field in fields(NodeConfig)}:
            raise TranscriptError(f"no such option: {name}")
        self._options[name] = int(number)

    def _do_limit(self, args: list[str]) -> None:
        self._message_bytes_max = int(args[0])

    def _do_disk(self, args: list[str]) -> None:
        node, *facts = args
        known = dict(fact.split("=", 1) for fact in facts)
        terms = [Term(int(term)) for term in known.get("log", "").split(",") if term]
        log = tuple(
            Entry(
                term,
                LogIndex(index),
                Session(ClientId(f"old{term}"), index),
                (Put(f"k{index}", int(term)),),
            )
            for index, term in enumerate(terms, 1)
        )
        vote = NodeId(known["vote"]) if "vote" in known else None
        commit = LogIndex(int(known.get("commit", "0")))
        hard = HardState(term=Term(int(known.get("term", "0"))), vote=vote, commit=commit)
        self._disks[node] = DurableState(hard, log)

    def _do_nodes(self, args: list[str]) -> None:
        members = tuple(NodeId(f"n{i}") for i in range(int(args[0])))
        self.config = replace(
            self.config,
            members=members,
            **self._options,  # type: ignore[arg-type]
        )
        for node in members:
            actor = Actor(self, node, self._disks.get(node, DurableState()))
            actor.mutant = self._mutants.get(node)
            self.actors[node] = actor
        for node in members:
            self._heading = node
            self.actors[node].start()

    def _do_join(self, args: list[str]) -> None:
        node = NodeId(args[0])
        actor = Actor(self, node, self._disks.get(node, DurableState()))
        actor.mutant = self._mutants.get(node)
        actor.time = max(other.time for other in self.actors.values())
        self.actors[node] = actor
        self._heading = node
        actor.start()

    # --- time ------------------------------------------------------------------

    def _do_wait(self, args: list[str]) -> None:
        for actor in self._named(args[:-1]):
            actor.time = Nanos(actor.time + int(args[-1]) * MS)

    def _do_tick(self, args: list[str]) -> None:
        for actor in self._named(args[:-1]):
            actor.time = Nanos(actor.time + int(args[-1]) * MS)
            self._heading = actor.node
            if actor.alive:
                actor.tick()

    def _do_run(self, args: list[str]) -> None:
        interval = self.config.heartbeat_interval_ns // MS
        for _ in range(int(args[0]) // interval):
            self._do_tick([str(interval)])
            self._do_stabilize([])

    def _do_campaign(self, args: list[str]) -> None:
        timeout = self.config.election_timeout_max_ns // MS
        self._do_tick([*args, str(timeout)])

    def _do_elect(self, args: list[str]) -> None:
        forgets = self.config.election_timeout_min_ns // MS
        node, *others = args
        among = args if others else []
        self._do_tick([*among, str(self.config.heartbeat_interval_ns // MS)])
        self._do_stabilize(among)
        self._do_wait([*among, str(forgets)])
        self._do_campaign([node])
        self._do_stabilize(among)

    # --- clients ---------------------------------------------------------------

    def _do_put(self, args: list[str]) -> None:
        node, name, *rest = args
        rest, expires_in = split_deadline(rest)
        address = None
        if "to" in rest:
            address = rest[-1]
            rest = rest[:-2]
        client, sequence = name.split("#")
        session = Session(ClientId(client), int(sequence))
        self._request(node, PutEntries(session, commands(rest), address, expires_in))

    def _do_read(self, args: list[str]) -> None:
        node, *rest = args
        keys, expires_in = split_deadline(rest)
        consistency = Consistency.LINEARIZABLE
        if keys[-1] in {Consistency.LOCAL.value, Consistency.LEASE.value}:
            consistency = Consistency(keys.pop())
        self._request(node, ReadKeys(tuple(keys), consistency, expires_in))

    def _do_add(self, args: list[str]) -> None:
        self._request(args[0], AddServer(NodeId(args[1]), f"host-of-{args[1]}"), "admin")

    def _do_remove(self, args: list[str]) -> None:
        self._request(args[0], RemoveServer(NodeId(args[1])), "admin")

    def _do_transfer(self, args: list[str]) -> None:
        target = NodeId(args[1]) if len(args) > 1 else None
        self._request(args[0], TransferLeadership(target), "admin")

    def _request(self, node: str, body: ClientRequest, client: str = "reader") -> None:
        self._requests += 1
        if isinstance(body, PutEntries):
            client = body.session.client
        request = RequestId(self._requests)
        self._heading = node
        message = Message(client, node, request, Term(0), (), body)
        self.requests.append(Heard(self.moment(), message))
        self.actors[node].receive(message)

    # --- messages --------------------------------------------------------------

    def _do_deliver(self, args: list[str]) -> None:
        for message in self._take(args):
            self._deliver(message)

    def _do_drop(self, args: list[str]) -> None:
        for message in self._take(args):
            chatter = isinstance(message.body, CHATTER)
            self.print_line(f"lost: {describe.message(message)}", chatter=chatter)

    def _do_repeat(self, args: list[str]) -> None:
        messages = self._take(args)
        for message in messages:
            self._deliver(message)
        self.in_flight.extend(messages)

    def _do_stabilize(self, args: list[str]) -> None:
        """Deliver messages, the oldest first, until none is left.

        The messages run out eventually, because nodes start nothing new while time stands still.
        """
        among = set(args) or set(self.actors)
        for _ in range(DELIVERIES_MAX):
            message = next(
                (
                    m
                    for m in self.in_flight
                    if {m.source, m.target} <= among and type(m.body).__name__ != self._held
                ),
                None,
            )
            if message is None:
                return
            self.in_flight.remove(message)
            self._deliver(message)
        raise TranscriptError(f"stabilize: messages still flow after {DELIVERIES_MAX} deliveries")

    def _do_hold(self, args: list[str]) -> None:
        (self._held,) = args

    def _do_release(self, args: list[str]) -> None:
        del args
        self._held = ""

    def _deliver(self, message: Message) -> None:
        actor = self.actors[message.target]
        chatter = isinstance(message.body, CHATTER)
        text = describe.message(message).removeprefix(f"{message.source}->{message.target} ")
        if (message.source, message.target) in self.cuts or not actor.alive:
            self._heading = ""
            self.print_line(f"{message.target} x- {message.source} {text}", chatter=chatter)
            return
        self._heading = f"{message.target} <- {message.source} {text}"
        if not chatter:
            self.print_heading()
        actor.receive(message)

    def print_heading(self) -> None:
        self._lines.append(self._heading)
        self._heading = ""

    def _take(self, args: Sequence[str]) -> list[Message]:
        where, kind = [*args, "", ""][:2]
        taken = [
            message
            for message in self.in_flight
            if where in {"", message.target, f"{message.source}->{message.target}"}
            if kind in {"", type(message.body).__name__}
        ]
        self.in_flight = [m for m in self.in_flight if m not in taken]
        return taken

    # --- faults ----------------------------------------------------------------

    def _do_cut(self, args: list[str]) -> None:
        if len(args) == 1:
            source, target = args[0].split("->")
            self.cuts.add((source, target))
        else:
            first, second = args
            self.cuts |= {(first, second), (second, first)}

    def _do_isolate(self, args: list[str]) -> None:
        for other in self.actors:
            self.cuts |= {(args[0], other), (other, args[0])}

    def _do_heal(self, args: list[str]) -> None:
        del args
        self.cuts.clear()

    def _do_crash(self, args: list[str]) -> None:
        actor = self.actors[args[0]]
        if "before" in args:
            _, _, effect, *count = args
            actor.trap = (effect, int(count[0]) if count else 1)
        else:
            self._heading = actor.node
            actor.crash()

    def _do_restart(self, args: list[str]) -> None:
        self._heading = args[0]
        self.actors[args[0]].start()

    def _do_finish(self, args: list[str]) -> None:
        self._heading = args[0]
        self.actors[args[0]].finish()

    def _do_wipe(self, args: list[str]) -> None:
        actor = self.actors[args[0]]
        actor.disk = DurableState(HardState(Incarnation(1000), recovering=True))

    def _do_damage(self, args: list[str]) -> None:
        self.actors[args[0]].damaged = LogIndex(int(args[1]))

    def _do_fail(self, args: list[str]) -> None:
        self.actors[args[0]].sync_fails = True

    def _do_fill(self, args: list[str]) -> None:
        host = self.actors[args[0]].host
        assert host is not None, f"{args[0]} is down"
        host.node.set_disk_full(True)

    def _do_slow(self, args: list[str]) -> None:
        self.actors[args[0]].slow = True

    def _do_sync(self, args: list[str]) -> None:
        self._heading = args[0]
        self.actors[args[0]].sync()

    def _do_image(self, args: list[str]) -> None:
        for actor in self._named(args):
            snapshot = None if actor.host is None else actor.host.node.snapshot
            what = "no snapshot" if snapshot is None else describe.snapshot(snapshot)
            self._lines.append(f"{actor.node} {what}")

    def _do_quietly(self, args: list[str]) -> None:
        command, *rest = args
        getattr(self, f"_do_{command}")(rest)
        self._lines.clear()
        self._do_status([])

    def _do_times(self, args: list[str]) -> None:
        number, *rest = args
        steps = [step.split() for step in " ".join(rest).split(";")]
        for _ in range(int(number)):
            for command, *of_it in steps:
                getattr(self, f"_do_{command}")(of_it)
        self._lines.clear()
        self._do_status([])

    # --- inspection ------------------------------------------------------------

    def _waiting_at(self, node: str) -> int:
        answered = {(heard.message.target, heard.message.request) for heard in self.answered}
        requested = [heard.message for heard in self.requests if heard.message.target == node]
        return sum((message.source, message.request) not in answered for message in requested)

    def _do_claim(self, args: list[str]) -> None:
        up = {str(name): one.host.node for name, one in self.actors.items() if one.host}
        broken = broken_claim(args, up, self._waiting_at)
        if broken is not None:
            self.complaints.append(broken)
            self._lines.append(f"broken: {broken}")

    def _do_log(self, args: list[str]) -> None:
        for actor in self._named(args):
            if actor.host is None:
                self._lines.append(f"{actor.node} is down")
                continue
            node = actor.host.node
            commit = node.status.commit.index
            held = [describe_entry(entry) for entry in node.log if entry.index <= commit]
            rest = [describe_entry(entry) for entry in node.log if entry.index > commit]
            self._lines.append(f"{actor.node} {', '.join(held)} | {', '.join(rest)}".rstrip())

    def _do_status(self, args: list[str]) -> None:
        for actor in self._named(args):
            status = "down" if actor.host is None else describe_status(actor.host.node.status)
            self._lines.append(f"{actor.node} {status}")

    def _do_suspects(self, args: list[str]) -> None:
        for actor in self._named(args):
            if actor.host is not None:
                suspected = actor.host.node.status.suspected
                self._lines.append(f"{actor.node} suspects {', '.join(suspected) or '-'}")

    def _do_members(self, args: list[str]) -> None:
        for actor in self._named(args):
            if actor.host is not None:
                members = describe_membership(actor.host.node.membership)
                self._lines.append(f"{actor.node} {members}")

    def _do_gossip(self, args: list[str]) -> None:
        for actor in self._named(args):
            if actor.host is not None:
                self._lines.extend(map(describe.record, actor.host.node.status.records))

    def _do_flight(self, args: list[str]) -> None:
        del args
        self._lines.extend(map(describe.message, self.in_flight))

    def _do_verbose(self, args: list[str]) -> None:
        del args
        self.verbose = True

    def _do_terse(self, args: list[str]) -> None:
        del args
        self.verbose = False

    def _named(self, args: Sequence[str]) -> list[Actor]:
        return [self.actors[word] for word in args] or list(self.actors.values())
