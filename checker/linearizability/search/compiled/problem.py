"""The arrays that the JIT functions share, and names for the indices and codes in them."""

from __future__ import annotations

from typing import Final, NamedTuple

from hearsay.histories.columns.columns import Int32s, Int64s, UInt8s

# Each kind of op has a *need*, the state that it requires, and a *put*, the state that it leaves.
# "cas 1 to 5" needs 1 and puts 5; a write needs ANY; a read puts ANY.  For a counter, the put is
# the amount that is added, and the need is the sum afterwards.
ANY: Final = -1
"""As a need: the op fits every state.  As a put: it changes no state."""
LOOKUP: Final = -2
"""As a put: the next state depends on the current one, so look the transition up."""
BLOCKED: Final = -1
"""In place of the next state: the op's answer does not fit the current one."""

# The modes: how the next state is computed.
REGISTER: Final = 0  # An op sets the state.
COUNTER: Final = 1  # An op adds to it.
TABLE: Final = 2  # It is looked up in a hash table; this suits any model.

# These stand for "none" in arrays of indices.
NO_OP: Final = -1
NO_LANE: Final = -1
EMPTY_TRAIL: Final = -1

UNLIMITED_WIDTH: Final = 0
"""The beam width of a search that keeps all configurations."""

# The types of events.
INVOKE: Final = 0
RETURN: Final = 1
EXPIRE: Final = 2
"""An event type: a group of indeterminate ops with equal calls can no longer affect any answer."""

LANE_BITS: Final = 16
LANES_PER_WORD: Final = 4
LANE_MEMBERS_MAX: Final = 2**15 - 1
"""At most this many indeterminate ops share one 16-bit counter (a *lane*) in a configuration.

The top bit stays 0, so that ``rows._dominates`` can subtract four counters at once without a borrow
spilling from one into the next.
"""


class Problem(NamedTuple):
    """The history as numbers, which the JIT functions only read.

    A configuration tracks each answered op in flight by a bit, whose position is the op's *slot*.
    Indeterminate ops with equal calls form a *group*. A configuration only counts how many of them
    have taken effect; that counter is the group's *lane*. A lane *expires* once its ops can no
    longer affect any answer. A *reader* of a value is any answered op that saw it, even a cas.

    Per event (invocation, completion, or expiry of a lane), in time order:
        event_type, event_subject: The event's type, and its op or, for ``EXPIRE``, its lane.
    Per op:
        kind: A number shared by ops with the same call and answer.
        is_answered: True if it was answered.
        observer: True if it never changes the state.
        slot_or_lane: Its slot, if it was answered; else its lane.
        return_event: The event at which it returns.
        predecessor: The previous op of its process if that ended just as this one began, else
            ``NO_OP``.
        has_successor: True if another op has it as ``predecessor``.
        is_unread: True if it is a write whose value no op can have seen (rule 6 in
            ``breadth_first.py``).
        writes_by_return: If it saw a value, say 5: the number of writes of 5 that are invoked
            before it returns.  Once that many were invoked, no new one can come in time for this
            reader (rule 7).
        group: The number of the group of ops that share its lane, if it is indeterminate.
    Per kind:
        need, put: The state that it requires, and the state that it leaves.
        call_id: A number shared by kinds with the same call, whatever their answers.
    Per value, only for ``REGISTER``:
        min_writes_by_return: One entry per reader, in order of invocation: the least
            ``writes_by_return`` of this reader and all later readers of the value.
        reader_offset: The index in ``min_writes_by_return`` at which the value's entries begin.
    Per group:
        member_offset: The offset of the group's ops in ``members``.
        members: The ops of all groups, each group in the order of invocation.
    """

    event_type: UInt8s
    event_subject: Int32s
    kind: Int32s
    is_answered: UInt8s
    observer: UInt8s
    slot_or_lane: Int32s
    return_event: Int32s
    predecessor: Int32s
    has_successor: UInt8s
    is_unread: UInt8s
    writes_by_return: Int32s
    group: Int32s
    need: Int64s
    put: Int64s
    call_id: Int32s
    reader_offset: Int32s
    min_writes_by_return: Int32s
    member_offset: Int32s
    members: Int32s


class Window(NamedTuple):
    """The ops that are in flight at the point of the history that the search has reached.

    Each answered op has a *slot*, its bit position in a configuration.  Indeterminate ops with
    equal calls share a *lane*, a counter in a configuration.

    Per slot:
        slot_op: The op, or ``NO_OP``.
        must_follow: A bit set of the slots whose ops have the same call and answer, but complete
            earlier. Those ops are linearized first (rule 5 in ``breadth_first.py``).
    masks: Four bit sets of slots; see ``MUTATORS``, ``OBSERVERS``, ``UNREAD`` and ``TIED`` below.
    Per lane:
        lane_op: One of the lane's indeterminate ops, or ``NO_OP`` while the lane is unused.
        lane_count: The number of the lane's ops that were invoked so far.
        substitute_lane: The lane of the plain write that can stand in for this lane's ops, or
            ``NO_LANE``.  For both "cas 1 to 5" and "write 5", it is the lane of "write 5".
        spare_writes: Scratch space for comparing two configurations.
    Per value, only for ``REGISTER``:
        write_count: The number of ops invoked so far that write the value.
        read_count: The number of answered ops invoked so far that must see the value.
    """

    slot_op: Int32s
    must_follow: Int64s
    masks: Int64s
    lane_op: Int32s
    lane_count: Int32s
    substitute_lane: Int32s
    spare_writes: Int32s
    write_count: Int32s
    read_count: Int32s


