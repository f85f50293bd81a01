"""Write the results of a campaign as JUnit XML, with a test case for each run that was made."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final
from xml.etree import ElementTree as ET

from hearsay.campaign import wording
from hearsay.campaign.records import EXIT_CODES, KNOWN, CampaignResults, TaskResult
from hearsay.campaign.summary import Summary
from hearsay.campaign.task import Task
from hearsay.report.wording import printable

# XML cannot express most control characters, so all texts pass through ``printable``.
_TAGS: Final = {"invalid": "failure", "inconclusive": "error", "environment": "error"}


def junit(summary: Summary, tasks: Sequence[Task], results: CampaignResults) -> bytes:
    """Return the results of a campaign as the contents of a JUnit file.

    Runs without a verdict are errors, so that nobody mistakes them for passed tests. Known
    failures, runs in which no fault took effect, and tolerated inconclusive runs count as
    skipped.
    """
    cases = [
        _test_case(summary, it, result)
        for it in tasks
        if (result := results.by_task.get(it.number))
    ]
    # Otherwise a campaign that made too few runs, or missed its canary, would look green.
    if summary.exit_code and not any(
        result.verdict in _TAGS for result in results.by_task.values()
    ):
        cases.append(
            _error_case(f"{wording.headline(summary)} {wording.describe_end_reason(summary)}")
        )
    return _junit_xml(summary.campaign, cases, wording.versions(summary), wording.warnings(summary))


def junit_of_error(problem: str) -> bytes:
    """Return a JUnit file with one error: the ``problem`` that kept a campaign from running."""
    return _junit_xml("campaign", [_error_case(problem)], {})


def _error_case(problem: str) -> ET.Element:
    case = ET.Element("testcase", classname="campaign", name="the campaign has a verdict", time="0")
    ET.SubElement(case, "error", message=printable(problem))
    return case


def _junit_xml(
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
        ET.SubElement(properties, "property", name=printable(name), value=printable(value))
    suite.extend(cases)
    if warnings:
        ET.SubElement(suite, "system-err").text = "\n".join(map(printable, warnings))
    ET.indent(root)
    written: bytes = ET.tostring(root, encoding="utf-8", xml_declaration=True)
    return written + b"\n"


def _test_case(summary: Summary, task: Task, result: TaskResult) -> ET.Element:
    case = ET.Element(
        "testcase",
        classname=f"{task.mode}.{task.given_options.get('workload', 'any')}",
        name=printable(task.title),
        time=f"{result.seconds:.3f}",
    )
    if result.verdict == KNOWN:
        known = (summary.known[number] for number in result.known)
        message = "; ".join(
            f"known failure ({wording.describe_known(one)}): {one.reason}" for one in known
        )
        ET.SubElement(case, "skipped", message=printable(message))
    elif result.verdict not in EXIT_CODES:
        kept = f" (run: {result.run})" if result.run else ""
        ET.SubElement(case, "skipped", message=printable(result.sentence + kept))
    elif result.verdict in _TAGS:
        kind = printable(result.found[0] if result.found else result.verdict)
        message = printable(result.sentence)
        problem = ET.SubElement(case, _TAGS[result.verdict], type=kind, message=message)
        run = result.run or "not kept"
        lines = (message, *result.evidence, f"run: {run}", f"repeat: {task.command()}")
        problem.text = "\n".join(map(printable, lines))
    return case
