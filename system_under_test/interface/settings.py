"""The values that group the settings of a ``System``.  Each refuses a wrong one as it is made."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Any, Final, TypeAlias

import msgspec

from hearsay.base.globs import is_glob
from hearsay.base.spelling import not_one_of

Refusal: TypeAlias = type[Exception] | str | int
"""An exception class or an error code that means that a call certainly took no effect."""

ALL_FILES: Final = ("**/*",)
DAMAGES: Final = ("flip-bit", "zero-block", "truncate", "restore", "wipe")

_ERROR_CODE_ATTRIBUTES: Final = ("sqlstate", "pgcode", "errno", "code", "err_code", "status_code")
"""The attributes in which the exceptions of database client libraries keep their error code."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Files:
    """The files of a node, and what they survive.

    Globs are relative to the node's directory, and also to ``Node.shared_directory``.

    Attributes:
        durable: Globs for the files that hold its durable data: ``("data/wal/*.log",)``.  Power
            losses and damage hit only these.  By default they are all but ``server.log``.
        targets: Globs for those of them at which crashes, torn writes and damage aim, such as a
            write-ahead log; by default all.
        durable_at_start: If true, what the files hold when the first call begins counts as synced.
        syncs_directories: True if your system syncs a directory before it relies on a file's
            creation, renaming or deletion there.  A power loss then undoes those that it has not
            synced; by default they all survive.
        tolerates_damage: True if your system stays correct when files of a minority of its nodes
            are corrupted or lost; or the variants of "damage" that it survives, such as
            ``("flip-bit", "wipe")``.  ``--faults all`` and campaigns choose no others.
        last_write: Returns the offset at which the last record of a file begins.  Faults
            damage nothing from there on, because no node could tell that from an unfinished write.
            By default they leave out the last 16 KiB, but at most half of what the run has added.
    """

    durable: Sequence[str] = ALL_FILES
    targets: Sequence[str] = ()
    durable_at_start: bool = True
    syncs_directories: bool = False
    tolerates_damage: bool | Sequence[str] = False
    last_write: Callable[[Path], int] | None = None

    def __post_init__(self) -> None:
        _require_types(self, durable_at_start=bool, syncs_directories=bool)
        for name in ("durable", "targets"):
            globs = require_tuple(f"Files.{name}", getattr(self, name))
            if not all(isinstance(glob, str) and is_glob(glob) for glob in globs):
                raise ValueError(
                    f'Files.{name} is {globs!r}, not a tuple of globs such as "data/*.log",'
                    " relative to the node's directory"
                )
        for damage in require_tuple("Files.tolerates_damage", self.tolerated):
            if damage not in DAMAGES:
                raise ValueError(f"Files.tolerates_damage: {not_one_of(str(damage), DAMAGES)}")

    @property
    def tolerated(self) -> Sequence[str]:
        """Return the variants of "damage" that the system survives."""
        given = self.tolerates_damage
        if isinstance(given, bool):
            return DAMAGES if given else ()
        return given


@dataclass(frozen=True, slots=True, kw_only=True)
class Logs:
    """The lines of a node's log that matter, as regular expressions; colour codes are removed.

    Attributes:
        alarms: A run fails if a line matches one of them.
        events: The lines at which ``--at-events`` injects faults; by default those about elections,
            snapshots, recovery and the like.
        restarts_after: If a node exits with a match in the last ten lines of its log, it has done
            so by design: Hearsay starts it again, as a service manager would.  A node that does so
            as it starts is tried for ``start_timeout_s``, and need not be up for ``setup``.
        damage_errors: The alarms and failed assertions with which a node refuses damaged files.  An
            alarm with a word like "corrupt" or "checksum" need not be listed.
    """

    alarms: Sequence[str] = ()
    events: Sequence[str] = ()
    restarts_after: Sequence[str] = ()
    damage_errors: Sequence[str] = ()

    def __post_init__(self) -> None:
        for name in ("alarms", "events", "restarts_after", "damage_errors"):
            patterns = getattr(self, name)
            require_tuple(f"Logs.{name}", patterns)
            for pattern in patterns:
                try:
                    re.compile(pattern).search("")  # The search refuses a pattern of bytes.
                except (re.error, TypeError) as error:
                    problem = f"{pattern!r} is not a regular expression: {error}"
                    raise ValueError(f"Logs.{name}: {problem}") from None


