"""Any Maelstrom node: a program that speaks Maelstrom's protocol on stdin and stdout.

Type `hearsay run --system maelstrom --set bin=./my_node` and add a --workload: echo, unique-ids,
broadcast, g-set, g-counter, pn-counter, lin-kv, kafka, txn-list-append or txn-rw-register.
"""

import json
import shlex
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from typing import Annotated, Any, Literal

from msgspec import Meta

from hearsay import (
    Add,
    Append,
    Call,
    Campaign,
    Clients,
    Commit,
    CompareAndSet,
    Defaults,
    GenerateId,
    Increment,
    ListCommitted,
    MaelstromClient,
    MaelstromError,
    MaelstromNetwork,
    Node,
    Ok,
    Outcome,
    Poll,
    Read,
    Send,
    System,
    Txn,
    Write,
    option,
)

SET_WORKLOADS = ("broadcast", "set", "set-full")
ONE_OBJECT = {"keys-active": 1, "ops-per-key": 1_000_000}
"""The options that keep a workload to the one set or counter that nodes have."""
FIXED_OPTIONS = (*ONE_OBJECT, "calls-per-set")
PARTS_PER_KEY = 100

Integer = Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]
REGISTER_STEPS = list[tuple[str, int, Integer | None]]
LIST_STEPS = list[tuple[str, int, Integer | list[Integer] | None]]


class Client(MaelstromClient):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.workload = node.workload

    def call(self, call: Call) -> Outcome:  # noqa: C901  It is a flat match.
        match call:
            # The echo workload records a call as: write the payload, and read it back.
            case Txn(micro=(Write(value=value), Read())) if self.workload == "echo":
                return Ok(self.echo(value))
            case GenerateId():
                return Ok(self.generate_id())
            case Increment(by=by):
                self.ask("add", delta=by)
            case Add(element=element) if self.workload == "broadcast":
                self.ask("broadcast", message=element)
            case Add(element=element):
                self.ask("add", element=element)
            case Read() if self.workload in SET_WORKLOADS:
                field = "messages" if self.workload == "broadcast" else "value"
                elements = self.ask("read").field(field, list[Integer] | None)
                return Ok(tuple(sorted(elements or ())))
            case Read() if self.workload == "counter":
                return Ok(self.ask("read").field("value", Integer))
            case Read(key=key):
                return Ok(self.read(key))
            case Write(key=key, value=value):
                self.ask("write", key=key_number(key), value=value)
            case CompareAndSet(key=key, expected=old, replacement=new):
                self.ask("cas", **{"key": key_number(key), "from": old, "to": new})
                return Ok(old)
            case Txn(micro=(Send(key=key, element=element),)):
                return Ok(self.ask("send", key=log_name(key), msg=element).field("offset", Integer))
            case Txn(micro=(Poll(), *_) as polls):
                return Ok(*self.poll(polls))
            case Txn(micro=(Commit(), *_) as steps):
                offsets = {
                    log_name(step.key): step.offset for step in steps if isinstance(step, Commit)
                }
                self.ask("commit_offsets", offsets=offsets)
            case Txn(micro=(ListCommitted(), *_) as steps):
                return Ok(*self.list_committed([log_name(step.key) for step in steps]))
            case Txn(micro=steps):
                return Ok(*self.transact([encode_step(step) for step in steps]))
            case _:
                raise NotImplementedError(call)
        return Ok()

    def echo(self, payload: object) -> Any:
        answer = self.ask("echo", echo=payload)
        echoed = answer.field("echo", type(payload))
        # Hearsay would take an answer such as "5" for a forgotten `int()` in this client.
        if isinstance(echoed, str) and echoed.isdecimal():
            answer.reject(f"the payload was {json.dumps(payload)}")
        return echoed

    def generate_id(self) -> Any:
        """Return a new identifier.  Any JSON is one; the unusual ones are recorded as text."""
        identifier = self.ask("generate")["id"]
        is_number = type(identifier) is int and abs(identifier) < 2**63
        is_text = isinstance(identifier, str) and identifier and identifier.isprintable()
        if is_number or is_text:
            return identifier
        return "json", json.dumps(identifier, sort_keys=True)

    def transact(self, steps: list[tuple[str, int, Any]]) -> tuple[Any, ...]:
        """Return what the reads among ``steps`` saw; the answer must repeat all else."""
        answer = self.ask("txn", txn=steps)
        is_append = self.workload in ("append", "insert")
        results = answer.field("txn", LIST_STEPS if is_append else REGISTER_STEPS)
        repeated = [(kind, key, None if kind == "r" else value) for kind, key, value in results]
        if repeated != steps:
            answer.reject(f"the steps were {json.dumps(steps)}")
        reads = tuple(value for kind, _, value in results if kind == "r")
        if is_append and any(isinstance(value, int) for value in reads):
            answer.reject("a read must return a list or null")
        return reads

    def read(self, key: str) -> Any:
        try:
            return self.ask("read", key=key_number(key)).field("value", Integer | None)
        except MaelstromError as error:
            if error.code == 20:  # There is no such key.
                return None
            raise

    def poll(self, polls: Sequence[Any]) -> tuple[Any, ...]:
        """Return the messages of each log as one flat tuple; a log may be left out or null."""
        starts = {log_name(poll.key): poll.start or 0 for poll in polls}
        answer = self.ask("poll", offsets=starts)
        logs = answer.field("msgs", dict[str, list[tuple[Integer, Integer]] | None] | None) or {}
        return tuple(tuple(chain.from_iterable(logs.get(key) or ())) for key in starts)

    def list_committed(self, keys: list[str]) -> tuple[int | None, ...]:
        answer = self.ask("list_committed_offsets", keys=keys)
        offsets = answer.field("offsets", dict[str, Integer | None] | None) or {}
        return tuple(map(offsets.get, keys))


