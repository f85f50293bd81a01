"""Hearsay's public names: all that you need to test your own system.

* ``System``, ``Node`` and ``Client`` describe the system: start with ``help(hearsay.System)``.
* ``Read``, ``Write``, ``CompareAndSet`` ... are the calls (``Call``) that your client is given.
* ``Ok``, ``Failed`` and ``Indeterminate`` are the outcomes (``Outcome``) that it returns.
* ``in_steps`` helps a database client execute a call as single reads and writes (``Step``).
* ``find_program`` finds a database's server, or says which package has it.
* ``MaelstromNetwork`` and ``MaelstromClient`` connect nodes that speak Maelstrom's protocol.
* ``History`` and ``Op`` are operations that happened, which tests can build.
* ``check`` judges a history, and ``run`` tests a system; both return a ``Judgement``.

Each name is imported on first use, so that Hearsay's pytest plugin does not slow down unrelated
test sessions.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from hearsay.checker.base import Choice, Inconsistent, Model
    from hearsay.checker.verdict import Anomaly, Invalid
    from hearsay.errors import BadInput, EnvironmentFailure, HarnessError, ReportError
    from hearsay.histories.call import (
        Acquire,
        Add,
        Append,
        Call,
        CompareAndSet,
        Contains,
        Dequeue,
        Enqueue,
        Failed,
        GenerateId,
        Increment,
        Indeterminate,
        Ok,
        Outcome,
        Poll,
        Put,
        Read,
        Release,
        Remove,
        Send,
        Transfer,
        Txn,
        Write,
    )
    from hearsay.histories.cluster.event import Wait
    from hearsay.histories.errors import HistoryError, MalformedHistory, UnreadableHistory
    from hearsay.histories.history import History
    from hearsay.histories.op import Op
    from hearsay.histories.values import freeze
    from hearsay.judging.diagnosis import Diagnosis
    from hearsay.judging.inspector import Inspector
    from hearsay.judging.messages import Arrow, Messages
    from hearsay.library.check import check
    from hearsay.library.judged_run import JudgedRun
    from hearsay.library.judgement import Judgement
    from hearsay.library.run import run
    from hearsay.mistakes import UserCodeFailed
    from hearsay.nemesis.proxy.messages import InnerCall, Multiplexed
    from hearsay.system_under_test.control import Evidence
    from hearsay.systems.interface.fault import fault
    from hearsay.systems.interface.node import Node
    from hearsay.systems.interface.programs import find_program
    from hearsay.systems.interface.steps import STEP_WORKLOADS, Step, in_steps
    from hearsay.systems.interface.system import Client, System
    from hearsay.systems.maelstrom.client import MaelstromClient, MaelstromError
    from hearsay.systems.maelstrom.network import MaelstromNetwork
    from hearsay.workloads.base import Workload
    from hearsay.workloads.options import option
    from hearsay.workloads.shapes import Shape

__all__ = [
    "STEP_WORKLOADS",
    "Acquire",
    "Add",
    "Anomaly",
    "Append",
    "Arrow",
    "BadInput",
    "Call",
    "Choice",
    "Client",
    "CompareAndSet",
    "Contains",
    "Dequeue",
    "Diagnosis",
    "Enqueue",
    "EnvironmentFailure",
    "Evidence",
    "Failed",
    "GenerateId",
    "HarnessError",
    "History",
    "HistoryError",
    "Inconsistent",
    "Increment",
    "Indeterminate",
    "InnerCall",
    "Inspector",
    "Invalid",
    "JudgedRun",
    "Judgement",
    "MaelstromClient",
    "MaelstromError",
    "MaelstromNetwork",
    "MalformedHistory",
    "Messages",
    "Model",
    "Multiplexed",
    "Node",
    "Ok",
    "Op",
    "Outcome",
    "Poll",
    "Put",
    "Read",
    "Release",
    "Remove",
    "ReportError",
    "Send",
    "Shape",
    "Step",
    "System",
    "Transfer",
    "Txn",
    "UnreadableHistory",
    "UserCodeFailed",
    "Wait",
    "Workload",
    "Write",
    "check",
    "fault",
    "find_program",
    "freeze",
    "in_steps",
    "option",
    "run",
]

_ELSEWHERE: Final = {
    "Invalid": "checker.verdict",
    "Inspector": "judging.inspector",
    "Diagnosis": "judging.diagnosis",
    "Messages": "judging.messages",
    "Arrow": "judging.messages",
    "STEP_WORKLOADS": "systems.interface.steps",
    "Anomaly": "checker.verdict",
    "Shape": "workloads.shapes",
    "Workload": "workloads.base",
    "option": "workloads.options",
    "Evidence": "system_under_test.control",
    "Wait": "histories.cluster.event",
    "Multiplexed": "nemesis.proxy.messages",
    "InnerCall": "nemesis.proxy.messages",
    "Client": "systems.interface.system",
    "MaelstromClient": "systems.maelstrom.client",
    "MaelstromError": "systems.maelstrom.client",
    "MaelstromNetwork": "systems.maelstrom.network",
    "Node": "systems.interface.node",
    "Step": "systems.interface.steps",
    "System": "systems.interface.system",
    "fault": "systems.interface.fault",
    "find_program": "systems.interface.programs",
    "freeze": "histories.values",
    "in_steps": "systems.interface.steps",
    "check": "library.check",
    "run": "library.run",
    "Judgement": "library.judgement",
    "JudgedRun": "library.judged_run",
    **dict.fromkeys(("BadInput", "EnvironmentFailure", "HarnessError", "ReportError"), "errors"),
    **dict.fromkeys(("HistoryError", "MalformedHistory", "UnreadableHistory"), "histories.errors"),
    "UserCodeFailed": "mistakes",
    "Choice": "checker.base",
    "Inconsistent": "checker.base",
    "Model": "checker.base",
    "History": "histories.history",
    "Op": "histories.op",
}
"""The module of each public name, except calls and outcomes, which are in ``histories.call``."""


def __getattr__(name: str) -> Any:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    value = getattr(import_module(f"{__name__}.{_ELSEWHERE.get(name, 'histories.call')}"), name)
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    return sorted(__all__)
