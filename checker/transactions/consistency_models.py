"""Consistency models: how they imply each other, and which anomalies rule them out.

Names and most implications follow Elle (Kingsbury & Alvaro 2020), whose sources are Adya (1999),
Adya, Liskov & O'Neil (2000), Cerone, Bernardi & Gotsman (2015), Bailis et al. (2013) and Viotti &
Vukolic (2016).  Models without "session" or "strong" in their name ignore both real time and the
order in which each process ran its transactions.

There are two kinds of causal consistency.  Under "causal-cerone", all transactions must agree on
one order of writes.  Under "causal", the model of sessions, processes may order concurrent writes
differently.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cache
from types import MappingProxyType
from typing import Final

IMPLIES: Final[Mapping[str, tuple[str, ...]]] = MappingProxyType(
    {
        "strict-serializable": (
            "strong-session-serializable",
            "strong-snapshot-isolation",
            "linearizable",
        ),
        "strong-session-serializable": ("serializable", "strong-session-snapshot-isolation"),
        "strong-snapshot-isolation": (
            "strong-session-snapshot-isolation",
            "strong-read-committed",
        ),
        "strong-session-snapshot-isolation": (
            "snapshot-isolation",
            "strong-session-causal-cerone",
        ),
        "strong-session-causal-cerone": (
            "causal-cerone",
            "strong-session-read-atomic",
            "causal",
        ),
        "strong-session-read-atomic": ("read-atomic", "strong-session-read-committed"),
        "serializable": (
            "snapshot-isolation",
            "update-serializable",
            "view-serializable",
        ),
        # If a serial order explains every read, then writes in that order make no cycle.
        "view-serializable": ("repeatable-read",),
        "snapshot-isolation": (
            "forward-consistent-view",
            "parallel-snapshot-isolation",
            "prefix",
            "monotonic-snapshot-read",
        ),
        "update-serializable": ("forward-consistent-view",),
        "forward-consistent-view": ("consistent-view",),
        "parallel-snapshot-isolation": ("causal-cerone", "update-atomic", "consistent-view"),
        "prefix": ("causal-cerone",),
        "causal-cerone": ("read-atomic",),
        "update-atomic": ("read-atomic",),
        "read-atomic": ("monotonic-atomic-view",),
        "repeatable-read": ("cursor-stability", "monotonic-atomic-view"),
        "consistent-view": ("cursor-stability", "monotonic-view"),
        "monotonic-snapshot-read": ("monotonic-atomic-view",),
        "monotonic-atomic-view": ("read-committed",),
        "cursor-stability": ("read-committed",),
        "monotonic-view": ("monotonic-atomic-view",),
        "strong-read-committed": ("strong-session-read-committed", "strong-read-uncommitted"),
        "strong-session-read-committed": ("read-committed", "strong-session-read-uncommitted"),
        "strong-read-uncommitted": ("strong-session-read-uncommitted",),
        "strong-session-read-uncommitted": ("read-uncommitted",),
        "read-committed": ("read-uncommitted",),
        "read-uncommitted": (),
        "linearizable": ("sequential",),
        "sequential": ("causal",),
        "causal": ("writes-follow-reads", "pram"),
        "pram": ("monotonic-reads", "monotonic-writes", "read-your-writes"),
        "writes-follow-reads": (),
        "monotonic-reads": (),
        "monotonic-writes": (),
        "read-your-writes": (),
    }
)
"""The models that each model implies directly; the rest follows by transitivity."""

ALIASES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "PL-1": "read-uncommitted",
        "PL-2": "read-committed",
        "PL-CS": "cursor-stability",
        "PL-2L": "monotonic-view",
        "PL-MSR": "monotonic-snapshot-read",
        "PL-2+": "consistent-view",
        "PL-FCV": "forward-consistent-view",
        "PL-2.99": "repeatable-read",
        "PL-SI": "snapshot-isolation",
        "PL-3U": "update-serializable",
        "PL-3": "serializable",
        "conflict-serializable": "serializable",
        "PL-SS": "strict-serializable",
        "strict-1SR": "strict-serializable",
        "strong-serializable": "strict-serializable",
        "strong-session-PL-1": "strong-session-read-uncommitted",
        "strong-session-PL-2": "strong-session-read-committed",
        "strong-PL-1": "strong-read-uncommitted",
        "strong-PL-2": "strong-read-committed",
        "PSI": "parallel-snapshot-isolation",
        "SI": "snapshot-isolation",
        "RYW": "read-your-writes",
        "MR": "monotonic-reads",
        "MW": "monotonic-writes",
        "WFR": "writes-follow-reads",
        "PRAM": "pram",
    }
)

UNDEFINED_IN_ELLE: Final[Mapping[str, str]] = MappingProxyType(
    {"1sr": "view-serializable", "session-serializable": "strong-session-serializable"}
)
"""The models for which Elle has a name but no anomalies, each with the closest one of ours.

