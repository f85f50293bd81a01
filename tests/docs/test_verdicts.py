"""The page on verdicts shows the table that decides them."""

from __future__ import annotations

import re

from hearsay.checker.verdicts.causes import RULES, Cause, Tolerance
from tests.golden_files import GoldenFiles
from tests.processes import ROOT

PAGE = ROOT / "docs" / "verdicts.md"


def row_of(cause: Cause) -> str:
    rule = RULES[cause]
    code = int(rule.exit_code)
    run = "" if cause in (Cause.LITTLE_TESTED, Cause.SELF_TEST_FAILED) else code
    campaign = {
        Tolerance.NEVER: code,
        Tolerance.IN_RANDOM_RUNS: f"tolerated in a random run with faults; otherwise {code}",
        Tolerance.IN_ANY_RUN: "tolerated",
    }
    overload = "tolerated if the campaign chose the rate; else " if rule.is_overload else ""
    return f"| {cause.value} | {rule.description} | {run} | {overload}{campaign[rule.tolerance]} |"


def test_the_section_on_availability_is_short() -> None:
    _, section, *_ = re.split(r"\n## (?:Availability|The longest stall)\n", PAGE.read_text("utf-8"))
    assert len(section.split()) <= 500


def test_the_page_has_every_cause(golden: GoldenFiles) -> None:
    head = ("| cause | meaning | exit code of the run | in a campaign |", "|---|---|---|---|")
    text, count = re.subn(
        r"(<!-- causes -->\n).*?(<!-- end -->)",
        lambda found: "\n".join((found[1], *head, *map(row_of, Cause), "", found[2])),
        PAGE.read_text(encoding="utf-8"),
        flags=re.DOTALL,
    )
    assert count == 1
    golden.check(PAGE, text)