@dataclass(frozen=True, slots=True, kw_only=True)
class Clients:
    """How the clients of a system behave.

    Attributes:
        refusals: Errors that mean that a call certainly took no effect and never will, such as a
            rolled-back transaction. Each is an exception class or an error code: "40001"
            (PostgreSQL), 1213 (MySQL), "NOREPLICAS" (Redis).
        smart: True if a client reaches all nodes (``node.peers``) and chooses among them, as one
            that follows redirects does.  Each process then keeps one client, which is called even
            while its node is down.  After each call, set the client's attribute ``asked`` to the
            name of the node that got the call.
        roles: The roles of the nodes to which clients connect; by default all.
        connect_timeout_s: The seconds after which ``System.connect`` is given up.  A client program
            is replaced if it takes this long to get ready, or if none of its calls succeeds for
            this long.
        interleaves_transactions: False if transactions are executed one at a time.  Otherwise
            clients send them in bursts, to make them conflict.
        grace_ms: Hearsay waits this much longer than ``--timeout`` for a call.  Set it if your
            client gives up by itself at that limit, so that its own error gets into the history.
        never_blocks: True if no method of the system or of its clients ever blocks.  They then run
            in Hearsay's own event loop, which saves two changes of thread for each call.  One that
            blocks all the same stops the proxies, too.
    """

    refusals: Sequence[Refusal] = ()
    smart: bool = False
    roles: Sequence[str] = ()
    connect_timeout_s: float = 15.0
    interleaves_transactions: bool = True
    grace_ms: int = 0
    never_blocks: bool = False

    def __post_init__(self) -> None:
        for refusal in require_tuple("Clients.refusals", self.refusals):
            if not isinstance(refusal, type | str | int):
                raise TypeError(
                    f"Clients.refusals has {refusal!r}, neither a class nor an error code"
                )
        _require_types(
            self, smart=bool, interleaves_transactions=bool, grace_ms=int, never_blocks=bool
        )
        require_tuple("Clients.roles", self.roles)
        require_positive("Clients.connect_timeout_s", self.connect_timeout_s)

    def is_refusal(self, error: BaseException) -> bool:
        """Return whether ``error`` matches one of the ``refusals``."""
        classes = tuple(refusal for refusal in self.refusals if isinstance(refusal, type))
        if isinstance(error, classes):
            return True
        codes = {str(refusal) for refusal in self.refusals if not isinstance(refusal, type)}
        # An errno does not tell whether the call was executed (104: connection reset).
        return not isinstance(error, OSError) and not codes.isdisjoint(_error_codes(error))


@dataclass(frozen=True, slots=True, kw_only=True)
class Defaults:
    """What a run of a system uses in place of Hearsay's defaults.

    Attributes:
        workload: The name of the workload; by default the first of ``System.workloads``.
        options: Options of stock workloads, by the workload's name:
            ``{"kafka": {"offsets": "committed"}}`` if your client knows ``Commit``.
        nodes: The number of nodes.
        faults: The kinds of faults; ``()`` is none.
        timeout_ms: How long a client waits for an answer.
        time_s: How long clients work and faults are injected, unless a campaign chooses that.
    """

    workload: str | None = None
    options: Mapping[str, Mapping[str, int | str]] = field(default_factory=dict)
    nodes: int | None = None
    faults: Sequence[str] | None = None
    timeout_ms: int | None = None
    time_s: float | None = None

    def __post_init__(self) -> None:
        _require_types(self, workload=str | None, options=dict[str, dict[str, Any]])
        _require_types(self, nodes=int | None, timeout_ms=int | None, time_s=float | None)