MUTATORS: Final = 0
"""``Window.masks[MUTATORS]`` is the bitmask of the ops in flight that may change the state."""
OBSERVERS: Final = 1
"""``Window.masks[OBSERVERS]`` is the bitmask of the read-only ops in flight."""
UNREAD: Final = 2
"""The index in ``Window.masks`` of the bitmask of writes in flight whose value is never read.

The search can *hide* such a write: linearize it just before another write, which overwrites it.
"""
TIED: Final = 3
"""The index in ``Window.masks`` of the bitmask of ops in flight whose start is a tie in time.

Such an op began at the very instant at which the previous op of its process ended. The two look
concurrent, but must be linearized in the order in which the process made them.
"""
MASK_COUNT: Final = 4


class Memory(NamedTuple):
    """The state of the breadth-first search, in arrays, so that it can pause and resume.

    ``frontier`` has the configurations that explain the events so far, one row each; the package's
    docstring shows a row. ``pool`` has the configurations made while handling the current op's
    completion, and ``pool_flag`` the status of each.

    The pool is indexed by a chained hash table, keyed by a configuration's state and linearized
    mutators. ``heads`` has the first row of each bucket, and ``pool_next`` links the rest. Each
    completion gets a new stamp. A bucket counts as empty unless its entry in ``stamps`` is the
    current stamp, so the table never needs clearing.

    The search records each row's linearization as a linked list;
    ``frontier_trail`` and ``pool_trail`` point to the last entry.  An entry is an op (``trail_op``)
    and the entry before it (``trail_parent``).

    ``step_keys`` and ``step_values`` are a hash table of the model's state transitions (mode
    ``TABLE``); ``misses`` has the keys that were not found in it.  ``scratch`` has temporary rows.
    """

    scalars: Int64s
    frontier: Int64s
    frontier_trail: Int32s
    pool: Int64s
    pool_trail: Int32s
    pool_next: Int32s
    pool_flag: UInt8s
    heads: Int32s
    stamps: Int32s
    trail_op: Int32s
    trail_parent: Int32s
    step_keys: Int64s
    step_values: Int64s
    misses: Int64s
    scratch: Int64s


EMPTY_KEY: Final = -1
"""An unused entry of ``Memory.step_keys``."""

# The rows of ``Memory.scratch``: a successor, and the stages through which it has gone.
NEW_ROW: Final = 0
BEFORE_OP: Final = 1  # Only the hidden writes have been linearized (rule 6).
BEFORE_OBSERVERS: Final = 2  # So has the op that leads to this successor.
AFTER_OBSERVERS: Final = 3  # So have the observers that fit the new state.
SCRATCH_ROWS: Final = 4

# The values of ``Memory.pool_flag``.
LACKS_OP: Final = 0  # The row has not linearized the returning op yet.
GOAL: Final = 1  # The row has linearized it.
DOMINATED: Final = 2  # The row is redundant: a row at least as good was added later.

# The indices into ``Memory.scalars``.
EVENT: Final = 0  # The event that comes next.
FRONTIER_SIZE: Final = 1  # Rows in the frontier.
IN_EXPANSION: Final = 2  # Set if the pool holds unfinished work for this return.
SEEDED: Final = 3  # Rows of the frontier that are in the pool already.
EXPANDED: Final = 4  # Rows of the pool that need no more work.
POOL_SIZE: Final = 5  # Rows in the pool.
GOALS: Final = 6  # Pool rows with the flag GOAL.
EXPLORED: Final = 7  # Configurations made since the search began.
STAMP: Final = 8  # The number of this return, for ``Memory.stamps``.
TRAILS: Final = 9  # Entries in use in ``trail_op`` and ``trail_parent``.
MISSES: Final = 10  # Steps that the JIT function lacked.
TRUNCATED: Final = 11  # Set if configurations were dropped, so that being stuck proves nothing.
RETURNED: Final = 12  # Operations that have returned.
KNOWN_STEPS: Final = 13  # Steps of the model in the table.
DEFAULT_STATE: Final = 14  # The state after steps that are not in the table, or ASK_MODEL.
SCALAR_COUNT: Final = 15
"""The length of ``Memory.scalars``."""
ASK_MODEL: Final = -2
"""As the ``DEFAULT_STATE``: the model must be asked for each step that is not in the table."""

# The status codes, which say why a JIT function returned.
FINISHED: Final = 0  # All events are explained.
STUCK: Final = 1  # No row can linearize the op that returns.
POOL_FULL: Final = 2  # The pool needs more rows.
STEPS_MISSING: Final = 3  # The model must be asked for the steps in ``misses``.
PAUSED: Final = 4  # The JIT function has done the requested amount of work.
TRAILS_FULL: Final = 5  # ``trail_op`` and ``trail_parent`` need more room.
TRUNCATING: Final = 6  # The JIT function is about to drop configurations for the first time.
CONTINUE: Final = 7  # An inner function has done its part, and the search goes on.
