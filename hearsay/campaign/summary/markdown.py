"""Write the summary of a campaign as Markdown, for CI.  No I/O.

A system under test may say anything.  So its output stands only in code spans and code blocks,
where no markup, HTML, link or @mention takes effect, and never in a table, where a "|" would.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from hearsay.base.printable import printable
from hearsay.campaign.records import EndReason
from hearsay.campaign.summary import wording
from hearsay.campaign.summary.summary import FailureGroup, Summary

SECTION_BYTES_MAX: Final = 100_000
"""The size at which a section is cut.  GitHub shows nothing of a summary above 1 MiB."""
_LINES_MAX: Final = 20
_CHARACTERS_MAX: Final = 2_000
_VERDICT_ICONS: Final = {"valid": "✅", "known": "☑️", "invalid": "❌"}


def markdown(summary: Summary) -> str:
    """Return the verdict, the new failures, warnings, known failures, and what was covered."""
    failures = (
        "\n\n".join(filter(None, _failure_section(group, summary))) for group in summary.groups
    )
    parts = (
        *_heading(summary),
        *_truncate_section(failures),
        *_warnings_section(summary),
        *_known_section(summary),
        *_earlier_section(summary),
        "### What was covered",
        "\n".join(_truncate_section(_coverage_lines(summary))),
        "\n".join(_truncate_section(_fault_table(summary))),
        _escape(wording.describe_canary(summary)),
        (
            "All paths are relative to the run store, which is `runs/` by default. The"
            f" full summary is {_code_span(summary.page)}."
        ),
    )
    return "\n\n".join(filter(None, parts)) + "\n\n"


def markdown_of_error(problem: str) -> str:
    """Return the summary of a campaign that ``problem`` kept from reaching a verdict."""
    message = _code_block(problem.splitlines()[:_LINES_MAX])
    return f"## ⚠️ No verdict: the campaign could not run.\n\n{message}\n\n"


def _heading(summary: Summary) -> Iterator[str]:
    yield _escape(wording.planted_bugs(summary))
    yield f"## {_VERDICT_ICONS.get(summary.verdict, '⚠️')} {wording.headline(summary)}"

    versions = wording.versions(summary)
    tested = (f"{_escape(name)} {_code_span(value)}" for name, value in versions.items())
    yield " · ".join((f"Campaign {_code_span(summary.campaign)}", *tested))
    if summary.ending is not EndReason.COMPLETE:
        yield f"**{wording.describe_end_reason(summary)}**"
    undone = (*wording.stopped_lines(summary), *wording.left_out_lines(summary))
    yield "\n".join(_truncate_section(f"- {_code_span(line)}" for line in undone))


def _failure_section(group: FailureGroup, summary: Summary) -> Iterator[str]:
    first = group.members[0]
    title = "New failure" if group.verdict == "invalid" else "No verdict"
    yield f"### {title}: {_code_span(group.signature)}"
    lines = first.sentence.splitlines()[:_LINES_MAX]
    yield _code_block(lines) if len(lines) > 1 else _code_span(first.sentence)
    if group.evidence:
        yield _code_block(group.evidence)
    if group.story:
        yield from ("The smallest run found that fails in this way:", _code_block(group.story))
    yield _code_span(wording.describe_repeatability(group))
    yield from map(_code_span, group.near_misses)

    if group.shrink_arguments:
        yield from ("Go on shrinking it:", _code_block([wording.shrink_command(group)], "sh"))
    yield "Repeat the whole run:"
    yield _code_block([first.command], "sh")

    files = {
        "Report of the shrunk run": group.shrunk_run and f"{group.shrunk_run}/report.html",
        "Report of the whole run": first.run and f"{first.run}/report.html",
        "Test to commit": group.test,
    }
    yield "\n".join(f"- {title}: {_code_span(path)}" for title, path in files.items() if path)
    if group.entry:
        yield "<details><summary>Accept it as a known failure</summary>"
        yield _escape(wording.known_file_hint(summary))
        yield from (_code_block(group.entry, "toml"), "</details>")


def _warnings_section(summary: Summary) -> Iterator[str]:
    if warnings := wording.warnings(summary):
        yield "### Warnings"
        yield from _truncate_section(map(_code_span, warnings))


def _known_section(summary: Summary) -> Iterator[str]:
    if summary.known:
        yield "### Known failures"
        lines = (
            f"- {_code_span(wording.describe_known(failure))},"
            f" {wording.describe_occurrences(failure)}: {_escape(failure.reason)}"
            + (f" (report: {_code_span(f'{failure.run}/report.html')})" if failure.run else "")
            for failure in summary.known
        )
        yield "\n".join(_truncate_section(lines))


def _earlier_section(summary: Summary) -> Iterator[str]:
    if summary.earlier:
        yield "### Earlier failures"
        lines = (f"- {_code_span(line)}" for line in wording.earlier_lines(summary))
        yield "\n".join(_truncate_section(lines))


def _coverage_lines(summary: Summary) -> Iterator[str]:
    yield from (f"- {_code_span(line)}" for line in wording.overview_lines(summary))
    for title, text in wording.detail_rows(summary).items():
        yield f"- {title.capitalize()}: {_code_span(text)}"


def _fault_table(summary: Summary) -> Iterator[str]:
    if rows := wording.fault_rows(summary):
        yield from ("| fault | injected | without effect |", "|---|---:|---:|")
        for row in rows:
            yield f"| {_escape(row.kind)} | {row.injected:,} | {row.ineffective:,} |"


def _truncate_section(parts: Iterable[str]) -> Iterator[str]:
    """Yield the first ``parts`` that fill a section, and then the number of the others."""
    rest = iter(parts)
    size = 0
    for part in rest:
        if size > SECTION_BYTES_MAX:
            yield f"- … and {1 + sum(1 for _ in rest):,} more; `summary.html` has them all."
            return
        size += len(part.encode())
        yield part


def _escape(text: str) -> str:
    """Escape the user's own text; an address in it still becomes a link."""
    escaped = re.sub(r"[\\`*_\[\]<>|~&$]", r"\\\g<0>", _sanitize_line(text))
    return escaped.replace("@", "@\N{ZERO WIDTH SPACE}")


def _code_span(text: str) -> str:
    line = _sanitize_line(text)
    fence = _fence(line, 1)
    return f"`{line}`" if line and fence == "`" else f"{fence} {line} {fence}"


def _code_block(lines: Iterable[str], language: str = "text") -> str:
    text = "\n".join(map(_sanitize_line, lines))
    fence = _fence(text, 3)
    return f"{fence}{language}\n{text}\n{fence}"


def _fence(text: str, length_min: int) -> str:
    """Return a row of backticks that no row in ``text`` can close."""
    return "`" * max([length_min, *(len(row) + 1 for row in re.findall("`+", text))])


def _sanitize_line(text: str) -> str:
    line = printable(text)
    return line if len(line) <= _CHARACTERS_MAX else f"{line[:_CHARACTERS_MAX]}…"
