"""Make the parts of the documentation that come from ``track_record.toml``.

The track record has one line for each finding, and the page of its database has the details.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from tests.databases.record import Finding, Record, Searches, Server, Sighting, system_of
from tests.tidy.source_tree import ROOT

PAGE: Final = ROOT / "docs" / "track-record.md"
_BEGIN, _END = "<!-- record: begin -->\n", "<!-- record: end -->\n"
_HEADINGS: Final = {
    "new": "New bugs",
    "known": "Known bugs reproduced",
    "limit": "Documented limits",
}


def pages_of(record: Record) -> dict[Path, str]:
    """Return the text that each page should have."""
    parts = {PAGE: list(_overview(record))}
    for finding in record.finding:
        parts.setdefault(_page_of(finding), []).extend(_details(record, finding))
    for seen in record.sighting:
        if not _has_write_up(seen):
            page = next(
                _page_of(finding) for finding in record.finding if finding.server == seen.server
            )
            parts[page].append(
                f"Also seen in {record.servers[seen.server].name}: {seen.title} ({seen.source})."
                f" Command: {seen.repeat}."
            )
    return {page: _filled(page, paragraphs) for page, paragraphs in parts.items()}


def _has_write_up(seen: Sighting) -> bool:
    return "](findings/" in seen.source


def _filled(page: Path, paragraphs: Iterable[str]) -> str:
    before, rest = page.read_text(encoding="utf-8").split(_BEGIN)
    return "\n".join((before + _BEGIN, "\n\n".join(paragraphs), "", _END + rest.split(_END)[1]))


def _page_of(finding: Finding) -> Path:
    """Return the page of a finding's database; ``etcd_lock`` is on the page of ``etcd``."""
    page = PAGE.parent / "databases" / f"{system_of(finding.command)}.md"
    return page if page.exists() else page.with_stem(page.stem.partition("_")[0])


def _overview(record: Record) -> Iterator[str]:
    for group, heading in _HEADINGS.items():
        rows = [
            (one.server, _link(one), one.source, f"`nox -s databases -- {one.name}`")
            for one in record.finding
            if one.group == group
        ]
        rows += [
            (one.server, one.title, one.source, one.repeat)
            for one in record.sighting
            if one.group == group and _has_write_up(one)
        ]
        lines = (f"| {record.servers[key].name} | {' | '.join(cells)} |" for key, *cells in rows)
        yield f"## {heading}"
        yield "\n".join(("| system | finding | source | command |", "|---|---|---|---|", *lines))
    yield from _searches(record)


def _searches(record: Record) -> Iterator[str]:
    measured = [
        (finding, searches)
        for finding in record.finding
        if (searches := record.measured.searches.get(finding.name))
    ]
    campaigns = sum(len(searches.seeds) for _, searches in measured)
    successes = sum(len(searches.seconds) for _, searches in measured)
    origins = dict.fromkeys(str(searches.origin) for _, searches in measured)
    rows = (
        f"| {record.servers[finding.server].name} | {_link(finding)} | `{finding.campaign}` |"
        f" {', '.join(map(str, searches.seeds))} | {_times(searches)} |"
        for finding, searches in measured
    )

    yield "## How soon a campaign reproduces them"
    yield (
        "The commands above name the faults that a finding needs. A campaign is given only the"
        f" system and its settings. It reproduced the finding in {successes} of these {campaigns}"
        f" searches. `nox -s bench -- campaigns --write` measured them {'; and '.join(origins)}."
    )
    header = "| system | finding | options of `hearsay campaign` | seed | reproduced after |"
    yield "\n".join((header, "|---|---|---|---|---|", *rows))


def _times(searches: Searches) -> str:
    misses = len(searches.seeds) - len(searches.seconds)
    times = [f"{seconds} s" for seconds in searches.seconds]
    return ", ".join(times + [f"**not within {searches.budget_s} s**"] * misses)


def _link(finding: Finding) -> str:
    anchor = re.sub(r"[^\w\- ]", "", finding.title.lower()).replace(" ", "-")
    return f"[{finding.title}](databases/{_page_of(finding).name}#{anchor})"


def _details(record: Record, finding: Finding) -> Iterator[str]:
    source = finding.source.replace("](findings/", "](../findings/")
    yield f"## {finding.title}"
    yield f"{' '.join(finding.story.split())} Source: {source}."
    other = record.servers.get(finding.control_server)
    yield "\n".join(
        (
            "```sh",
            f"# {_installed(record.servers[finding.server])}:",
            f"hearsay run {finding.command}",
            f"# The control, with {_installed(other)}:" if other else "# The control:",
            f"hearsay run {finding.control}",
            "```",
        )
    )
    facts = []
    if "examples/" in finding.command:
        facts.append("Run these in a clone, or in the folder that `hearsay docs` names.")
    if tries := record.measured.tries.get(finding.name):
        facts.append(
            f"{len(tries.seconds)} of {tries.runs} runs showed it, and {tries.valid} of"
            f" {tries.runs} controls were valid (measured {tries.origin})."
        )
    if finding.history:
        own = finding.workload and f" (check it with `--workload '{finding.workload}'`)"
        facts.append(f"See [a recorded run](histories/{finding.history}){own}.")
    yield " ".join(facts)


def _installed(server: Server) -> str:
    return f"{server.name} ({server.origin})"
