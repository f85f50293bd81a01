"""RabbitMQ: a cluster of brokers, with confirmed messages in a replicated, durable queue.

    hearsay run --system rabbitmq --faults partition,kill

A quorum queue delivers each confirmed message at least once.  To see a mirrored classic queue
lose them, use RabbitMQ 3 with --set queues=mirrored --set partitions=autoheal --faults partition.
"""

from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Literal

from pika import BasicProperties, BlockingConnection, ConnectionParameters, DeliveryMode
from pika.exceptions import AMQPError, UnroutableError

from hearsay import (
    Call,
    Campaign,
    Clients,
    Defaults,
    Dequeue,
    Enqueue,
    Failed,
    Files,
    Logs,
    Node,
    Ok,
    Outcome,
    Reconfigurable,
    Replicated,
    Status,
    find_program,
)

COOKIE = "hearsay"
QUEUE = "k0"  # The workload's first key.  Each queue has a leader of its own; faults aim at this.
RAFT_SERVER = f"'%2F_{QUEUE}'"  # The name of that queue's process on each node.
SMALL_VM = (
    *("+S", "1", "+SDio", "2"),  # One scheduler, and two threads for I/O.
    *("+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none"),  # No busy waiting.
    *("+Q", "4096"),  # Few ports.
)
PERSISTENT = BasicProperties(delivery_mode=DeliveryMode.Persistent)
ARGUMENTS = {
    # By default, RabbitMQ 4 drops a message that was delivered 20 times.
    "quorum": {"x-queue-type": "quorum", "x-delivery-limit": 1_000_000},
    "mirrored": {},  # A policy makes it so.
}


class Client:
    def __init__(self, node: Node, queues: str) -> None:
        self.arguments, self.declared = ARGUMENTS[queues], {QUEUE}
        self.parameters = ConnectionParameters(
            node.host, node.port("amqp"), heartbeat=2, socket_timeout=1, stack_timeout=2
        )
        self.open()

    def open(self) -> None:
        self.connection = BlockingConnection(self.parameters)
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    def declare(self, queue: str) -> None:
        self.channel.queue_declare(queue, durable=True, arguments=self.arguments)
        self.declared.add(queue)

    def call(self, call: Call) -> Outcome:
        if not isinstance(call, Enqueue | Dequeue):
            raise NotImplementedError(call)
        try:
            if not self.channel.is_open:  # The broker closes it after most errors.
                self.close()
                self.open()
            if call.key not in self.declared:
                self.declare(call.key)
            if isinstance(call, Dequeue):
                return self.dequeue(call.key)
        except AMQPError as error:  # A message that we did not acknowledge returns to its queue.
            return Failed(repr(error))
        # This waits for the confirmation.  Even a rejected message may have been enqueued.
        self.channel.basic_publish("", call.key, str(call.element), PERSISTENT, mandatory=True)
        return Ok()

    def dequeue(self, queue: str) -> Ok:
        delivery, _, body = self.channel.basic_get(queue)
        if delivery is None:
            return Ok()
        with suppress(AMQPError):  # Then the message comes once more, which is allowed.
            self.channel.basic_ack(delivery.delivery_tag)
        return Ok(int(body))

    def close(self) -> None:
        with suppress(AMQPError):
            self.connection.close()


def find_erl() -> Path:
    return Path(find_program("erl", package="rabbitmq-server")).resolve()


def find_home() -> Path:
    # `rabbitmq-server` is a wrapper.  The real script lies beside the wrapper's target, and links
    # into the home.
    wrapper = Path(find_program("rabbitmq-server", package="rabbitmq-server")).resolve()
    real_script = wrapper.with_name("rabbitmq-server").resolve()
    return real_script.parents[1]


def evaluate(node: Node, expression: str, timeout_s: int = 2) -> str:
    """Return the value of an Erlang expression on the node.  `rabbitmqctl` would start a VM.

    A pattern that does not match, as in `ok = f()`, raises RuntimeError.
    """
    answer = node.run(
        find_erl().with_name("erl_call"),
        *("-address", f"{node.host}:{node.port('erlang')}", "-c", COOKIE),
        *("-R", "-timeout", timeout_s, "-e"),
        stdin=f"{expression}.\n",
    ).strip()
    if not answer.startswith("{ok, "):
        raise RuntimeError(f"{node.name} answered {answer}")
    return answer.removeprefix("{ok, ").removesuffix("}")


