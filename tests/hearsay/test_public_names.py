"""The public names are a promise: each one is pinned here, resolves, and is documented."""

from __future__ import annotations

import re

import hearsay
from hearsay import generators
from tests.processes import ROOT, python

PUBLIC = """
check run read_regression Result RunResult
System Node Client fault Step in_steps STEP_WORKLOADS find_program
Model Inconclusive Inconsistent Choice Workload Shape option Checker Anomaly Metric
History Op Call freeze Outcome Ok Failed
Indeterminate Read Write CompareAndSet Put Append Add Remove Contains Enqueue Dequeue Increment
Acquire Release GenerateId Transfer Txn Scan Send Poll Commit ListCommitted
HearsayError BadInput UserCodeFailed
EnvironmentFailure ReportError HistoryError MalformedHistory UnreadableHistory MaelstromNetwork
ProgramClient Programs MaelstromClient MaelstromError MalformedAnswer
Inspector Invalid Diagnosis Messages Arrow Evidence Wait
Command Controlled Reconfigurable Replicated Settling Campaign Clients Defaults Files Logs
Status LogEntry generators strategies
"""


def test_public_names_are_pinned() -> None:
    assert vars(hearsay)["__all__"] == dir(hearsay) == sorted(PUBLIC.split())


def test_every_public_class_and_function_has_a_docstring_of_its_own() -> None:
    public = [getattr(module, name) for module in (hearsay, generators) for name in module.__all__]
    # A dataclass without a docstring gets its signature as one.
    bare = [
        exported.__name__
        for exported in public
        if callable(exported)
        and (not exported.__doc__ or exported.__doc__.startswith(f"{exported.__name__}("))
    ]
    assert bare == []


def test_reference_has_every_public_name() -> None:
    page = (ROOT / "docs/reference.md").read_text(encoding="utf-8")
    listed = re.findall(r"^::: hearsay\.(\w+)$", page, re.MULTILINE)
    assert sorted(listed) == dir(hearsay)


def test_importing_hearsay_loads_nothing_else() -> None:
    program = "import hearsay, sys; print([m for m in sys.modules if m.startswith('hearsay.')])"
    assert python("-c", program).strip() == "[]"
