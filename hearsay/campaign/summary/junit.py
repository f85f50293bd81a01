"""Write the results of a campaign as JUnit XML.

CI keeps the history of a test by its name, and the runs differ every night.  So a test case stands
for all runs that share the user's options, and one more stands for the campaign as a whole.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final
from xml.etree import ElementTree as ET

from hearsay.base.printable import printable
from hearsay.campaign.failures.groups import signature_of
from hearsay.campaign.records import CampaignResults, EndReason, TaskResult
from hearsay.campaign.summary import wording
from hearsay.campaign.summary.summary import Summary
from hearsay.campaign.task import Task
from hearsay.report.wording import describe_planted_bugs

# XML cannot express most control characters, so all texts pass through ``printable``.

_TAGS: Final = {"invalid": "failure", "environment": "error", "inconclusive": "error"}
"""The JUnit element for each verdict that fails a test case, the worst first."""


def junit(summary: Summary, tasks: Sequence[Task], results: CampaignResults) -> bytes:
    """Return the results of a campaign as the contents of a JUnit file.

    The worst run decides a case. Runs without a verdict are errors, so that nobody mistakes them
    for passed tests. A case is skipped if it shows known failures, or has no valid run.
    """
    runs: dict[str, list[tuple[Task, TaskResult]]] = {}
    for task in tasks:
        made = runs.setdefault(task.user_options, [])
        if result := results.by_task.get(task.number):
            made.append((task, result))

    suite = summary.campaign.partition("/")[0]
    cases = [_test_case(summary, suite, name, runs[name]) for name in sorted(runs)]

    problem = ""
    has_failed_case = any(result.verdict in _TAGS for result in results.by_task.values())
    # Otherwise a campaign that made too few runs, or missed its canary, would look green.
    if summary.exit_code and not has_failed_case:
        problem = f"{wording.headline(summary)} {wording.describe_end_reason(summary)}"
        if summary.ending is EndReason.ERROR:
            problem += f" The error: {summary.inconclusive_reasons[0].detail}"

    properties = {"campaign": summary.campaign, **wording.versions(summary)}
    notes = [
        *wording.earlier_lines(summary),
        *wording.stopped_lines(summary),
        *wording.left_out_lines(summary),
        *wording.warnings(summary),
    ]
    return _junit_xml(suite, [*cases, _campaign_case(problem)], properties, notes)


def junit_of_error(problem: str) -> bytes:
    """Return a JUnit file with one error: the ``problem`` that kept a campaign from running."""
    return _junit_xml("campaign", [_campaign_case(problem)], {})


def _campaign_case(problem: str) -> ET.Element:
    case = ET.Element("testcase", classname="campaign", name="the campaign has a verdict", time="0")
    if problem:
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


def _test_case(
    summary: Summary, suite: str, name: str, runs: Sequence[tuple[Task, TaskResult]]
) -> ET.Element:
    results = [result for _, result in runs]
    seconds = sum(result.seconds for result in results)
    case = ET.Element("testcase", classname=suite, name=printable(name), time=f"{seconds:.3f}")
    counts = Counter(result.verdict for result in results)
    known = dict.fromkeys(summary.known[number] for result in results for number in result.known)

    if not counts.keys().isdisjoint(_TAGS):
        case.append(_problem(runs, counts))
    elif known:
        message = "; ".join(
            f"known failure ({wording.describe_known(failure)}): {failure.reason}"
            for failure in known
        )
        ET.SubElement(case, "skipped", message=printable(message))
    elif not counts["valid"]:
        ET.SubElement(case, "skipped", message=wording.format_counts(counts))
    return case


def _problem(runs: Sequence[tuple[Task, TaskResult]], counts: Mapping[str, int]) -> ET.Element:
    """Return the failure or the error of a case, with one example for each signature."""
    failed = []
    for verdict in _TAGS:  # The worst come first.
        failed += [(task, result) for task, result in runs if result.verdict == verdict]
    examples: dict[str, tuple[Task, TaskResult]] = {}
    for task, result in failed:
        examples.setdefault(signature_of(result), (task, result))

    lines = []
    if planted := describe_planted_bugs(task.options.bug for task, _ in failed):
        lines.append(planted)
    for task, result in examples.values():
        lines += (result.sentence, *result.evidence, *result.near_misses)
        lines += (f"run: {result.run or 'not kept'}", f"repeat: {task.command()}", "")
    lines.append(wording.format_counts(counts))

    _, worst = failed[0]
    kind = printable(worst.found[0] if worst.found else worst.verdict)
    problem = ET.Element(_TAGS[worst.verdict], type=kind, message=printable(worst.sentence))
    problem.text = "\n".join(map(printable, lines))
    return problem