def key_number(key: str) -> int:
    """Return the integer that stands for a key: 7 for "k7", and 702 for its part "k7.2"."""
    group, _, part = key.removeprefix("k").partition(".")
    if not part:
        return int(group)
    # The insert workload has the parts "a" and "b", which become 10 and 11.
    part_number = int(part) if part.isdigit() else int(part, 36)
    return int(group) * PARTS_PER_KEY + part_number


def log_name(key: str) -> str:
    """Return Maelstrom's name of a log, "7" for "k7": many nodes shard by that number."""
    return str(key_number(key))


def encode_step(step: Any) -> tuple[str, int, Any]:
    if isinstance(step, Append):
        return "append", key_number(step.key), step.element
    if isinstance(step, Write):
        return "w", key_number(step.key), step.value
    return "r", key_number(step.key), None


class Maelstrom(System):
    workloads = (
        "register",
        "cas-register",
        "read-modify-write",
        "causal",
        "echo",
        "unique-ids",
        *SET_WORKLOADS,
        "counter",
        "kafka",
        "append",
        "wr",
        "mini",
        "multi-register",
        "insert",
        "long-fork",
    )
    defaults = Defaults(
        workload="lin-kv",
        faults=(),
        timeout_ms=5_000,
        options={
            "echo": {"payloads": "texts", "unanswered": "forbidden"},
            "broadcast": {"calls-per-set": 1_000_000, "reads-percent": 50, "quiet-ms": 10_000},
            **dict.fromkeys(("set", "set-full", "counter"), ONE_OBJECT),
            # A client crashes after 25 calls, and a new one resumes from the committed offsets.
            "kafka": {"offsets": "committed", "reconnect-ops": 25, "quiet-ms": 10_000},
            "append": {"demands": "sanity"},
            "wr": {"demands": "sanity"},
        },
    )
    # Nodes store nothing.
    campaign = Campaign(nodes=(5,), tolerates=lambda kind: kind.startswith(("partition", "slow")))
    # Maelstrom's definite errors: all but timeout (0) and crash (13).
    clients = Clients(refusals=(1, 10, 11, 12, 14, 20, 21, 22, 30))

    bin: str = ""
    latency: int = option(0, "mean milliseconds that a message between servers takes")
    latency_dist: Literal["constant", "uniform", "exponential"] = "constant"
    topology: Literal["grid", "line", "tree", "tree2", "tree3", "tree4", "total"] = "grid"

    @property
    def messages(self) -> MaelstromNetwork:  # type: ignore[override]
        return MaelstromNetwork(
            latency_ms=self.latency, distribution=self.latency_dist, topology=self.topology
        )

    def for_run(self, options: Any) -> System:
        """Refuse options that would make the workload use a second set or counter."""
        for name, default in self.defaults.options.get(options.workload, {}).items():
            given = options.workload_options.get(name, default)
            if name in FIXED_OPTIONS and given != default:
                raise ValueError(f"nodes have only one set or counter; leave out --option {name}")
        return self

    def command(self, node: Node) -> list[str]:
        del node
        if not self.bin:
            raise ValueError("no node program was given; name it with --set bin=./my_node")
        argv = shlex.split(self.bin)
        return [str(Path(arg).resolve()) if Path(arg).exists() else arg for arg in argv]

    def connect(self, node: Node) -> Client:
        return Client(node)


system = Maelstrom()
