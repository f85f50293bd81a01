"""Describe your own system under test: how to start a node, and how to connect a client to it.

``System`` has an example; ``hearsay docs tutorial`` shows a complete one.
"""

from __future__ import annotations

import abc
from collections.abc import AsyncIterator, Awaitable, Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, Literal, Protocol, TypeAlias

from hearsay.histories.call import Call, Outcome
from hearsay.histories.cluster.event import Wait
from hearsay.histories.cluster.poll import Digest, LogEntry, Status
from hearsay.nemesis.proxy.messages import Multiplexed
from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.failpoints import Failpoint
from hearsay.systems.interface.maelstrom import MaelstromNetwork
from hearsay.systems.interface.node import Node
from hearsay.workloads.base import Workload

if TYPE_CHECKING:
    from hearsay.runs.options import RunOptions

Refusal: TypeAlias = type[Exception] | str | int
"""An exception class or an error code that means that a call certainly took no effect."""

Damage: TypeAlias = Literal["tear", "flip-bit", "wipe"]
"""What ``System.damage`` does to the files of a node."""

Command: TypeAlias = Sequence[str] | Sequence[Sequence[str]]
Reason: TypeAlias = str | Awaitable[str | None] | None
Statuses: TypeAlias = Iterator[Status | None] | AsyncIterator[Status | None]
Log: TypeAlias = Iterable[LogEntry | tuple[int, int, Digest]] | None
Effect: TypeAlias = Evidence | Awaitable[Evidence | None] | None


class Client(Protocol):
    """A client of your system: it makes the calls of one process, one at a time.

    Write a class with these two methods; it need not inherit from this one.  For example::

        class StoreClient:
            async def call(self, call: Call) -> Outcome:
                match call:
                    case Read(key=key):
                        return Ok((await self.get(key),))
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

        Return ``Ok`` with the values that were read, or ``Failed`` only if the call certainly took
        no effect and never will.  If that is unknown (the connection broke, say), raise any
        exception: the outcome is then ``Indeterminate``.  ``System.refusals`` lists exceptions that
        mean ``Failed``, so that you need not catch them.
        """

    def close(self) -> object: ...


