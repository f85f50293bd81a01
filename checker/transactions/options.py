"""The options of a check of transactions: the kind of history, the models, and assumptions."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final


@dataclass(frozen=True, slots=True)
class HistoryKind:
    """A kind of transactional history.

    Attributes:
        is_list_append: True if reads return lists, and each write appends one element.
        has_all_writes: True if every write is in the history. If not, a value that nobody wrote is
            not an anomaly, since it may come from elsewhere.
    """

    is_list_append: bool
    has_all_writes: bool


WORKLOADS: Final[Mapping[str, HistoryKind]] = MappingProxyType(
    {
        "append": HistoryKind(is_list_append=True, has_all_writes=True),
        "list-append": HistoryKind(is_list_append=True, has_all_writes=True),
        "wr": HistoryKind(is_list_append=False, has_all_writes=True),
        "rw-register": HistoryKind(is_list_append=False, has_all_writes=False),
    }
)
"""The kind of history for each workload name.

A read of a value that nobody wrote is an anomaly, except in "rw-register", where Elle accepts it.
"""


DEFAULT_MODELS: Final = ("strict-serializable",)