They are no aliases, because a history that passes Elle under such a name may fail under ours.
"""

UNTESTED: Final = frozenset({"linearizable", "sequential"})
"""The consistency models that the transaction checker never reports as satisfied.

They are about single objects, and the checker has no test specific to them. It can rule them out
only by finding that a weaker model is violated.
"""

_WEAKEST_MODELS: Final = (
    "read-uncommitted",
    "writes-follow-reads",
    "monotonic-reads",
    "monotonic-writes",
    "read-your-writes",
)

# The weakest models that forbid each anomaly, if it concerns only *items*: keys that were read by
# name, or rows that a scan found. ``RULES_OUT`` adds the phantoms.
_ITEM_RULES_OUT: Final[Mapping[str, tuple[str, ...]]] = MappingProxyType(
    {
        "garbage-read": _WEAKEST_MODELS,
        "wrong-row": _WEAKEST_MODELS,
        "duplicate-elements": _WEAKEST_MODELS,
        "misordered-appends": _WEAKEST_MODELS,
        "cyclic-versions": ("read-uncommitted",),
        "G0": ("read-uncommitted",),
        "G0-process": ("strong-session-read-uncommitted",),
        "G0-realtime": ("strong-read-uncommitted",),
        "G1a": ("read-committed",),
        "G1b": ("read-committed",),
        "dirty-update": ("read-committed",),
        "incompatible-order": ("read-committed",),
        "G1c": ("read-committed",),
        "G1c-process": ("strong-session-read-committed",),
        "G1c-realtime": ("strong-read-committed",),
        "internal": ("read-atomic", "repeatable-read"),
        # A read of its own transaction's later write would causally precede itself.
        "future-read": ("read-committed", "causal"),
        "observed-transaction-vanishes": ("monotonic-atomic-view",),
        "fractured-read": ("read-atomic",),
        "lost-update": ("cursor-stability", "update-atomic"),
        "G-cursor": ("cursor-stability", "update-atomic"),
        "write-conflict": ("update-atomic",),
        "causal-violation": ("causal-cerone",),
        "G-single": ("consistent-view", "repeatable-read"),
        "G-single-process": ("strong-session-snapshot-isolation",),
        "G-single-realtime": ("strong-snapshot-isolation",),
        "prefix-violation": ("prefix",),
        "long-fork": ("prefix", "repeatable-read"),
        "G-nonadjacent": ("snapshot-isolation", "repeatable-read"),
        "G-nonadjacent-process": ("strong-session-snapshot-isolation",),
        "G-nonadjacent-realtime": ("strong-snapshot-isolation",),
        "G-update": ("update-serializable",),
        "write-skew": ("repeatable-read",),
        "G2-item": ("repeatable-read",),
        "G2-item-process": ("strong-session-serializable",),
        "G2-item-realtime": ("strict-serializable",),
        "no-atomic-order": ("read-atomic", "repeatable-read"),
        "no-causal-order": ("causal-cerone", "repeatable-read"),
        "missed-past-process": ("causal",),
        "no-atomic-order-process": ("strong-session-read-atomic",),
        "no-causal-order-process": ("strong-session-causal-cerone",),
        "no-snapshot-order": ("snapshot-isolation", "repeatable-read"),
        "no-snapshot-order-process": ("strong-session-snapshot-isolation",),
        "no-snapshot-order-realtime": ("strong-snapshot-isolation",),
        "no-serial-order": ("repeatable-read",),
        "no-serial-order-process": ("strong-session-serializable",),
        "no-serial-order-realtime": ("strict-serializable",),
        "monotonic-reads-violation": ("monotonic-reads",),
        "monotonic-writes-violation": ("monotonic-writes",),
        "read-your-writes-violation": ("read-your-writes",),
        "writes-follow-reads-violation": ("writes-follow-reads",),
    }
)

ALLOW_PHANTOMS: Final = frozenset({"repeatable-read", "cursor-stability", "monotonic-atomic-view"})
"""The models above read committed that protect the rows that a scan finds, but not absent ones."""

PHANTOM_NAMES: Final[Mapping[str, str]] = MappingProxyType(
    {
        **{
            kind: f"{kind}-predicate"
            for kind, models in _ITEM_RULES_OUT.items()
            if not ALLOW_PHANTOMS.isdisjoint(models)
        },
        "G2-item": "G2",
        "write-skew": "G2",
        "G2-item-process": "G2-process",
        "G2-item-realtime": "G2-realtime",
        "internal": "PMP",
    }
)
"""The name of an anomaly if it is a *phantom*: if it rests on a row that a scan did not find.

