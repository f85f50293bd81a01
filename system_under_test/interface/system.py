"""``System`` and ``Client``: how to start a node of your system, and how to make a call to it.

``System`` has an example; ``hearsay docs tutorial`` shows a complete one.
"""

from __future__ import annotations

from collections.abc import (
    AsyncIterator,
    Awaitable,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final, Literal, Protocol, TypeAlias

from hearsay.histories.calls.call import Call, Outcome
from hearsay.histories.cluster.event import Wait
from hearsay.histories.cluster.poll import Digest, LogEntry, Status
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.settings import Campaign, Clients, Defaults, Files, Logs
from hearsay.system_under_test.programs.command import Command
from hearsay.workloads.base import Workload


@dataclass(frozen=True, slots=True, kw_only=True)
class Settling:
    """An answer of ``System.unsettled`` that says more than a text does.

    Attributes:
        reason: Why the system has not settled yet; ``None`` if it has.
        disconnected: A text such as "n0 does not hear n1"; ``None`` if all nodes are in touch.
            After all faults are healed, Hearsay waits for that before it expects calls to succeed.
        waits: Which node waits for which, for the diagnosis of a system that did not settle.
        summary: The state of a system that has settled: "n0 leads term 3".
    """

    reason: str | None = None
    disconnected: str | None = None
    waits: tuple[Wait, ...] = ()
    summary: str = "every node is ready"


Program: TypeAlias = Sequence[str] | Sequence[Sequence[str]] | Command
Reason: TypeAlias = str | Awaitable[str | None] | None
Statuses: TypeAlias = Iterator[Status | None] | AsyncIterator[Status | None]
Log: TypeAlias = Iterable[LogEntry | tuple[int, int, Digest]] | None


class Client(Protocol):
    """A client of your system: it makes the calls of one process, one at a time.

    Write a class with these two methods; it need not inherit from this one.  For example::

        class StoreClient:
            async def call(self, call: Call) -> Outcome:
                match call:
                    case Read(key=key):
                        return Ok(await self.get(key))
                    case Write(key=key, value=value):
                        await self.put(key, value)
                        return Ok()
                    case _:
                        raise NotImplementedError(call)

            async def close(self) -> None:
                await self.connection.close()

    Both may be a plain ``def``.  Each such client then has a thread of its own, in which it may
    block: use that for drivers without ``await``, such as psycopg, PyMySQL and redis-py.
    """

    def call(self, call: Call) -> Outcome | Awaitable[Outcome]:
        """Send ``call`` to the system and return its outcome.

        Return ``Ok`` with each value that was read, or ``Failed`` only if the call certainly took
        no effect and never will.  If that is unknown (the connection broke, say), raise any
        exception: the outcome is then ``Indeterminate``.  ``Clients.refusals`` lists exceptions
        that mean ``Failed``, so that you need not catch them.
        """

    def close(self) -> object: ...


class System:
    """Your system under test.  Inherit from this class to say how nodes start and clients connect.

    For example, in ``store.py``::

        import asyncio
        from hearsay import Client, Node, System

        class Store(System):
            def command(self, node: Node) -> list[str]:
                return ["./server", "--port", str(node.port()), "--data", str(node.directory)]

            async def connect(self, node: Node) -> Client:
                return StoreClient(*await asyncio.open_connection(node.host, node.port()))

        system = Store()

    ``Client`` shows how to write a ``StoreClient``.  ``hearsay run --system store.py`` then starts
    the nodes, puts a proxy on every link, makes calls through your clients, injects faults, and
    checks the answers, as it does with the built-in cluster.

    You must write ``command``, and also ``connect`` unless the workload is ``Programs``.  Each
    method may be an ``async def`` or a plain ``def``; a plain one runs in a thread, and may block.
    For more, inherit from ``Replicated`` (leaders and logs), ``Reconfigurable`` (changes of
    membership) or ``Controlled`` (nodes that run elsewhere), or from several of them.

    An attribute that your class declares with a type and a value is an option of your system::

        class Store(System):
            sync: bool = True

    ``hearsay run --system store.py --set sync=no`` changes it before any method is called.  Make
    any attribute below a property to let it depend on an option.  Each run gets a shallow copy of
    the system.

    Attributes:
        network: How nodes reach each other, unless a run names ``--network``.  With "proxies" they
            share 127.0.0.1, and must use the addresses that Hearsay gives them.  With "hosts" each
            has its own address and host name, may tell them to anybody, and may use UDP.
        ports: The names of the ports that each node needs, such as ("client", "peer"); clients use
            the first.  ``node.port("peer")`` returns a port's number.  For hosts, a mapping can
            fix the numbers: ``{"client": 27017}``.
        host_names: Further names by which nodes and clients find a node, as in a Compose file:
            ``{"n0": "db-1", "n1": ("db-2", "db.internal")}``.  The first is the name that the node
            gets from ``hostname``.  This gives each node a host.  On hosts, a role that has only
            one node is a name of that node, too.
        loopback_ports: The TCP and UDP ports of 127.0.0.1 that each node listens on, if they are
            fixed: ``{"n0": (8001, 9001), "n1": (8002, 9002)}``.  This gives each node a host, on
            which the ports of the others lead to them through Hearsay, and it fixes ``--nodes``.
            Unless ``network`` is "hosts", ``node.host`` is then 127.0.0.1, and the names in
            ``ports`` stand for the node's first ports, in order.
        user: The user that runs the nodes if Hearsay runs as root; some databases refuse root.
        messages: How proxies can tell single messages apart.  With "lines", each message between
            nodes is one line of text, and ``--faults lossy`` can lose, repeat and delay it.  With
            "grpc" (without TLS), ``lossy`` and all faults of single RPCs work.  With a
            ``MaelstromNetwork``, nodes use stdin and stdout, and a router replaces the proxies.
        inspector: The name of your ``Inspector``, which checks and explains a run by the files of
            its nodes: "FILE.py:NAME" (relative to the file of this class) or "MODULE:NAME".
            With one, the nodes' files are kept even if a run is valid.
        workloads: The workloads that your client understands: names of stock ones, and your own
            ``Workload`` values, as in ``("register", Names())``.  ``--workload`` refuses other
            names.  If it is empty, every stock workload is allowed.
        roles: The number of nodes of each role: ``{"router": 1, "shard": 3}`` makes n0 a router and
            n1 to n3 shards, and fixes ``--nodes``.  Your methods find it in ``node.role`` and
            ``node.roles``, and faults can target a role.  Majorities are counted within each role.
        versions: Names for the versions of your system, oldest first: ``("3.4", "3.5")``.  All
            nodes begin with the first, ``--faults upgrade`` moves them on, and ``command`` must
            start ``node.version``.
        allows_downgrade: True if a node may go back to the previous version, with its data.
        start_timeout_s: The seconds that a node may take to get ready.  Unless you declare
            it, the first start may take longer, and a restart twice as long as that did.
        stop_timeout_s: The seconds that a node may take to end after SIGTERM; then it is killed.
        stall_max_s: The seconds within which the system must serve reads and writes, while a
            majority of the nodes of each role is healthy and connected.  A longer stall is a
            violation.  By default it is ``recovery_timeout_s``.
        tolerates_partial_partitions: True if ``stall_max_s`` also holds in two cases in which Raft
            promises nothing: nodes outside that majority have degraded links or disks; or only one
            node can reach a majority in both directions.
        locks_end_with_holder: True if a lock may become free once the node through which it was
            taken is killed, as with ``flock`` or a lease.  Each client then stays at its node.
        recovery_timeout_s: The seconds after healing within which the system must serve what it
            served before, and its members must catch up.  If reads may lag, a write is lost once
            they have shown nothing new for this long.  If you do not set it, it is the longest of
            60 s, ``start_timeout_s`` and ``stall_max_s``.
        serving_nodes_min: The number of nodes that must serve calls again after healing, if
            that is fewer than before the first fault by design.  For example, a failed primary may
            stay fenced until an operator comes.
        files: Which files hold a node's data, and what they survive.
        logs: Which lines of a node's log matter.
        clients: How your clients behave.
        defaults: The options of a run that names none.
    """

    network: str = "proxies"
    ports: Sequence[str] | Mapping[str, int] = ("client",)
    host_names: Mapping[str, str | Sequence[str]] = MappingProxyType({})
    loopback_ports: Mapping[str, int | Sequence[int]] = MappingProxyType({})
    user: str | None = None
    messages: Literal["lines", "grpc"] | MaelstromNetwork | None = None
    inspector: str = ""
    workloads: Sequence[str | Workload] = ()
    roles: Mapping[str, int] = MappingProxyType({})
    versions: Sequence[str] = ()
    allows_downgrade: bool = False
    start_timeout_s: float = 30.0
    stop_timeout_s: float = 5.0
    stall_max_s: float | None = None
    tolerates_partial_partitions: bool = False
    locks_end_with_holder: bool = False
    recovery_timeout_s: float = 60.0
    serving_nodes_min: int | None = None
    files: Files = Files()
    logs: Logs = Logs()
    clients: Clients = Clients()
    defaults: Defaults = Defaults()

    @property
    def automatic_failover(self) -> bool:
        """Return whether a healthy majority goes on serving, whichever nodes fail.

        If not, ``stall_max_s`` holds only while all nodes are healthy.  An attribute,
        ``automatic_failover = False``, does the same.
        """
        return True

    @property
    def campaign(self) -> Campaign:
        """Return what campaigns may vary.  An attribute, ``campaign = ...``, does the same."""
        return Campaign()

    @property
    def images(self) -> Mapping[str, str | Path]:
        """Return the OCI images that a ``Command`` may name: ``{"etcd": "etcd.tar"}``.

        An attribute, ``images = ...``, does the same.  Each is an archive from ``docker save``, an
        OCI directory, or a reference for skopeo, such as "docker://NAME:TAG".  A relative path
        begins at the system file.
        """
        return {}

    @property
    def promises(self) -> str:
        """Return what your system guarantees; its runs are checked by this.

        An attribute, ``promises = "..."``, does the same.  It is a condition for single
        objects ("linearizable", "sequential" ...) or a consistency model for transactions
        ("snapshot-isolation", "serializable" ...); "" stands for the strictest.  The option
        ``--consistency-model`` overrules it.
        """
        return ""

    def describe_version(self) -> str:
        """Return the version of your system, such as "1.4.2"; campaigns show its first line.

        It must be a plain ``def``.  It is called before any node starts, and may run a program.
        """
        return ""

    def for_run(self, options: Any) -> System:
        """Return the system that makes one run; all the methods below are called on that one.

        It is called on the run's own copy.  Override it to learn the run's ``options``, such as
        ``seed`` and ``operation_timeout_ms``.  It must be a plain ``def``.
        """
        del options
        return self

    def command(self, node: Node) -> Program | Awaitable[Program]:
        """Return the program that runs ``node``, and its arguments.

        This method is called before every start.  At the first, when ``node.starts`` is 0, it may
        also prepare the node's directory (``node.run`` helps).  The program is started in that
        directory, and must stay in the foreground.  Its output goes to ``server.log`` there.
        If a node is several programs, return a list of such lists; it lives as long as the first.
        To give it environment variables, or to run it in an image, return a ``Command``.

        With a second parameter it also gets all nodes, the others at the addresses where this one
        reaches them.

        Hearsay kills it with SIGKILL, pauses it with SIGSTOP, and ends it with the run.  The same
        happens to every process that it has started, in any session, but not to a service or
        container that it only asks another program to start.
        """
        raise NotImplementedError

    def connect(self, node: Node) -> Client | Awaitable[Client]:
        """Return a new client of ``node``, connected to ``node.host`` and ``node.port()``.

        Faults of the clients' links hit that address.  If this method raises an error of
        your client library or of the network, nothing was sent, and the call that needed the client
        has failed.  The first clients connect before the run begins.  Later, a call that reaches
        ``--timeout`` without getting its connection has failed; but connecting then
        goes on for up to ``Clients.connect_timeout_s``, and later calls use the client.

        With a second parameter it also gets all nodes, at the addresses where clients reach them.
        """
        raise NotImplementedError

    def ready(self, node: Node) -> object:
        """Check that ``node`` serves; if not, raise any error of your driver or return ``False``.

        Hearsay asks repeatedly after each start of the node, and after all faults are healed.
        Unless you override it, a node is ready when its first port accepts connections or, on a
        host, datagrams.  If you do, it alone decides: a standby need not listen.
        """
        del node
        return True

    def setup(self, nodes: Sequence[Node]) -> object:
        """Prepare the system once, when all nodes are ready: create tables, form the cluster."""
        del nodes
        return None

    def bootstrap(self, nodes: Sequence[Node]) -> object:
        """Do what an operator must do when all nodes are down, before the first one restarts.

        Override this if your cluster cannot form again by itself: compare the files of the nodes,
        say, and mark the one that ``command`` shall start as the founder.  No node runs meanwhile,
        and what this method writes is durable.  It is not called before the first start of a run.

        If no node gets ready within 6 s after all faults are healed (later, if the first start was
        slow), Hearsay kills them all and bootstraps them, once; the verdict's summary says so.
        """
        del nodes
        return None

    def teardown(self, nodes: Sequence[Node]) -> object:
        """Clean up after the run, while the nodes still run."""
        del nodes
        return None

    def unsettled(self, nodes: Sequence[Node]) -> Reason | Settling | Awaitable[Settling]:
        """Return a text that says why the system has not settled yet, or ``None`` if it has.

        Hearsay asks this repeatedly before the run and when all faults are healed, and makes the
        final reads once the system has settled.  By default, it has settled when every node is
        ready.  To say more than a text can, return a ``Settling``.
        """
        del nodes
        return None


class Replicated(System):
    """A system with a leader, and perhaps a log.  Write those of the methods that it can answer."""

    def status(self, node: Node) -> Status | Awaitable[Status | None] | Statuses | None:
        """Return what ``node`` itself knows: ``Status(term=3, role="leader", commit_index=17)``.

        Override this if your system has a leader-based log, to have its invariants checked
        (``hearsay docs invariants``).  Hearsay asks each running node several times a second, one
        call at a time.  An error of your driver, or ``None``, is no answer.  After the faults,
        each node must answer, unless no node of its ``Node.role`` ever has.

        To keep a connection between the calls, write a generator that yields one answer after
        another.  Hearsay begins a new one after an error, and closes it when the node ends.
        """
        raise NotImplementedError

    def log(self, node: Node) -> Log | Awaitable[Log]:
        """Return the entries in the log of ``node``, whole or from a snapshot on, oldest first.

        Each is a ``LogEntry`` or a tuple (index, term, digest), and the last is the log's last.
        Leave none out; but indexes may leap, as zxids and timestamps do.  Hearsay asks as it
        does for ``status``, but less often.
        """
        raise NotImplementedError

    def leader(self, nodes: Sequence[Node]) -> Node | str | Awaitable[Node | str | None] | None:
        """Return the node that leads, or its name; ``None`` if there is none.

        Override this if your system has leaders, so that faults can aim at them and clients can
        follow them (``--option clients=leader``).  If ``status`` tells roles, you need not.
        It is also asked now and then for the report, perhaps during another call of it.
        """
        del nodes
        return None

    def sources(self, nodes: Sequence[Node]) -> Mapping[str, str] | Awaitable[Mapping[str, str]]:
        """Map the name of each node to that of the node from which it replicates, if it does.

        Override this if replication runs in chains, so that faults can aim at positions in them.
        """
        del nodes
        return {}


class Reconfigurable(System):
    """A system whose members or leader can be changed.  Write those of the methods that it has.

    Attributes:
        outlives_removal: True if a node's process goes on after ``remove_node``, so that its exit
            is a crash then, too.
    """

    outlives_removal: bool = False

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> object:
        """Take ``node`` out of the cluster, whose members are among ``nodes``.

        Override ``remove_node`` and ``add_node`` to get ``--faults membership``.  Errors mean what
        they mean in a method with ``@fault``.  The node's process may exit while it is out.

        This method, ``add_node`` and ``transfer_leadership`` may return an ``Evidence`` that says
        what they did, or why they did nothing.
        """
        raise NotImplementedError

    def add_node(self, node: Node, nodes: Sequence[Node]) -> object:
        """Take ``node`` back into the cluster; do nothing if it is a member.

        It is also called if ``remove_node`` raised, since the node may be out all the same. After
        an error of your driver it is tried again, for 15 s. If the node's process has exited
        meanwhile, Hearsay starts it afterwards.
        """
        raise NotImplementedError

    def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> object:
        """Make ``node`` the leader of ``nodes``.

        Override this to get ``--faults membership:transfer`` and ``membership:storm``.
        Errors mean what they mean in a method with ``@fault``.  If ``leader`` or ``status`` shows
        who leads, the transfer counts only if that has changed 5 s after this method returns;
        a short ``--failover-time`` shortens that, too.  Other faults go on meanwhile.
        """
        raise NotImplementedError

    def indispensable(self, node: Node, nodes: Sequence[Node]) -> Reason:
        """Return why a fault must not destroy data of ``node`` now; ``None`` if it may.

        Unless you override this, damage stays on the same minority of nodes throughout a run.
        """
        del node, nodes
        return None


class Controlled(System):
    """A system that your own methods reach and break, such as one in containers.

    Write ``address`` in place of ``command`` if its nodes are already running, and of the other
    methods those for the faults that you want.
    """

    def address(self, node: Node) -> str | Awaitable[str]:
        """Return the "host:port" of a node that is already running; implement this or ``command``.

        Clients reach the node through a proxy, so that their links can be broken. Such a node keeps
        its data between runs, so Hearsay puts ``node.prefix`` before every key to keep runs apart.
        """
        raise NotImplementedError

    def start(self, node: Node) -> object:
        """Start ``node`` again after ``kill``.

        Override ``start``, ``kill``, ``pause`` and ``resume`` if Hearsay cannot control the nodes
        itself: ``subprocess.run(["docker", "kill", ...])`` is enough.  Without them, a system that
        runs elsewhere supports only link faults.
        """
        raise NotImplementedError

    def kill(self, node: Node) -> object:
        """End ``node`` immediately, as a crash does."""
        raise NotImplementedError

    def pause(self, node: Node) -> object:
        """Suspend ``node``, as SIGSTOP does, until ``resume`` is called."""
        raise NotImplementedError

    def resume(self, node: Node) -> object:
        """Let ``node`` run again after ``pause``."""
        raise NotImplementedError

    def cut(self, a: Node, b: Node) -> object:
        """Drop all that node ``a`` sends to node ``b``, until ``heal`` is called.

        Override ``cut`` and ``heal`` to give partitions to nodes that do not reach each other
        through Hearsay's proxies, such as containers: one rule of ``iptables`` is enough. It is
        called once for each direction of each link. If it raises, the run ends with exit code 2.
        """
        raise NotImplementedError

    def heal(self) -> object:
        """Undo every ``cut``.  If another partition is still active, Hearsay then cuts it again."""
        raise NotImplementedError


BASES: Final = (System, Replicated, Reconfigurable, Controlled)


def overrides(system: System, method: str) -> bool:
    """Return whether the class of ``system`` overrides this method of one of the ``BASES``."""
    base: type = next(base for base in BASES if method in vars(base))
    own = getattr(type(system), method, None)
    is_method = callable(own)  # A user's option may be called "log", too.
    return isinstance(system, base) and is_method and own is not vars(base)[method]


def declares(system: System, attribute: str) -> bool:
    """Return whether ``system`` gives an attribute of ``System`` a value, even the default one."""
    owners = (system, *(base for base in type(system).__mro__ if base is not System))
    return any(attribute in vars(owner) for owner in owners)


def knows_leader(system: System) -> bool:
    """Return whether ``system`` has a method that can tell which node leads."""
    return overrides(system, "leader") or overrides(system, "status")
