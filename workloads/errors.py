"""The errors that workloads raise."""

from __future__ import annotations

from collections.abc import Iterable

from hearsay.base.spelling import not_one_of


class WorkloadError(Exception):
    """The base class of all errors that workloads raise."""


class UnknownWorkload(WorkloadError, ValueError):
    """The caller asked for a workload that does not exist."""

    def __init__(self, name: str, known: Iterable[str]) -> None:
        super().__init__(not_one_of(name, known))
        self.name = name


class BadSetting(WorkloadError, ValueError):
    """The caller set an option that does not exist, or set it to an impossible value."""

    def __init__(self, name: str, problem: str) -> None:
        super().__init__(f"{name}: {problem}")
        self.name = name
        self.problem = problem
