"""Write the results of a campaign as JUnit XML, with a test case for each run that was made."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final
from xml.etree import ElementTree as ET

from hearsay.campaign import wording
from hearsay.campaign.records import CODES, KNOWN, Findings, Ran
from hearsay.campaign.summary import Summary
from hearsay.campaign.task import Task
from hearsay.report.wording import visible

# XML cannot express most control characters, so all texts pass through ``visible``.
_TAGS: Final = {"invalid": "failure", "inconclusive": "error", "environment": "error"}


def junit(summary: Summary, tasks: Sequence[Task], findings: Findings) -> bytes:
    """Return the results of a campaign as the contents of a JUnit file.

    Runs without a verdict are errors, so that nobody mistakes them for passed tests. Known
    failures, runs in which no fault took effect, and tolerated inconclusive runs count as
    skipped.
    """
    cases = [_case(summary, it, ran) for it in tasks if (ran := findings.ran.get(it.number))]
    # Otherwise a campaign that made too few runs, or missed its canary, would look green.
    if summary.exit_code and not any(ran.verdict in _TAGS for ran in findings.ran.values()):
        cases.append(_error(f"{wording.headline(summary)} {wording.ending(summary)}"))
    return _file(summary.campaign, cases, wording.versions(summary), wording.warnings(summary))


def junit_of_error(problem: str) -> bytes:
    """Return a JUnit file with one error: the ``problem`` that kept a campaign from running."""
    return _file("campaign", [_error(problem)], {})


def _error(problem: str) -> ET.Element:
    case = ET.Element("testcase", classname="campaign", name="the campaign has a verdict", time="0")
    ET.SubElement(case, "error", message=visible(problem))
    return case


def _file(
    campaign: str,
    cases: Sequence[ET.Element],
    versions: Mapping[str, str],
    warnings: Sequence[str] = (),
) -> bytes:
    root = ET.Element("testsuites", name="hearsay")
    outcomes = Counter(outcome.tag for case in cases for outcome in case)
    suite = ET.SubElement(
        root,
        "testsuite",
        name=campaign,
        tests=str(len(cases)),
        failures=str(outcomes["failure"]),
        errors=str(outcomes["error"]),
        skipped=str(outcomes["skipped"]),
        time=f"{sum(float(case.attrib['time']) for case in cases):.3f}",
    )
    properties = ET.SubElement(suite, "properties")
    for name, value in versions.items():
        ET.SubElement(properties, "property", name=visible(name), value=visible(value))
    suite.extend(cases)
    if warnings:
        ET.SubElement(suite, "system-err").text = "\n".join(map(visible, warnings))
    ET.indent(root)
    written: bytes = ET.tostring(root, encoding="utf-8", xml_declaration=True)
    return written + b"\n"


def _case(summary: Summary, task: Task, ran: Ran) -> ET.Element:
    world = "live" if task.live else "simulated"
    case = ET.Element(
        "testcase",
        classname=f"{world}.{task.given.get('workload', 'any')}",
        name=visible(task.title),
        time=f"{ran.seconds:.3f}",
    )
    if ran.verdict == KNOWN:
        known = (summary.known[number] for number in ran.known)
        said = "; ".join(
            f"known failure ({wording.known_failure(one)}): {one.reason}" for one in known
        )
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
