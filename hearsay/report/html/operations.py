"""Pack all operations of a history into the columns that the report's script draws and searches."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from hearsay.histories.calls.call import Call, Txn, function_of
from hearsay.histories.columns.columns import outcome_code
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.notation import describe_call
from hearsay.report.data import keys_in
from hearsay.report.html.lanes import clients_of
from hearsay.report.html.op_texts import OpTexts
from hearsay.report.html.script_json import UNKNOWN, Json, StringTable, packed
from hearsay.report.wording import shorten


class OperationTable(NamedTuple):
    """The operations of a page.

    Attributes:
        columns: A packed column for each property, and the lists into which some of them point.
        whole_texts: The whole form of each shortened text.  The script reads these only when it
            needs them, so that they do not delay the opening of the page.
        cut_texts: The number of shortened texts for whose whole form there was no room.
    """

    columns: dict[str, Json]
    whole_texts: Json
    cut_texts: int


def operations_payload(
    ops: Sequence[Op],
    *,
    evidence: frozenset[int],
    routes: Mapping[int, str],
    elements: Mapping[int, Sequence[str]],
) -> OperationTable:
    """Return one packed column for each property of the operations.

    ``elements`` has, by op index, the elements around which a long answer is shown. Some columns
    hold indices into lists that the result also contains:

    - ``call``, ``answer`` and ``trail`` (the nodes that were asked) index ``texts``.
    - ``lane`` (the timeline row) indexes ``clients``, and ``f`` (the function) indexes ``fs``.
    - ``node`` indexes ``nodes``, in which "" stands for an unknown node.
    - ``keyset`` indexes ``keysets``, and each of those is a list of indices into ``keys``.  It
      also indexes ``stores``, which has "bank" for "txn bank { read x }", and "" for other calls.
    """
    op_clients = clients_of(ops)
    lanes = {client: lane for lane, client in enumerate(sorted(set(op_clients)))}
    texts = OpTexts()
    keys, fs, nodes = StringTable(), StringTable(), StringTable()
    keysets: dict[tuple[str, tuple[str, ...]], int] = {}

    def keyset(call: Call) -> int:
        store = call.key if isinstance(call, Txn) else ""
        return keysets.setdefault((store, keys_in(call)), len(keysets))

    def answer(op: Op) -> int:
        return texts.add_answer(op, elements.get(op.index, ()), is_evidence=op.index in evidence)

    # The generators fill the tables as they are packed, so the tables are read only afterwards.
    columns: dict[str, Iterable[int]] = {
        "index": (op.index for op in ops),
        "process": (int(op.process) for op in ops),
        "lane": (lanes[client] for client in op_clients),
        "node": (nodes.intern(op.node) for op in ops),
        "invoked": (op.invoked for op in ops),
        "took": (UNKNOWN if op.completed == FOREVER else op.completed - op.invoked for op in ops),
        "outcome": (outcome_code(op.outcome) for op in ops),
        "f": (fs.intern(function_of(op.call)) for op in ops),
        "keyset": (keyset(op.call) for op in ops),
        "call": (texts.add(describe_call(op.call), is_evidence=op.index in evidence) for op in ops),
        "answer": map(answer, ops),
        "trail": (texts.add(routes[op.index]) if op.index in routes else UNKNOWN for op in ops),
    }
    table: dict[str, Json] = {
        "count": len(ops),
        **{name: packed(values) for name, values in columns.items()},
        "clients": list(lanes),
        "fs": fs.as_list(),
        "nodes": [shorten(node) for node in nodes.as_list()],
        "keysets": [[keys.intern(shorten(key)) for key in keyset] for _, keyset in keysets],
        "stores": [shorten(store) for store, _ in keysets],
        "keys": keys.as_list(),
        "texts": texts.short_texts(),
        "evidence": sorted(evidence),
    }
    return OperationTable(table, texts.whole_texts(), texts.cut_count)
