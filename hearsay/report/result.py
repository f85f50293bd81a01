"""``Result``: the verdict on a history, as ``hearsay.check`` returns it and commands print it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Final

from hearsay.base.errors import BadInput, ReportError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import short_path, wrap_os_errors, write_atomically
from hearsay.base.printable import printable
from hearsay.checker.interface.base import Checker
from hearsay.checker.metrics.metrics import Metric
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, combine
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.report.text import failure_lines, metric_lines
from hearsay.store.verdict_file import encode_verdicts, exit_code_of, verdict_message, verdict_name

if TYPE_CHECKING:
    import networkx as nx

EMBEDDED_OPS_MAX: Final = 20_000
"""A notebook shows the report of a history of at most this many operations, and stores it.

The value is a guess.
"""


@dataclass(frozen=True, slots=True, kw_only=True, repr=False, eq=False)
class Result:
    """The verdict that `check` returns.  It is true only if the history is valid.

    ```python
    verdict = hearsay.check("history.edn", model="register")
    if not verdict:                  # Invalid, or inconclusive.
        print(verdict)               # The sentence, and the operations that prove it.
        verdict.write_report("report.html")
    ```

    Under pytest, a failed `assert verdict` shows the same text.  A notebook shows it with the
    report.

    Attributes:
        verdicts: The verdict of each checker, by its name.
        history: The operations that were checked.
        metrics: What was measured, by name, such as `metrics["msgs-per-op"].value`.
        events: The journal, if the history has one: operations, faults and notes.
        notes: Remarks on how the history was read, and hints.
        warnings: The parts of files that were left out, and the ways in which a run tested less
            than was asked, such as a missed rate.
        command: The command line that repeats the check or the run; "" if there is none.
        report: The path of the HTML report, if one was written.
        no_report: The reason why a report that was due could not be written; else "".
    """

    verdicts: Mapping[str, Verdict]
    history: History
    metrics: Mapping[str, Metric] = field(default_factory=dict)
    events: Sequence[Event] = ()
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    command: str = ""
    report: Path | None = None
    no_report: str = ""
    _title: str = "history"
    _configuration: Mapping[str, object] = field(default_factory=dict)
    _is_timed: bool = True
    _checkers: Sequence[Checker] = ()
    _traces: Mapping[str, Sequence[NodeEvent]] = field(default_factory=dict)

    @property
    def overall(self) -> Verdict:
        """The verdicts of all checkers in one: invalid beats inconclusive, which beats valid."""
        return combine(self.verdicts.values())

    @property
    def word(self) -> str:
        """One of "valid", "invalid" and "inconclusive"."""
        return verdict_name(self.overall)

    @property
    def message(self) -> str:
        """The verdict in one sentence, which begins with "Valid", "Invalid" or "Inconclusive"."""
        return verdict_message(self.overall)

    @property
    def anomalies(self) -> tuple[Anomaly, ...]:
        """The violations, the worst first and then by time; at most ten of each kind."""
        overall = self.overall
        return overall.anomalies if isinstance(overall, Invalid) else ()

    @property
    def signatures(self) -> tuple[str, ...]:
        """The anomalies' signatures, each once: "linearizable: nonlinearizable: stale-read"."""
        return signatures(self.verdicts)

    @property
    def exit_code(self) -> ExitCode:
        """The command's exit code: 0 valid, 1 invalid, 3 inconclusive, 4 if Hearsay failed."""
        return exit_code_of(self.overall)

    def diagnosis_of(self, anomaly: Anomaly) -> Diagnosis:
        """Return the likely cause of one of the `anomalies`; it is empty if none is known."""
        overall = self.overall
        return overall.diagnosis_of(anomaly) if isinstance(overall, Invalid) else NO_DIAGNOSIS

    def to_json(self) -> str:
        """Return the verdict of each checker with its evidence, as `--json` prints it."""
        return encode_verdicts(self.verdicts, self.warnings, self.metrics).decode()

    def dependency_graph(self) -> nx.MultiDiGraph[int]:
        """Return the dependencies between the transactions as a networkx graph (Adya 1999).

        A node is the index of a transaction in the history, and has it as the attribute `op`.  An
        edge from A to B has the attributes `on`, a key of the database, and `kind`:

        | `kind` | meaning |
        |---|---|
        | "ww" | B overwrote a version that A wrote |
        | "wr" | B read a version that A wrote |
        | "rw" | B overwrote a version that A read |

        The graph has the dependencies that reads and writes reveal, and none for the order of a
        process or of real time.  So a history can be invalid although its graph has no cycle.

        Raises:
            BadInput: The history was not checked as one of transactions.
        """
        checker = next(
            (checker for checker in self._checkers if isinstance(checker, TransactionChecker)), None
        )
        if checker is None:
            raise BadInput(
                "only transactions have a dependency graph; use a workload such as list-append"
            )
        from hearsay.checker.transactions.check import infer_dependencies
        from hearsay.checker.transactions.dependency_graph import dependency_graph

        inferred = infer_dependencies(self.history, checker.workload, checker.assumed)
        return dependency_graph(inferred, self.history)

    def write_report(self, path: str | PathLike[str]) -> Path:
        """Write the report, one HTML file that needs no other, and return its path.

        Raises:
            ReportError: It could not be made or written.
        """
        file = Path(path)
        page = self._render_report()
        with wrap_os_errors(file, ReportError):
            write_atomically(file, page.encode("utf-8", "xmlcharrefreplace"))
        return file

    def __bool__(self) -> bool:
        return self.exit_code is ExitCode.VALID

    def __str__(self) -> str:
        text = "\n".join((*self._headlines(), *self._lines()))
        return "\n".join(map(printable, text.split("\n")))

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: {self.exit_code.name.lower()}>"

    def _repr_html_(self) -> str:
        from html import escape

        evidence = escape("\n".join(self._lines()))
        shown = (
            f'<p><strong style="color: {_HTML_COLOURS[self.word]}">'
            f"{'<br>'.join(map(escape, self._headlines()))}</strong></p>"
            f'<pre style="white-space: pre-wrap">{evidence}</pre>'
        )
        if not 0 < len(self.history.ops) <= EMBEDDED_OPS_MAX:
            return shown
        return (
            f"{shown}<details{' open' if self.anomalies else ''}><summary>Report</summary>"
            f'<iframe sandbox="allow-scripts" style="width: 100%; height: 40em; border: 0"'
            f' srcdoc="{escape(self._render_report())}"></iframe></details>'
        )

    def report_lines(self) -> list[str]:
        """Return a line that says where the report is or why there is none, if one was due."""
        if self.no_report:
            return [f"report  none ({self.no_report})"]
        return [] if self.report is None else [f"report  {short_path(self.report)}"]

    def _headlines(self) -> Iterator[str]:
        yield self.message

    def _lines(self) -> Iterator[str]:
        yield from failure_lines(self.verdicts, self.history)
        yield from metric_lines(self.metrics)
        yield from self.notes
        yield from (f"warning: {warning}" for warning in self.warnings)
        yield from self.report_lines()

    def _render_report(self) -> str:
        from hearsay.report.history_report import render_history

        return render_history(
            self.history,
            self.verdicts,
            self.events,
            self._traces,
            title=self._title,
            configuration=self._configuration,
            command=self.command,
            is_timed=self._is_timed,
            metrics=self.metrics,
        )


_HTML_COLOURS: Final = {"valid": "#2e7d32", "invalid": "#d32f2f", "inconclusive": "#b26a00"}