@dataclass(frozen=True, slots=True, kw_only=True)
class Campaign:
    """What campaigns may vary, because the system's guarantee holds all the same.

    Attributes:
        variants: Values of your options, by the option's name: ``{"compaction": (10, 1000)}``.
            Campaigns try them beside the default, in this order, unless ``--set`` gives the option.
        nodes: The numbers of nodes beside the default; shrinking tries them, too.  A system of
            three nodes that can remove members also gets four.
        clients_max: The number of clients in runs with bursts of calls.  Lower it if your nodes
            accept fewer connections; Hearsay needs a few more for ``ready`` and ``status``.
        tolerates: Returns whether the guarantee holds under a kind of fault.  For a system that
            never syncs it is ``lambda kind: kind != "power"``.  What it says about a kind ("clock")
            holds for the kind's variants, unless it singles one out ("clock:rate").
    """

    variants: Mapping[str, Sequence[object]] = field(default_factory=dict)
    nodes: Sequence[int] = ()
    clients_max: int = 90
    tolerates: Callable[[str], bool] = lambda _: True

    def __post_init__(self) -> None:
        variants: object = self.variants
        if not isinstance(variants, Mapping) or not all(
            isinstance(name, str) and isinstance(values, tuple | list)
            for name, values in variants.items()
        ):
            raise ValueError(
                f"Campaign.variants is {variants!r}; it must give options a tuple of values:"
                ' {"batch": (1, 8)}'
            )
        sizes = require_tuple("Campaign.nodes", self.nodes)
        if not all(type(size) is int and size > 0 for size in sizes):
            raise ValueError(f"Campaign.nodes is {sizes!r}, not a tuple of numbers of nodes")
        _require_types(self, clients_max=Annotated[int, msgspec.Meta(ge=1, le=1_000)])
        if not callable(self.tolerates):
            raise TypeError(f"Campaign.tolerates is {self.tolerates!r}, not a function of a kind")

    def allows(self, fault: str) -> bool:
        """Return whether the system tolerates a kind or a variant."""
        # Its answer for "" is the one for every name that it does not mention.  With
        # ``lambda kind: kind != "clock"``, "clock:rate" gets that answer, so it follows "clock".
        is_tolerated = bool(self.tolerates(fault))
        is_singled_out = is_tolerated != bool(self.tolerates(""))
        if is_singled_out:
            return is_tolerated
        kind, _, _ = fault.partition(":")
        return bool(self.tolerates(kind))


def _require_types(group: object, **kinds: Any) -> None:
    for name, kind in kinds.items():
        value = getattr(group, name)
        try:
            msgspec.convert(value, kind)
        except msgspec.ValidationError as error:
            raise ValueError(f"{type(group).__name__}.{name} is {value!r}: {error}") from None


def require_tuple(name: str, value: object) -> Collection[object]:
    """Return ``value``; raise ``ValueError`` if it is a single thing, such as a text."""
    if isinstance(value, Collection) and not isinstance(value, str):
        return value
    raise ValueError(
        f'{name} is {value!r}, not a tuple; a tuple of one element needs a comma: ("one",)'
    )


def require_positive(name: str, value: object) -> None:
    """Raise ``ValueError`` unless ``value`` is a number above 0."""
    if not isinstance(value, int | float) or not value > 0:
        raise ValueError(f"{name} is {value!r}, not a positive number")


def _error_codes(error: object) -> Iterator[str]:
    """Yield whatever may be an error code, from the places where database drivers put one."""
    for name in _ERROR_CODE_ATTRIBUTES:
        code = getattr(error, name, None)
        code = code() if callable(code) else code
        yield str(getattr(code, "name", code))

    if arguments := getattr(error, "args", ()):
        argument = arguments[0]
        # PyMySQL's first argument is the code; valkey-py's is "NOREPLICAS Not enough good ...".
        yield str(argument).partition(" ")[0]
        if hasattr(argument, "code"):  # Some drivers wrap an object that has the code.
            yield from _error_codes(argument)
