"""Make the part of ``docs/track-record.md`` that comes from ``track_record.toml``."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from statistics import median_low
from typing import Final

from tests.databases.record import Finding, Hunt, Note, Record, Server
from tests.tidy.source_tree import ROOT

PAGE: Final = ROOT / "docs" / "track-record.md"
_BEGIN, _END = "<!-- record: begin -->\n", "<!-- record: end -->\n"
_UNMEASURED: Final = "not measured"


def page_of(record: Record) -> str:
    """Return the text that the page should have."""
    before, rest = PAGE.read_text(encoding="utf-8").split(_BEGIN)
    return "\n".join((before + _BEGIN, "\n\n".join(_parts(record)), "", _END + rest.split(_END)[1]))


def _parts(record: Record) -> Iterator[str]:
    """Yield the headings, tables and paragraphs."""
    findings = record.findings([])
    yield "## Findings"
    yield _table(
        ("row", "system", "finding", "found", "after", "control valid", "campaign"),
        (_summary(record, finding) for finding in findings),
    )
    for finding in findings:
        yield from _details(record, finding)
    yield from _notes("Not reproduced", record, record.not_reproduced)
    yield "## Hunts"
    yield "A hunt is a campaign against a system in its safest settings."
    yield _table(
        ("system", "`hearsay campaign`", "minutes", "runs", "what came of it"),
        (_hunt(record, hunt) for hunt in record.hunt),
    )
    yield from _notes("Open leads", record, record.lead)


def _summary(record: Record, finding: Finding) -> tuple[str, ...]:
    found, after, valid = _UNMEASURED, "", ""
    if tries := record.measured.tries.get(finding.row):
        found, valid = (f"{count} of {tries.runs}" for count in (len(tries.seconds), tries.valid))
        known = [seconds for seconds in tries.seconds if seconds]
        after = f"{median_low(known)} s" if known else ""
    campaign = _UNMEASURED if finding.campaign else "not tried"
    if search := record.measured.searches.get(finding.row):
        campaign = f"{'found' if search.is_found else 'missed'} in {search.seconds} s"
    title = f"[{finding.title}](#row-{finding.row})"
    name = record.servers[finding.server].name
    return str(finding.row), name, title, found, after, valid, campaign


def _details(record: Record, finding: Finding) -> Iterator[str]:
    yield f"### Row {finding.row}"
    yield f"**{finding.title}.** {finding.story.strip()}"
    facts = [f"System: {_origin(record.servers[finding.server])}", f"Source: {finding.source}"]
    if finding.history:
        own = finding.workload and f", to be checked with `--workload '{finding.workload}'`"
        facts.append(f"Report: [a recorded run](databases/histories/{finding.history}){own}")
    yield "\n".join(f"- {fact.strip()}" for fact in facts)
    other = record.servers.get(finding.control_server)
    lines = [
        f"hearsay run {finding.command}",
        f"# The control, with {_origin(other)}:".replace("`", "") if other else "# The control:",
        f"hearsay run {finding.control}",
    ]
    if finding.campaign:
        lines += "# The campaign:", f"hearsay campaign {finding.campaign} --budget 5m"
    yield "\n".join(("<!-- not tested -->", "```sh", *lines, "```"))


def _hunt(record: Record, hunt: Hunt) -> tuple[str, ...]:
    minutes, runs = "", "not run"
    if hunted := record.measured.hunted.get(hunt.key):
        minutes = str(hunted.minutes)
        runs = ", ".join(f"{count} {verdict}" for verdict, count in hunted.verdicts.items())
    return record.servers[hunt.server].name, f"`{hunt.campaign}`", minutes, runs, hunt.result


def _notes(heading: str, record: Record, notes: tuple[Note, ...]) -> Iterator[str]:
    yield f"## {heading}"
    items = (f"- **{record.servers[note.server].name}.** {_line(note.text)}" for note in notes)
    yield "\n".join(items) or "None."


def _origin(server: Server) -> str:
    sources = {
        "Debian 12": " ".join(server.debian),
        "conda-forge": server.conda,
        "PyPI": server.pypi,
    }
    packages = (f"`{names}` from {source}" for source, names in sources.items() if names)
    return f"{server.name} ({', '.join(packages)})"


def _table(head: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    lines = (head, ("---",) * len(head), *rows)
    return "\n".join(f"| {' | '.join(map(_line, cells))} |" for cells in lines)


def _line(text: str) -> str:
    return " ".join(text.split())