class RabbitMQ(Replicated, Reconfigurable):
    network = "hosts"  # Erlang finds a node by its host name, through that host's own epmd.
    # A node has started when its first port is open.  The broker follows its VM by many seconds.
    ports = {"erlang": 25672, "amqp": 5672}
    start_timeout_s = 90
    workloads = ("total-queue",)
    defaults = Defaults(options={"total-queue": {"duplicates": "allowed"}})
    clients = Clients(refusals=(UnroutableError,))
    files = Files(targets=("data/**/*.wal",))
    logs = Logs(
        events=("candidate -> leader", "granting vote", "snapshot", "Promoting", "Synchronising")
    )
    campaign = Campaign(variants={"wal_bytes": (20_000,)})
    queues: Literal["quorum", "mirrored"] = "quorum"
    partitions: Literal["pause_minority", "autoheal", "ignore"] = "pause_minority"
    wal_bytes: int = 16_000_000

    def describe_version(self) -> str:
        (broker,) = find_home().glob("plugins/rabbit-*")
        return broker.name.removeprefix("rabbit-")

    def command(self, node: Node) -> list[str]:
        # `rabbitmq-server` changes the user and writes to /var, so we start the VM ourselves.
        home = find_home()
        if self.queues == "mirrored" and not self.describe_version().startswith("3."):
            raise FileNotFoundError("mirrored queues need RabbitMQ 3; version 4 has none")
        (node.directory / "rabbitmq.config").write_text(self.config(node))
        environment = {
            "ERL_LIBS": home / "plugins",
            "RABBITMQ_HOME": home,
            "RABBITMQ_NODENAME": f"rabbit@{node.name}",
            "RABBITMQ_CONFIG_FILE": node.directory / "rabbitmq.config",
            "RABBITMQ_MNESIA_BASE": node.directory / "data",
            "RABBITMQ_LOG_BASE": node.directory,
            "RABBITMQ_LOGS": "-",
            # These files do not exist, and keep the node from reading those in /etc.
            "RABBITMQ_CONF_ENV_FILE": node.directory / "rabbitmq-env.conf",
            "RABBITMQ_ADVANCED_CONFIG_FILE": node.directory / "advanced.config",
            "RABBITMQ_ENABLED_PLUGINS_FILE": node.directory / "enabled_plugins",
        }
        port = str(node.port("erlang"))
        return [
            str(find_erl()),
            *(arg for name, value in environment.items() for arg in ("-env", name, str(value))),
            *SMALL_VM,
            *("-noinput", "-sname", f"rabbit@{node.name}", "-setcookie", COOKIE),
            *("-kernel", "inet_dist_listen_min", port, "inet_dist_listen_max", port),
            *("-kernel", "prevent_overlapping_partitions", "false"),
            # By default, a partition is noticed after a minute: later than most faults end.
            *("-kernel", "net_ticktime", "2", "net_setuptime", "2"),
            *("-syslog", "logger", "[]", "-syslog", "syslog_error_logger", "false"),
            *("-boot", "start_sasl", "-s", "rabbit", "boot"),
        ]

    def config(self, node: Node) -> str:
        """Return the settings as Erlang terms; translating a rabbitmq.conf slows each start."""
        members = ", ".join(f"rabbit@{name}" for name in node.members)
        # `ra` is RabbitMQ's Raft library, and `aten` is its failure detector.
        return f"""[
          {{rabbit, [
            {{loopback_users, []}},
            {{cluster_nodes, {{[{members}], disc}}}},
            {{cluster_formation, [{{discovery_retry_interval, 100}}]}},
            {{cluster_partition_handling, {self.partitions}}},
            {{quorum_cluster_size, {len(node.members)}}}
          ]}},
          {{ra, [{{wal_max_size_bytes, {self.wal_bytes}}}]}},
          {{aten, [{{poll_interval, 500}}]}}
        ]."""

    def connect(self, node: Node) -> Client:
        return Client(node, self.queues)

    def ready(self, node: Node) -> None:
        self.connect(node).close()

    def setup(self, nodes: Sequence[Node]) -> None:
        if self.queues == "mirrored":
            policy = '[{<<"ha-mode">>, <<"all">>}, {<<"ha-sync-mode">>, <<"automatic">>}]'
            arguments = f'<<"/">>, <<"mirror">>, <<".*">>, {policy}, 0, <<"queues">>, <<"guest">>'
            evaluate(nodes[0], f"ok = rabbit_policy:set({arguments})", timeout_s=10)
        with closing(self.connect(nodes[0])) as client:
            client.declare(QUEUE)

    def status(self, node: Node) -> Status:
        if self.queues == "mirrored":
            queue = f'rabbit_amqqueue:lookup({{resource, <<"/">>, queue, <<"{QUEUE}">>}})'
            is_leader = evaluate(node, f"{{ok, Q}} = {queue}, node(amqqueue:get_pid(Q)) =:= node()")
            return Status(role="leader" if is_leader == "true" else "mirror")
        state = evaluate(
            node,
            f"""{{Role, Process}} = sys:get_state({RAFT_SERVER}, 1000),
            #{{current_term := Term, commit_index := Commit}} = element(3, Process),
            [Role, Term, Commit]""",
        )
        role, term, commit = state.strip("[]").split(", ")
        return Status(term=int(term), role=role, commit_index=int(commit))

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        for node in nodes:
            if evaluate(node, "length(rabbit_nodes:all_running())") != str(len(nodes)):
                return f"{node.name} is not in touch with all nodes"
        # A message that a dead connection holds would be missed by the last dequeues.
        unacked = 'rabbit_amqqueue:info_all(<<"/">>, [messages_unacknowledged])'
        if evaluate(nodes[0], f"lists:sum([N || [{{_, N}}] <- {unacked}])") != "0":
            return "some messages are neither acknowledged nor back in their queue"
        return None

    def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None:
        del nodes
        server = f"{{{RAFT_SERVER}, node()}}"
        evaluate(node, f"ok = ra:transfer_leadership({server}, {server})", timeout_s=5)

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None:
        """Delete the node's replica of the queue.  It still serves clients, through the others."""
        del nodes
        evaluate(node, "[{_, {ok, _}} | _] = rabbit_quorum_queue:shrink_all(node())", timeout_s=10)

    def add_node(self, node: Node, nodes: Sequence[Node]) -> None:
        del nodes
        grow = 'rabbit_quorum_queue:grow(node(), <<".*">>, <<".*">>, all)'
        errors = f"[Error || {{_, {{error, _, _}} = Error}} <- {grow}]"
        evaluate(node, f"[] = {errors}", timeout_s=10)


system = RabbitMQ()
