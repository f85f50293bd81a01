"""The one way in which a campaign ends: it keeps its failures, and writes its summaries.

Each step is tried even if an earlier one has failed, and no error outranks a violation.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.base.files import wrap_os_errors
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    indented,
)
from hearsay.base.wall_clock import utc_now
from hearsay.campaign.coordinator import CannotRun, Coordinator
from hearsay.campaign.ending.reserve import Reserve
from hearsay.campaign.failures.earlier_failures import EarlierFailure, update_failures
from hearsay.campaign.failures.regression_tests import write_tests
from hearsay.campaign.records import CampaignDirectory, CampaignRecord, EndReason
from hearsay.campaign.summary.junit import junit, junit_of_error
from hearsay.campaign.summary.markdown import markdown, markdown_of_error
from hearsay.campaign.summary.summary import Summary, retried_failures, summarize
from hearsay.cli.errors import explain_failure
from hearsay.cli.output.printing import print_error
from hearsay.cli.running.campaign_console import CampaignConsole
from hearsay.cli.running.campaign_output import print_summary
from hearsay.cli.web.campaign_page import render_campaign_page

TESTS_OVERTIME_S: Final = 1.0
"""No further test is written this long after the deadline, because the summaries matter more."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Exports:
    """The files that ``--junit`` and ``--markdown`` name."""

    junit: Path | None
    markdown: Path | None

    def write_junit(self, xml: bytes) -> None:
        if self.junit is not None:
            _write_users_file(self.junit, xml, mode="wb")

    def append_markdown(self, text: str) -> None:
        if self.markdown is not None:
            _write_users_file(self.markdown, text.encode(), mode="ab")

    def write_error(self, problem: str) -> None:
        """Report the ``problem`` that has kept a campaign from writing a summary."""
        self.write_junit(junit_of_error(problem))
        self.append_markdown(markdown_of_error(problem))


