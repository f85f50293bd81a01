"""One-line descriptions of the bodies of messages.

The format is stable. A log position is printed as ``term/index``.
"""

from __future__ import annotations

from typing import Final, assert_never

from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    AddServer,
    Body,
    Forwarded,
    GetStatus,
    Heartbeat,
    HeartbeatReply,
    LogEntries,
    Lost,
    NotLeader,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    PullTooOld,
    PutEntries,
    ReadKeys,
    ReadLog,
    RemoveServer,
    RequestVote,
    Results,
    SnapshotChunk,
    Status,
    TimeoutNow,
    TimeoutNowReply,
    TransferLeadership,
    Unavailable,
    UpdatePosition,
    UpdatePositionReply,
    Values,
    Vote,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    AddToSet,
    Cas,
    Entry,
    Executed,
    Get,
    Increment,
    LogCommand,
    Membership,
    Position,
    Put,
    Refused,
    Result,
    SetMembership,
    Txn,
    Value,
)

TRACED_CHARACTERS_MAX: Final = 160
"""The trace has about this many characters of the commands of an entry, and of their results."""


def position(p: Position) -> str:
    return f"{p.term}/{p.index}"


def value(v: Value) -> str:
    match v:
        case None:
            return "nil"
        case tuple():
            return f"[{' '.join(map(value, v))}]"
        case _:
            return str(v)


def command(c: LogCommand | Get) -> str:
    match c:
        case Put(key=key, value=written):
            return f"put {key}={value(written)}"
        case Cas(key=key, expected=expected, replacement=replacement):
            return f"cas {key} {value(expected)}->{value(replacement)}"
        case AddToSet(key=key, element=element):
            return f"add {key} {value(element)}"
        case Increment(key=key, by=by):
            return f"increment {key} by {by}"
        case Txn(micro=micro):
            return f"txn ({', '.join(map(command, micro))})"
        case SetMembership(membership=m):
            return f"members {membership(m)}"
        case _:  # For example, "append x 1".
            arguments = (value(getattr(c, name)) for name in c.__match_args__)
            return " ".join((type(c).__name__.lower(), *arguments))


def membership(m: Membership) -> str:
    """List the voters, then the learners in brackets."""
    return ",".join((*m.voters, *(f"[{learner}]" for learner in m.learners)))


def commands(items: tuple[LogCommand, ...]) -> str:
    return " + ".join(map(command, items))


def result(r: Result) -> str:
    match r:
        case Executed(values=()):
            return "ok"
        case Executed(values=values):
            return f"ok {' '.join(map(value, values))}"
        case Refused(reason=reason):
            return f"refused ({reason})"
        case _:
            assert_never(r)


def traced_results(results: tuple[Result, ...]) -> str:
    """Describe the results of an entry for the trace; of a long text, only both ends."""
    text = " + ".join(map(_traced_result, results)) or "nothing"
    if len(text) <= TRACED_CHARACTERS_MAX:
        return text
    # A list grows at its end, so that is where two long results are likeliest to differ.
    half = TRACED_CHARACTERS_MAX // 2
    return f"{text[:half]}...{text[-half:]}"


def _traced_result(r: Result) -> str:
    if isinstance(r, Refused) or not r.values:
        return result(r)
    return " | ".join(value(_ends_of(v)) for v in r.values)


def _ends_of(v: Value) -> Value:
    """Save time on a long list: leave out the elements that ``traced_results`` would cut anyway."""
    count = TRACED_CHARACTERS_MAX // 2
    return (*v[:count], *v[-count:]) if isinstance(v, tuple) and len(v) > 2 * count else v


def entry(e: Entry) -> str:
    content = "no-op" if e.session is None and not e.commands else commands(e.commands)
    return f"{e.term}/{e.index} {content}"


def entries(items: tuple[Entry, ...]) -> str:
    return f"[{', '.join(map(entry, items))}]"