Anomalies that are not listed keep their names, since the same models forbid them either way.
"""


@cache
def implied_by(model: str) -> frozenset[str]:
    """Return ``model`` and every model that it implies."""
    return frozenset({model}).union(*(implied_by(weaker) for weaker in IMPLIES[model]))


def _forbid_as_phantom(kind: str) -> tuple[str, ...]:
    """Return the weakest models that forbid the anomaly ``kind`` and also forbid phantoms."""
    weakest_for_items = _ITEM_RULES_OUT[kind]
    forbidding = {model for model in IMPLIES if not implied_by(model).isdisjoint(weakest_for_items)}
    forbidding -= ALLOW_PHANTOMS

    def is_weakest(model: str) -> bool:
        return model in forbidding and forbidding.isdisjoint(implied_by(model) - {model})

    return tuple(filter(is_weakest, IMPLIES))


RULES_OUT: Final[Mapping[str, tuple[str, ...]]] = MappingProxyType(
    {**_ITEM_RULES_OUT, **{name: _forbid_as_phantom(kind) for kind, name in PHANTOM_NAMES.items()}}
)
"""The weakest models that forbid each anomaly."""


def canonical_model_name(name: str) -> str:
    """Return the canonical name for a model's name or alias, ignoring case.  Raises KeyError."""
    wanted = name.lower().replace("_", "-")
    for known in (*IMPLIES, *ALIASES):
        if known.lower() == wanted:
            return ALIASES.get(known, known)
    raise KeyError(name)


def ruled_out_by(anomalies: Iterable[str]) -> tuple[str, ...]:
    """Return every model that forbids at least one of these anomalies, weakest first."""
    direct = {model for anomaly in anomalies for model in RULES_OUT[anomaly]}
    return sort_by_strength(model for model in IMPLIES if not direct.isdisjoint(implied_by(model)))


def weakest_of(models: Iterable[str]) -> tuple[str, ...]:
    """Return those of ``models`` that imply none of the others."""
    given = frozenset(models)
    return sort_by_strength(model for model in given if len(implied_by(model) & given) == 1)


def strongest_without(ruled_out: Iterable[str]) -> tuple[str, ...]:
    """Return the strongest models that are in neither ``ruled_out`` nor ``UNTESTED``."""
    possible = frozenset(IMPLIES) - frozenset(ruled_out) - UNTESTED
    covered = {weaker for model in possible for weaker in implied_by(model) - {model}}
    return sort_by_strength(possible - covered)


def sort_by_strength(models: Iterable[str]) -> tuple[str, ...]:
    """Sort models weakest first: each comes after all the models that it implies."""
    position = {model: number for number, model in enumerate(IMPLIES)}
    return tuple(sorted(models, key=lambda model: (len(implied_by(model)), -position[model])))


def implied_by_all(names: Iterable[str]) -> set[str]:
    """Return the models that hold if those with these ``names`` do; a name may be an alias."""
    return {model for name in names for model in implied_by(canonical_model_name(name))}