class System(abc.ABC):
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

    You must write ``connect``, and either ``command`` or (for nodes that are already running)
    ``address``.  Each method may be an ``async def`` or a plain ``def``; a plain one runs in a
    thread, and may block.

    An attribute that your class declares with a type and a value is an option of your system::

        class Store(System):
            sync: bool = True

    ``hearsay run --system store.py --set sync=no`` changes it before any method is called.

    Attributes:
        network: How nodes reach each other, unless a run names ``--network``.  With "proxies" they
            share 127.0.0.1, and must use the addresses that Hearsay gives them.  With "hosts" each
            has its own address and host name, may tell them to anybody, and may use UDP.
        ports: The names of the ports that each node needs, such as ("client", "peer"); clients use
            the first.  ``node.port("peer")`` returns a port's number.  For hosts, a mapping can
            fix the numbers: ``{"client": 27017}``.
        user: The user that runs the nodes if Hearsay runs as root; some databases refuse root.
        log_alarms: Regular expressions.  A run fails if a line of a node's log matches one of them.
        log_events: Regular expressions for the lines of a node's log at which ``--at-events``
            strikes; by default those about elections, snapshots, recovery and the like.
        restarts_after: Regular expressions.  If a node exits with a match in the last ten lines of
            its log, it has done so by design: Hearsay starts it again, as a service manager would.
        refusals: Client errors that mean that a call certainly took no effect and never will, such
            as a rolled-back transaction. Each is an exception class or an error code: "40001"
            (PostgreSQL), 1213 (MySQL), "NOREPLICAS" (Redis).
        files: Globs for the files that hold a node's durable data, relative to its directory:
            ``("data/wal/*.log",)``.  Power losses and damage hit only these.  By default they are
            all files in the directory, except ``server.log``.
        target_files: Globs for those of ``files`` at which crashes, torn writes and damage aim,
            such as a write-ahead log; by default all.  Power losses still hit all ``files``.
        syncs_directories: True if your system syncs a directory before it relies on a file's
            creation, renaming or deletion there.  A power loss then undoes those that it has not
            synced; by default they all survive.
        tolerates_damage: True if your system stays correct when files of a minority of its nodes
            are corrupted or lost.  Only then do ``--faults all`` and campaigns draw such damage.
        grace_ms: Hearsay waits this much longer than ``--timeout`` for a call.  Set it if your
            client gives up by itself at that limit, so that its own error gets into the history.
        messages: How proxies can tell single messages apart.  With "lines", each message between
            nodes is one line of text, and ``--faults lossy`` can lose, repeat and delay it.  With
            "grpc" (without TLS), ``lossy`` and all faults of single RPCs work.  If a gRPC stream
            carries many calls, give its parser, a ``Multiplexed``, instead.  With a
            ``MaelstromNetwork``, nodes use stdin and stdout, and a router replaces the proxies.
        smart_clients: True if a client reaches all nodes (``node.peers``) and chooses among them,
            as one that follows redirects does.  Each process then keeps one client, which is called
            even while its node is down.  After each call, set the client's attribute ``asked`` to
            the name of the node that got the call.
        never_blocks: True if no method of the system or of its clients ever blocks.  They then run
            in Hearsay's own event loop, which saves two changes of thread for each call.  One that
            blocks all the same stops the proxies, too.
        failpoints: The faults that your nodes inject into themselves, through ``impose`` and
            ``lift``: any of "clock" (its rate), "disk" (full, slow, read-only, a failing sync),
            "power" and "crash".  They replace Hearsay's own means, which work from outside.
            ``hearsay.failpoints`` has the faults of each group.
        interleaves_transactions: False if transactions are executed one at a time.  Otherwise
            clients send them in bursts, to make them conflict.
        outlives_removal: True if a node's process goes on after ``remove_node``, so that its exit
            is a crash then, too.
        flags: Which of "--bug", "--reads" and "--option retries" your system obeys, by
            reading the options in ``for_run``.  A run refuses the others.
        inspector: The name of your ``Inspector``, which checks and explains a run by the files of
            its nodes: "FILE.py:NAME" (relative to the file of this class) or "MODULE:NAME".
            With one, the nodes' files are kept even if a run is valid.
        workloads: The workloads that your client understands: names of stock ones, and your own
            ``Workload`` values, as in ``("register", Names())``.  ``--workload`` refuses other
            names.  If it is empty, every stock workload is allowed.
        roles: The number of nodes of each role: ``{"router": 1, "shard": 3}`` makes n0 a router and
            n1 to n3 shards, and fixes ``--nodes``.  Your methods find it in ``node.role`` and
            ``node.roles``, and faults can target a role.  To let ``--set`` change a number, make
            ``roles`` a property that reads an option.
        client_roles: The roles of the nodes to which clients connect; by default all.
        connect_timeout_s: The seconds after which ``connect`` is given up.
        start_timeout_s: The seconds that a node may take to listen, and half of those that it may
            then take to get ready for the run.
        default_workload: The name of the workload unless a run names ``--workload``; by default
            the first of ``workloads``.
        default_options: Options that a stock workload has on your system unless a run sets them, by
            its name: ``{"kafka": {"offsets": "committed"}}`` if your client knows ``Commit``
            and ``ListCommitted``.
        default_nodes: The number of nodes unless a run names ``--nodes``.
        default_faults: The kinds of faults unless a run names ``--faults``; ``()`` is none.
        default_timeout_ms: How long a client waits for an answer unless a run names ``--timeout``.
        variants: Values of your options under which the promise still holds, by the option's name:
            ``{"compaction": (10, 1000)}``.  Campaigns try them beside the default, the first ones
            first, unless ``--set`` gives that option.
        cluster_sizes: The numbers of nodes beside the default that campaigns and shrinking try.
    """

    network: str = "proxies"
    ports: Sequence[str] | Mapping[str, int] = ("client",)
    user: str | None = None
    log_alarms: Sequence[str] = ()
    log_events: Sequence[str] = ()
    restarts_after: Sequence[str] = ()
    refusals: Sequence[Refusal] = ()
    files: Sequence[str] = ("**/*",)
    target_files: Sequence[str] = ()
    syncs_directories: bool = False
    tolerates_damage: bool = False
    messages: Literal["lines", "grpc"] | Multiplexed | MaelstromNetwork | None = None
    smart_clients: bool = False
    never_blocks: bool = False
    failpoints: Sequence[str] = ()
    grace_ms: int = 0
    interleaves_transactions: bool = True
    outlives_removal: bool = False
    flags: Sequence[str] = ()
    inspector: str = ""
    workloads: Sequence[str | Workload] = ()
    roles: Mapping[str, int] = MappingProxyType({})
    client_roles: Sequence[str] = ()
    connect_timeout_s: float = 15.0
    start_timeout_s: float = 30.0
    default_workload: str | None = None
    default_options: Mapping[str, Mapping[str, int | str]] = MappingProxyType({})
    default_nodes: int | None = None
    default_faults: Sequence[str] | None = None
    default_timeout_ms: int | None = None
    variants: Mapping[str, Sequence[object]] = MappingProxyType({})
    cluster_sizes: Sequence[int] = ()

    @property
    def promises(self) -> str:
        """Return what your system promises; its runs are judged by this promise.

        An attribute, ``promises = "..."``, does the same.  The promise is a condition for single
        objects ("linearizable", "sequential" ...) or a consistency model for transactions
        ("snapshot-isolation", "serializable" ...); "" stands for the strictest.
        ``--consistency-model`` overrules it.
        """
        return ""

    def tolerates(self, kind: str) -> bool:
        """Return whether the promise holds under ``--faults KIND``; campaigns draw only such kinds.

        A system that never syncs returns ``kind != "power"``.  It must be a plain ``def``.
        """
        del kind
        return True

    def describe_version(self) -> str:
        """Return the version of your system, such as "1.4.2"; campaigns show its first line.

        It must be a plain ``def``.  It is called before any node starts, and may run a program.
        """
        return ""

    def for_run(self, options: RunOptions) -> System:
        """Return the system that makes one run; all the methods below are called on that one.

        Override this to keep the state of one run, or to learn its ``options``, such as ``seed``
        and ``operation_timeout_ms``.  It must be a plain ``def``.
        """
        del options
        return self

    def command(self, node: Node) -> Command | Awaitable[Command]:
        """Return the program that runs ``node``, and its arguments.

        This method is called before every start.  At the first, when ``node.starts`` is 0, it may
        also prepare the node's directory (``node.run`` helps).  The program is started in that
        directory, and must stay in the foreground.  Its output goes to ``server.log`` there.
        If a node is several programs, return a list of such lists; it lives as long as the first.

        Hearsay kills it with SIGKILL, pauses it with SIGSTOP, and ends it with the run.  The same
        happens to every process that it has started, in any session, but not to a service or
        container that it only asks another program to start.
        """
        raise NotImplementedError

    def address(self, node: Node) -> str | Awaitable[str]:
        """Return the "host:port" of a node that is already running; implement this or ``command``.

        Clients reach the node through a proxy, so that their links can be broken. Such a node keeps
        its data between runs, so Hearsay puts ``node.prefix`` before every key to keep runs apart.
        """
        raise NotImplementedError

    @abc.abstractmethod
    def connect(self, node: Node) -> Client | Awaitable[Client]:
        """Return a new client of ``node``, connected to ``node.host`` and ``node.port()``.

        Faults of the clients' links hit that address.  If this method raises an error of
        your client library or of the network, nothing was sent, and the call that needed the client
        has failed.  A call that takes longer than ``--timeout``, connecting included, is
        indeterminate; but connecting then goes on for up to ``connect_timeout_s``, and later calls
        use the client.
        """

    def ready(self, node: Node) -> object:
        """Check that ``node`` serves; if not, raise any error of your driver or return ``False``.

        Hearsay asks repeatedly until every node is ready, before the run begins and after all
        faults are healed.  Unless you override it, a node is ready when its first port accepts
        connections or, on a host, datagrams.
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

    def status(self, node: Node) -> Status | Awaitable[Status | None] | Statuses | None:
        """Return what ``node`` itself knows: ``Status(term=3, role="leader", commit_index=17)``.

        Override this if your system has a leader-based log, to have its invariants checked
        (``hearsay docs invariants``).  Hearsay asks each running node several times a second, one
        question at a time.  An error of your driver, or ``None``, is no answer and does no harm.

        To keep a connection between the questions, write a generator that yields one answer after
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

    def unsettled(self, nodes: Sequence[Node]) -> Reason:
        """Return a text that says why the system has not settled yet, or ``None`` if it has.

        Hearsay asks this repeatedly before the run and when all faults are healed, and makes the
        final reads once the system has settled.  By default, it has settled when every node is
        ready.
        """
        del nodes
        return None

    def disconnected(self, nodes: Sequence[Node]) -> Reason:
        """Return a text such as "n0 does not hear n1", or ``None`` if all nodes are in touch.

        After all faults are healed, Hearsay waits for ``None`` before it expects calls to succeed.
        Unless you override this, it asks ``unsettled``.
        """
        raise NotImplementedError

    def waits(self, nodes: Sequence[Node]) -> Sequence[Wait] | Awaitable[Sequence[Wait]]:
        """Say which node waits for which, for the diagnosis of a system that did not settle."""
        del nodes
        return ()

    def summary(self, nodes: Sequence[Node]) -> str | Awaitable[str]:
        """Describe the system right after ``unsettled`` gave ``None``: "n0 leads term 3"."""
        del nodes
        return "every node serves"

    def sources(self, nodes: Sequence[Node]) -> Mapping[str, str] | Awaitable[Mapping[str, str]]:
        """Map the name of each node to that of the node from which it replicates, if it does.

        Override this if replication runs in chains, so that faults can aim at places in them.
        """
        del nodes
        return {}

    def impose(self, node: Node, failpoint: Failpoint) -> Effect:
        """Make the running ``node`` suffer ``failpoint``, of a group that ``failpoints`` names.

        Return once it does, if you like with the ``Evidence``: "its clock is off by 3 s".  If the
        node has ended, raise an ``OSError``, as a broken connection does.  A node may end of a
        crash point, a power loss or a failing write; that is not counted against it.

        If the node is paused, Hearsay does not wait for this method.  If it is down, the method is
        not called: ``command`` finds the conditions that hold at a start in ``node.conditions``.
        """
        raise NotImplementedError

    def lift(self, node: Node, failpoint: Failpoint) -> Effect:
        """Undo one ``impose``; if you like, return the ``Evidence`` of what it did meanwhile."""
        raise NotImplementedError

    def damage(self, node: Node, how: Damage) -> Effect:
        """Damage the files of ``node``, which is down, in place of Hearsay's own means.

        "tear" leaves an unfinished write, "flip-bit" corrupts synced data, and "wipe" deletes all
        data.  The node must then start again, and get what it lacks from the others.
        """
        raise NotImplementedError

    def indispensable(self, node: Node, nodes: Sequence[Node]) -> Reason:
        """Return why a fault must not destroy data of ``node`` now; ``None`` if it may.

        Unless you override this, damage stays on the same minority of nodes throughout a run.
        """
        del node, nodes
        return None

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
        """Undo every ``cut``.  If another partition is still active, Hearsay then cuts it anew."""
        raise NotImplementedError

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

        Override this to get ``--faults transfer-storm``, and transfers in ``--faults membership``.
        Errors mean what they mean in a method with ``@fault``.
        """
        raise NotImplementedError


def overrides(system: System, method: str) -> bool:
    """Return whether the class of ``system`` overrides this method of ``System``."""
    own = getattr(type(system), method)
    return callable(own) and own is not getattr(System, method)  # "log" may be an option's name.


def knows_leader(system: System) -> bool:
    """Return whether ``system`` has a method that can tell which node leads."""
    return overrides(system, "leader") or overrides(system, "status")