class CampaignEnd:
    """Runs a campaign to its end, collects the errors on the way, and reports the result."""

    def __init__(
        self, directory: CampaignDirectory, record: CampaignRecord, coordinator: Coordinator
    ) -> None:
        self.results: Final = coordinator.results
        self._directory = directory
        self._record = record
        self._coordinator = coordinator
        self._reason = EndReason.ERROR
        self._summary: Summary | None = None
        self._errors: list[tuple[str, ExitCode]] = []
        """The message and the exit code of each error, in order of time."""

    @property
    def has_violation(self) -> bool:
        return any(result.verdict == "invalid" for result in self.results.by_task.values())

    def run(self) -> None:
        try:
            self._reason = self._coordinator.run()
        except CannotRun as failure:
            self._reason = EndReason.CANNOT_RUN
            self._add_error(failure.error)
        except Exception as error:  # noqa: BLE001  ``report`` prints it.
            self._add_error(error)

    def attempt[T](self, step: Callable[[], T]) -> T | None:
        """Return the result of ``step``; if it fails, note the error and return ``None``."""
        try:
            return step()
        except Exception as error:  # noqa: BLE001  ``report`` prints it.
            self._add_error(error)
            return None

    def _add_error(self, error: Exception) -> None:
        if (explained := explain_failure(error)) not in self._errors:
            self._errors.append(explained)

    def write(self, reserve: Reserve, exports: Exports, failures_file: Path | None) -> None:
        """Write the kept failures, the tests, and the summary in all formats."""
        directory = self._directory
        if failures_file is not None:
            self.attempt(partial(self._keep_failures, failures_file, reserve))

        summary = self._summary = self.attempt(self._summarize)
        if summary is None:
            reserve.release(keep=0)
            self.attempt(directory.flush)
            problem = "\n".join((*self._violations(), *(text for text, _ in self._errors)))
            self.attempt(partial(exports.write_error, problem))
            return

        text = partial(markdown, summary)
        page = partial(render_campaign_page, summary)
        self.attempt(lambda: reserve.write(directory.markdown, text().encode()))
        self.attempt(
            lambda: reserve.write(directory.page, page().encode("utf-8", "xmlcharrefreplace"))
        )
        self.attempt(lambda: reserve.write(directory.junit, self._junit(summary)))

        reserve.release(keep=1)  # These files cannot take the place of a spare one.
        self.attempt(lambda: exports.append_markdown(text()))
        self.attempt(directory.flush)
        self.attempt(lambda: exports.write_junit(self._exported_junit(summary)))

        # This file comes last, because it tells a later start whether the campaign has finished.
        encoded = indented(formats.SUMMARY, summary)
        self.attempt(partial(reserve.write, directory.summary, encoded))

    def report(self, console: CampaignConsole, store: Path, *, verbose: bool) -> ExitCode:
        """Print the summary and the errors, and return the exit code."""
        if self._summary is None:
            for line in self._violations():
                console.print(line, style="bold red")
        elif self.has_violation or self._reason is not EndReason.CANNOT_RUN:
            # If the system does not start, the summary would only repeat the error below.
            self.attempt(partial(print_summary, console, self._summary, store, verbose=verbose))
        if console.failure is not None:
            problem = f"cannot write to standard output: {console.failure.strerror}"
            self._add_error(EnvironmentFailure(problem))
        for message, _ in self._errors:
            print_error(f"hearsay: {message}")

        codes = [code for _, code in self._errors]
        if self._summary is not None:
            codes.append(ExitCode(self._summary.exit_code))
        return ExitCode.INVALID if self.has_violation else worst(codes)

    def _keep_failures(self, file: Path, reserve: Reserve) -> None:
        tasks = self._coordinator.tasks
        new = (
            EarlierFailure.of(group.signature, self._directory.name, tasks[group.first.task])
            for group in self._coordinator.groups()
            if group.is_violation
        )
        retried = retried_failures(self._record, tasks, self.results)
        update_failures(file, retried, new, reserve.write)

    def _summarize(self) -> Summary:
        coordinator = self._coordinator
        # If the system does not start, the records of its runs say why.
        has_own_error = bool(self._errors) and self._reason is not EndReason.CANNOT_RUN
        return summarize(
            self._directory.name,
            self._record,
            coordinator.tasks,
            self.results,
            coordinator.groups(),
            end_reason=self._reason,
            ended=utc_now().strftime("%Y-%m-%dT%H:%M:%SZ"),
            seconds=coordinator.elapsed_s,
            tests=self._write_tests(),
            unplanned=coordinator.planner.unplanned,
            unfinished=coordinator.unfinished,
            stopped=list(coordinator.stopped.summary(coordinator.unfinished, self.results)),
            error=self._errors[0] if has_own_error else None,
        )

    def _write_tests(self) -> dict[int, str]:
        directory, deadline = self._directory, self._coordinator.deadline
        repository = self._record.subject.repository
        tests: dict[int, str] = {}
        for group in self._coordinator.groups():
            if deadline.is_signalled and deadline.seconds_left < -TESTS_OVERTIME_S:
                break
            write = partial(write_tests, directory, directory.store, [group], repository)
            tests |= self.attempt(write) or {}
        return tests

    def _junit(self, summary: Summary) -> bytes:
        return junit(summary, self._coordinator.tasks, self.results)

    def _exported_junit(self, summary: Summary) -> bytes:
        """Return the file for ``--junit``, which must not be green if the exit code is not."""
        if self._errors and summary.exit_code == ExitCode.VALID:
            return junit_of_error(self._errors[0][0])
        return self._junit(summary)

    def _violations(self) -> list[str]:
        """Return a line for each kind of violation, for a campaign that has no summary."""
        groups = (group for group in self._coordinator.groups() if group.is_violation)
        return [f"{group.first.sentence} ({group.first.run})" for group in groups]


def _write_users_file(path: Path, data: bytes, *, mode: str) -> None:
    with wrap_os_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open(mode) as file:
            file.write(data)