def body(b: Body) -> str:  # noqa: C901  It is a flat match.
    match b:
        case Heartbeat(probe=probe):
            return "Heartbeat" if probe is None else f"Heartbeat, probe {probe}"
        case HeartbeatReply() | UpdatePosition() | UpdatePositionReply():
            return type(b).__name__
        case GetStatus() | TimeoutNowReply():
            return type(b).__name__
        case TimeoutNow(term=term):
            return f"TimeoutNow of term {term}"
        case AddServer(node=node, address=address):
            return f"AddServer {node} at {address}"
        case RemoveServer(node=node):
            return f"RemoveServer {node}"
        case TransferLeadership(target=target):
            return f"TransferLeadership to {target or 'anybody'}"
        case RequestVote(term=term, last=last, pre_vote=pre_vote, transfer=transfer):
            kind = "RequestPreVote" if pre_vote else "RequestVote"
            reason = ", asked by the leader" if transfer else ""
            return f"{kind} for term {term}, last={position(last)}{reason}"
        case Vote(term=term, granted=granted, pre_vote=pre_vote):
            kind = "PreVote" if pre_vote else "Vote"
            return f"{kind} {'granted' if granted else 'refused'} for term {term}"
        case PullEntries(last=last, commit=commit):
            return f"PullEntries after {position(last)}, commit={position(commit)}"
        case PulledEntries(previous=previous, entries=pulled, last=last, commit=commit):
            return (
                f"PulledEntries after {position(previous)} {entries(pulled)}"
                f" last={position(last)} commit={position(commit)}"
            )
        case PullMismatch(last=last, runs=runs, base=base):
            base_text = f" base={position(base)}" if base.index else ""
            ends = " ".join(map(position, runs))
            return f"PullMismatch last={position(last)} runs=[{ends}]{base_text}"
        case PullTooOld(last=last, snapshot=at):
            return f"PullTooOld last={position(last)} snapshot={position(at)}"
        case PullSnapshot(position=at, offset=offset):
            which = position(at) if at.index else "newest"
            return f"PullSnapshot {which} from byte {offset}"
        case SnapshotChunk():
            end = b.offset + len(b.chunk)
            return f"SnapshotChunk {position(b.position)} bytes {b.offset} to {end} of {b.total}"
        case PutEntries(session=session, commands=requested, acknowledge_to=address):
            to = "" if address is None else f" acknowledge to {address}"
            return f"PutEntries {session.client}#{session.sequence} {commands(requested)}{to}"
        case ReadKeys(keys=keys, consistency=consistency):
            return f"ReadKeys {' '.join(keys)} ({consistency.value})"
        case ReadLog(first=first):
            return f"ReadLog from {first}"
        case AckEntries(session=session, answer=answer):
            return f"AckEntries {session.client}#{session.sequence}: {body(answer)}"
        case _:
            return _answer(b)


def _answer(
    b: Results | Values | LogEntries | NotLeader | Unavailable | Lost | Forwarded | Status,
) -> str:
    match b:
        case Results(position=at, results=results):
            return f"Results at {position(at)}: {', '.join(map(result, results))}"
        case Values(index=index, consistency=consistency, values=values):
            return f"Values at {index} ({consistency.value}): {' '.join(map(value, values))}"
        case LogEntries(entries=listed, applied=applied, compacted=compacted):
            compacted_text = "" if compacted.commands == 0 else f" compacted={compacted.index}"
            return f"LogEntries {entries(listed)} applied={applied}{compacted_text}"
        case NotLeader(leader=leader):
            return f"NotLeader, try {leader or '?'}"
        case Unavailable(reason=reason):
            return f"Unavailable ({reason})"
        case Lost(reason=reason):
            return f"Lost ({reason})"
        case Forwarded(leader=leader):
            return f"Forwarded to {leader}"
        case Status():
            return f"Status {status(b)}"
        case _:
            assert_never(b)


def status(s: Status) -> str:
    return (
        f"{s.role} term={s.term} leader={s.leader or '-'} last={position(s.last)}"
        f" commit={position(s.commit)} applied={s.applied} source={s.source or '-'}"
    )
