"""The lines of a *partial trace*: a node writes as few kinds of events and fields as it likes.

The kinds and their fields are those of ``hearsay.histories.cluster.trace``.  ``trace.schema.json``
beside this file is their JSON Schema; a test makes it from these types.
"""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias, get_args

import msgspec
from msgspec import Meta, Struct

from hearsay.histories.cluster.trace import NodeEvent

Count: TypeAlias = Annotated[int, Meta(ge=0)]
Digest: TypeAlias = int | float | str

_REQUIRED: Final = {
    "term_adopted": ("term",),
    "role_changed": ("role",),
    "voted": ("term", "candidate"),
    "vote_told": ("term", "candidate"),
    "appended": ("index",),
    "truncated": ("from_index",),
    "committed": ("index",),
    "applied": ("index",),
    "answered": ("index",),
    "read_served": ("index", "leader_term"),
    "snapshot_taken": ("index",),
    "snapshot_installed": ("index",),
}

EVENT_TYPES: Final[dict[str, type[NodeEvent]]] = {
    kind.__struct_config__.tag: kind for kind in get_args(NodeEvent)
}
"""The class of each kind of event, by its ``type``."""


class PartialEvent(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One event of any kind, with ``None`` for every field that the node did not give.

    ``node`` and ``line`` say where it was read.  ``at`` is in nanoseconds.  A ``vote`` for
    nobody is "".
    """

    node: str = ""
    line: int = 0
    type: str
    at: float | None = None
    role: str | None = None
    index: Count | None = None
    from_index: Count | None = None
    term: Count | None = None
    leader_term: Count | None = None
    last_index: Count | None = None
    last_term: Count | None = None
    commit_index: Count | None = None
    snapshot_index: Count | None = None
    incarnation: Count | None = None
    digest: Digest | None = None
    result_digest: Digest | None = None
    log_digest: Digest | None = None
    image_digest: Digest | None = None
    candidate: str | int | None = None
    vote: str | int | None = None
    successor: str | int | None = None
    members: tuple[str | int, ...] | None = None
    voters: tuple[str | int, ...] | None = None
    client: str | int | None = None
    sequence: int | None = None
    session: str | None = None
    commands: str | None = None
    results: str | None = None
    recovering: bool | None = None
    answered: bool | None = None
    learned_from: str | None = None
    source: str | None = None
    reason: str | None = None
    violation: str | None = None


class PartialTrace(Struct, frozen=True, kw_only=True):
    """The steps of one node in its own order, and what else its ``file`` had.

    Attributes:
        torn_lines: The numbers of the lines that a kill cut short; they are left out.
        unknown_fields: Each field that its kind of event does not have, with the first line that
            gives it.
    """

    file: str
    steps: tuple[PartialEvent, ...]
    torn_lines: tuple[int, ...]
    unknown_fields: dict[str, int]


def required_fields(kind: str) -> tuple[str, ...]:
    """Return the fields without which an event of this ``type`` says nothing."""
    return _REQUIRED.get(kind, ())


def to_node_event(step: PartialEvent) -> NodeEvent | None:
    """Return ``step`` as an event to show to people, or ``None`` if it says too little for that.

    Digests, which are never shown, become 0.  So does the term of an entry that is not given.
    """
    if step.at is None:
        return None
    kind = EVENT_TYPES[step.type]
    values: dict[str, object] = {"vote": None, "leader_term": None}
    is_about_entry = "index" in kind.__struct_fields__
    if is_about_entry:
        values["term"] = 0

    for name in kind.__struct_fields__:
        if name.endswith("digest"):
            values[name] = 0
        elif (given := getattr(step, name)) is not None:
            values[name] = given
    values["at"] = int(step.at)

    try:
        return msgspec.convert(values, kind)
    except msgspec.ValidationError:
        return None
