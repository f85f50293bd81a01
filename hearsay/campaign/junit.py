"""Write the results of a campaign as JUnit XML, with a test case for each task, for CI systems."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from xml.etree import ElementTree as ET

from hearsay.campaign.records import CODES, KNOWN, Findings, Ran
from hearsay.campaign.summary import Summary
from hearsay.campaign.task import Task
from hearsay.campaign.wording import versions
from hearsay.report.wording import visible

# XML cannot express most control characters, so all texts pass through ``visible``.
_TAGS: Final = {"invalid": "failure", "inconclusive": "error", "environment": "error"}


def junit(summary: Summary, tasks: Sequence[Task], findings: Findings) -> bytes:
    """Return the results of a campaign as the contents of a JUnit file.

    Runs without a verdict are errors, so that nobody mistakes them for passed tests. Known
    failures, runs in which no fault took effect, and drawn runs that were too disturbed count as
    skipped.
    """
    done = [findings.ran[task.number] for task in tasks if task.number in findings.ran]
    suite = ET.Element(
        "testsuite",
        name=summary.campaign,
        tests=str(len(tasks)),
        failures=str(sum(ran.verdict == "invalid" for ran in done)),
        errors=str(sum(ran.verdict in {"inconclusive", "environment"} for ran in done)),
        skipped=str(len(tasks) - sum(ran.verdict in CODES for ran in done)),
        time=f"{sum(ran.seconds for ran in done):.3f}",
    )
    properties = ET.SubElement(suite, "properties")
    for name, value in versions(summary).items():
        ET.SubElement(properties, "property", name=visible(name), value=visible(value))
    for task in tasks:
        suite.append(_case(summary, task, findings.ran.get(task.number)))
    return _file(suite)


def junit_of_error(problem: str) -> bytes:
    """Return a JUnit file with one error: the ``problem`` that kept a campaign from running."""
    suite = ET.Element("testsuite", name="campaign", tests="1", failures="0", errors="1")
    case = ET.SubElement(suite, "testcase", classname="campaign", name="the campaign runs")
    ET.SubElement(case, "error", message=visible(problem))
    return _file(suite)


def _file(suite: ET.Element) -> bytes:
    root = ET.Element("testsuites", name="hearsay")
    root.append(suite)
    ET.indent(root)
    written: bytes = ET.tostring(root, encoding="utf-8", xml_declaration=True)
    return written + b"\n"


def _case(summary: Summary, task: Task, ran: Ran | None) -> ET.Element:
    world = "live" if task.live else "simulated"
    case = ET.Element(
        "testcase",
        classname=f"{world}.{task.given.get('workload', 'any')}",
        name=visible(task.title),
        time=f"{0.0 if ran is None else ran.seconds:.3f}",
    )
    if ran is None:
        ET.SubElement(case, "skipped", message="the campaign ended before this run")
    elif ran.verdict == KNOWN:
        known = (summary.known[number] for number in ran.known)
        said = "; ".join(f"known failure ({one.finding}): {one.reason}" for one in known)
        ET.SubElement(case, "skipped", message=visible(said))
    elif ran.verdict not in CODES:
        kept = f" (run: {ran.run})" if ran.run else ""
        ET.SubElement(case, "skipped", message=visible(ran.sentence + kept))
    elif ran.verdict in _TAGS:
        kind = visible(ran.found[0] if ran.found else ran.verdict)
        said = visible(ran.sentence)
        problem = ET.SubElement(case, _TAGS[ran.verdict], type=kind, message=said)
        run = ran.run or "not kept"
        lines = (said, *ran.evidence, f"run: {run}", f"repeat: {task.command()}")
        problem.text = "\n".join(map(visible, lines))
    return case
