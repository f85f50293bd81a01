"""Find consistency bugs in replicated systems.  All public names are imported from here.

* ``check`` checks a history, and ``run`` tests a system; both return a ``Result``.
* ``System``, ``Node`` and ``Client`` describe your system; ``fault`` gives it faults of its own.
* ``Read``, ``Write`` ... and your own subclasses of ``Call`` are what a client is asked to do.
  ``Ok``, ``Failed`` and ``Indeterminate`` are the outcomes that it returns.
* A ``Workload`` chooses the calls, perhaps with ``hearsay.generators``.  A ``Model`` says what the
  right answers are, and a checker is a function from a ``History`` to each ``Anomaly`` in it.
* ``hearsay.strategies`` lets Hypothesis generate and shrink schedules of faults for ``run``.

Each name is imported on first use, so that Hearsay's pytest plugin does not slow down unrelated
test sessions.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from hearsay.analysis.diagnosis import Diagnosis
    from hearsay.analysis.inspector import Inspector
    from hearsay.analysis.messages import Arrow, Messages
    from hearsay.base.errors import BadInput, EnvironmentFailure, HearsayError, ReportError
    from hearsay.base.user_errors import UserCodeFailed
    from hearsay.checker.answers import MalformedAnswer
    from hearsay.checker.metrics import Metric
    from hearsay.checker.model import Choice, Inconsistent, Model
    from hearsay.checker.verdict import Anomaly, Invalid
    from hearsay.histories.call import (
        Acquire,
        Add,
        Append,
        Call,
        Commit,
        CompareAndSet,
        Contains,
        Dequeue,
        Enqueue,
        Failed,
        GenerateId,
        Increment,
        Indeterminate,
        ListCommitted,
        Ok,
        Outcome,
        Poll,
        Put,
        Read,
        Release,
        Remove,
        Scan,
        Send,
        Transfer,
        Txn,
        Write,
    )
    from hearsay.histories.cluster.event import Wait
    from hearsay.histories.cluster.poll import LogEntry, Status
    from hearsay.histories.errors import HistoryError, MalformedHistory, UnreadableHistory
    from hearsay.histories.history import History
    from hearsay.histories.op import Op
    from hearsay.histories.values import freeze
    from hearsay.library.check import check
    from hearsay.library.result import Result
    from hearsay.library.run import run
    from hearsay.library.run_result import RunResult
    from hearsay.nemesis.evidence import Evidence
    from hearsay.system_under_test.command import Command
    from hearsay.system_under_test.custom_faults import fault
    from hearsay.system_under_test.maelstrom import MaelstromClient, MaelstromError
    from hearsay.system_under_test.maelstrom_network import MaelstromNetwork
    from hearsay.system_under_test.node import Node
    from hearsay.system_under_test.program_client import ProgramClient
    from hearsay.system_under_test.program_workload import Programs
    from hearsay.system_under_test.programs import find_program
    from hearsay.system_under_test.settings import Campaign, Clients, Defaults, Files, Logs
    from hearsay.system_under_test.steps import STEP_WORKLOADS, Step, in_steps
    from hearsay.system_under_test.system import (
        Client,
        Controlled,
        Reconfigurable,
        Replicated,
        Settling,
        System,
    )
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
    "Campaign",
    "Choice",
    "Client",
    "Clients",
    "Command",
    "Commit",
    "CompareAndSet",
    "Contains",
    "Controlled",
    "Defaults",
    "Dequeue",
    "Diagnosis",
    "Enqueue",
    "EnvironmentFailure",
    "Evidence",
    "Failed",
    "Files",
    "GenerateId",
    "HearsayError",
    "History",
    "HistoryError",
    "Inconsistent",
    "Increment",
    "Indeterminate",
    "Inspector",
    "Invalid",
    "ListCommitted",
    "LogEntry",
    "Logs",
    "MaelstromClient",
    "MaelstromError",
    "MaelstromNetwork",
    "MalformedAnswer",
    "MalformedHistory",
    "Messages",
    "Metric",
    "Model",
    "Node",
    "Ok",
    "Op",
    "Outcome",
    "Poll",
    "ProgramClient",
    "Programs",
    "Put",
    "Read",
    "Reconfigurable",
    "Release",
    "Remove",
    "Replicated",
    "ReportError",
    "Result",
    "RunResult",
    "Scan",
    "Send",
    "Settling",
    "Shape",
    "Status",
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

_MODULES: Final = {
    "base.errors": "BadInput EnvironmentFailure HearsayError ReportError",
    "base.user_errors": "UserCodeFailed",
    "checker.answers": "MalformedAnswer",
    "checker.metrics": "Metric",
    "checker.model": "Choice Inconsistent Model",
    "checker.verdict": "Anomaly Invalid",
    "histories.cluster.event": "Wait",
    "histories.cluster.poll": "LogEntry Status",
    "histories.errors": "HistoryError MalformedHistory UnreadableHistory",
    "histories.history": "History",
    "histories.op": "Op",
    "histories.values": "freeze",
    "analysis.diagnosis": "Diagnosis",
    "analysis.inspector": "Inspector",
    "analysis.messages": "Arrow Messages",
    "library.check": "check",
    "library.run_result": "RunResult",
    "library.result": "Result",
    "library.run": "run",
    "nemesis.evidence": "Evidence",
    "system_under_test.custom_faults": "fault",
    "system_under_test.maelstrom": "MaelstromClient MaelstromError",
    "system_under_test.maelstrom_network": "MaelstromNetwork",
    "system_under_test.command": "Command",
    "system_under_test.node": "Node",
    "system_under_test.program_client": "ProgramClient",
    "system_under_test.program_workload": "Programs",
    "system_under_test.programs": "find_program",
    "system_under_test.settings": "Campaign Clients Defaults Files Logs",
    "system_under_test.steps": "STEP_WORKLOADS Step in_steps",
    "system_under_test.system": ("Client Controlled Reconfigurable Replicated Settling System"),
    "workloads.base": "Workload",
    "workloads.options": "option",
    "workloads.shapes": "Shape",
}
"""The public names in each module, except calls and outcomes, which are in ``histories.call``."""


def __getattr__(name: str) -> Any:
    if name in ("generators", "strategies"):
        return import_module(f"{__name__}.{name}")
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    module = next((at for at, names in _MODULES.items() if name in names.split()), "histories.call")
    globals()[name] = value = getattr(import_module(f"{__name__}.{module}"), name)
    return value


def __dir__() -> list[str]:
    return sorted(__all__)
