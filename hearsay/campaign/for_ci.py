"""Write the results of a campaign for CI: a summary as Markdown, and JUnit XML.  No I/O.

A system under test may say anything.  So its words stand only in code spans and code blocks, where
no markup, HTML, link or @mention takes effect, and never in a table, where a "|" would.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from hearsay.campaign import wording
from hearsay.campaign.summary import Ending, FailureGroup, Summary
from hearsay.histories.quantities import format_count
from hearsay.report.wording import visible

SECTION_BYTES_MAX: Final = 100_000
"""The size at which a section is cut.  GitHub shows nothing of a summary above 1 MiB."""
_LINES_MAX: Final = 20
_CHARACTERS_MAX: Final = 2_000
_MARKS: Final = {"valid": "✅", "known": "☑️", "invalid": "❌"}


def markdown(summary: Summary) -> str:
    """Return the verdict, the new failures, the known ones, and what was covered."""
    tested = (f"{_plain(name)} {_code(value)}" for name, value in wording.versions(summary).items())
    head = [
        f"## {_MARKS.get(summary.verdict, '⚠️')} {wording.headline(summary)}",
        " · ".join((f"Campaign {_code(summary.campaign)}", *tested)),
        *([] if summary.ending is Ending.COMPLETE else [f"**{wording.ending(summary)}**"]),
    ]
    failures = ("\n\n".join(filter(None, _failure(group, summary))) for group in summary.groups)
    parts = (
        *head,
        *_bounded(map(_code, wording.warnings(summary))),
        *_bounded(failures),
        *_known(summary),
        "### What was covered",
        "\n".join(_bounded(_covered(summary))),
        _plain(wording.self_test(summary)),
        "All paths lie in the run store, which is `runs/` unless you chose another."
        f" The whole summary is {_code(summary.page)}.",
    )
    return "\n\n".join(filter(None, parts)) + "\n\n"


def markdown_of_error(problem: str) -> str:
    """Return the summary of a campaign that ``problem`` kept from reaching a verdict."""
    said = _block(problem.splitlines()[:_LINES_MAX])
    return f"## ⚠️ No verdict: the campaign could not run.\n\n{said}\n\n"


def _failure(group: FailureGroup, summary: Summary) -> Iterator[str]:
    first = group.members[0]
    title = "New failure" if group.verdict == "invalid" else "Not judged"
    yield f"### {title} in {format_count(group.size, 'run')}: {_code(group.signature)}"
    said = first.sentence.splitlines()[:_LINES_MAX]
    yield _block(said) if len(said) > 1 else _code(first.sentence)
    if group.evidence:
        yield _block(group.evidence)
    if group.story:
        yield from ("The smallest run found that fails in this way:", _block(group.story))
    elif group.verdict == "invalid":
        yield f"It was not shrunk: {_code(group.not_shrunk)}"
    yield f"Repeat the whole run{wording.repetitions(group)}:"
    yield _block([first.command], "sh")
    files = {
        "Report of the shrunk run": group.shrunk_run and f"{group.shrunk_run}/report.html",
        "Report of the whole run": first.run and f"{first.run}/report.html",
        "Test to commit": group.test,
    }
    yield "\n".join(f"- {title}: {_code(path)}" for title, path in files.items() if path)
    if group.entry:
        yield "<details><summary>Accept it as a known failure</summary>"
        yield _plain(wording.where_to_list(summary))
        yield from (_block(group.entry, "toml"), "</details>")


def _known(summary: Summary) -> Iterator[str]:
    if summary.known:
        yield "### Known failures"
        lines = (
            f"- {_code(wording.known_failure(one))}, {wording.sightings(one)}: {_plain(one.reason)}"
            + (f" (report: {_code(f'{one.run}/report.html')})" if one.run else "")
            for one in summary.known
        )
        yield "\n".join(_bounded(lines))


def _covered(summary: Summary) -> Iterator[str]:
    for title, text in wording.tested(summary).items():
        yield f"- {title.capitalize()}: {_code(text)}"
    for one in summary.coverage:
        for title, values in (("Tried", one.reached), ("Not reached", one.not_reached)):
            lists = (f"{_plain(name)} {_code(', '.join(some))}" for name, some in values.items())
            yield from [f"- {title}: {'; '.join(lists)}"] if values else ()
    listed = [cell for cell in summary.table if cell.has_runs and not cell.is_random]
    for world in dict.fromkeys(cell.world for cell in listed):
        workloads = dict.fromkeys(cell.workload for cell in listed if cell.world == world)
        yield f"- Workloads of {world} runs: {_code(', '.join(workloads))}"


def _bounded(parts: Iterable[str]) -> Iterator[str]:
    """Yield the first ``parts`` that fill a section, and then the number of the others."""
    rest = iter(parts)
    size = 0
    for part in rest:
        if size > SECTION_BYTES_MAX:
            yield f"- … and {1 + sum(1 for _ in rest):,} more; `summary.html` has them all."
            return
        size += len(part.encode())
        yield part


def _plain(text: str) -> str:
    """Escape the user's own words; an address in them still becomes a link."""
    escaped = re.sub(r"[\\`*_\[\]<>|~&$]", r"\\\g<0>", _line(text))
    return escaped.replace("@", "@\N{ZERO WIDTH SPACE}")


def _code(text: str) -> str:
    line = _line(text)
    fence = _fence(line, 1)
    return f"`{line}`" if line and fence == "`" else f"{fence} {line} {fence}"


def _block(lines: Iterable[str], language: str = "text") -> str:
    text = "\n".join(map(_line, lines))
    fence = _fence(text, 3)
    return f"{fence}{language}\n{text}\n{fence}"


def _fence(text: str, length_min: int) -> str:
    """Return a row of backticks that no row in ``text`` can close."""
    return "`" * max([length_min, *(len(row) + 1 for row in re.findall("`+", text))])


def _line(text: str) -> str:
    line = visible(text)
    return line if len(line) <= _CHARACTERS_MAX else f"{line[:_CHARACTERS_MAX]}…"
