"""A campaign's verdict, its page and its JUnit file."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from html import unescape
from pathlib import Path
from xml.etree import ElementTree as ET

import msgspec
import pytest
from markdown_it import MarkdownIt
from msgspec.structs import replace
from rich.console import Console

from hearsay.base.units import MS, SECOND
from hearsay.campaign.code_changes.code_under_test import CodeUnderTest
from hearsay.campaign.failures.groups import group_findings
from hearsay.campaign.failures.known_failures import KnownFailure
from hearsay.campaign.records import (
    NO_EFFECT,
    TOLERATED,
    CampaignRecord,
    CanaryResult,
    EndReason,
    Record,
    TaskResult,
)
from hearsay.campaign.sampling.values import FAULTS, Choices
from hearsay.campaign.spec import Matrix, Spec
from hearsay.campaign.summary.junit import junit
from hearsay.campaign.summary.markdown import markdown
from hearsay.campaign.summary.summary import (
    Summary,
    is_finished,
    read_summary,
    summarize,
)
from hearsay.campaign.summary.wording import describe_results, overview_lines, warnings
from hearsay.campaign.task import Task
from hearsay.checker.inconclusive.failover import FailoverAttempt
from hearsay.checker.metrics.impact import Impact
from hearsay.checker.metrics.longest_stall import LongestStall
from hearsay.cli.running.campaign_output import print_summary
from hearsay.cli.web.campaign_page import render_campaign_page
from hearsay.histories.cluster.resources import Resource
from hearsay.store.run_warnings import WarningKind
from tests.hearsay.campaign.findings import again, failing, findings, shrunk, task, task_result

CAUGHT = CanaryResult(bug="stale-read", seed=3, found=("linearizable: x",), runs=4, seconds=1.0)
MISSED = CanaryResult(bug="stale-read", seed=None, found=(), runs=50, seconds=1.0)
HOSTILE = "<script>alert('1')</script>\x07\u202e"


def summary(
    *records: Record,
    ending: EndReason = EndReason.COMPLETE,
    canary: str = "stale-read",
    tasks: int = 4,
    entries: tuple[KnownFailure, ...] = (),
    subject: CodeUnderTest | None = None,
    more_tasks: Sequence[Task] = (),
    choices: tuple[Choices, ...] = (),
) -> Summary:
    known = findings(*records)
    record = CampaignRecord(
        file="small.toml",
        text="",
        spec=Spec(matrix=(Matrix(world="simulated", seeds="0..3"),), canary=canary),
        first_fresh=1,
        started="2026-01-02T03:04:05Z",
        commit=None,
        known=entries,
        choices=choices,
        subject=subject or CodeUnderTest(),
    )
    return summarize(
        "small/1",
        record,
        [task(number, live=number == 1) for number in range(tasks)] + list(more_tasks),
        known,
        group_findings(known),
        end_reason=ending,
        ended="2026-01-02T03:04:06Z",
        seconds=12.34,
    )


@pytest.mark.parametrize(
    ("records", "code"),
    [
        ((task_result(0), task_result(1), CAUGHT), 0),
        (
            (
                task_result(0),
                failing(1),
                task_result(2, "environment"),
                task_result(3, "inconclusive"),
                CAUGHT,
            ),
            1,
        ),
        (
            (task_result(0), task_result(2, "environment"), task_result(3, "inconclusive"), CAUGHT),
            4,
        ),
        ((task_result(0), task_result(3, "inconclusive"), CAUGHT), 3),
        ((task_result(0), MISSED), 3),
        ((task_result(0),), 3),
        ((failing(0), MISSED), 1),
        ((CAUGHT,), 3),
    ],
)
def test_the_worst_run_decides_and_a_missed_canary_makes_the_best_unknown(
    records: Sequence[Record], code: int
) -> None:
    assert summary(*records).exit_code == code


@pytest.mark.parametrize(
    ("unaffected", "code", "message"),
    [
        ({0, 2}, 0, "2 runs tested too little, for example because no fault took effect."),
        ({0, 2, 3}, 3, "3 runs, which is more than the permitted 5% of the simulated runs."),
        ({1}, 3, "1 run, which is more than the permitted 5% of the live runs."),
    ],
)
def test_runs_without_effect_are_counted_apart_up_to_a_share(
    unaffected: set[int], code: int, message: str
) -> None:
    runs = [
        task_result(number, "no-effect" if number in unaffected else "valid")
        for number in range(41)
    ]
    made = summary(*runs, CAUGHT, tasks=41)  # Task 1 is live, the other 40 are simulated.
    assert (made.exit_code, made.counts["no-effect"], made.groups) == (code, len(unaffected), ())
    assert message in (describe_results(made)[-len(message) :], *overview_lines(made))
    assert message in render_campaign_page(made)
    tasks = [task(number, live=number == 1) for number in range(41)]
    cases = ET.fromstring(junit(made, tasks, findings(*runs)))  # noqa: S314
    assert len(cases.findall(".//skipped")) == (1 in unaffected)
    errors = [case.attrib["classname"] for case in cases.findall(".//error/..")]
    assert errors == (["campaign"] if code else [])


def test_without_a_canary_none_is_missed() -> None:
    assert summary(task_result(0), task_result(1), canary="none").exit_code == 0


def test_a_campaign_that_was_broken_off_is_unknown_at_best() -> None:
    assert summary(task_result(0), CAUGHT, ending=EndReason.INTERRUPTED).exit_code == 3
    assert summary(failing(0), CAUGHT, ending=EndReason.INTERRUPTED).exit_code == 1


def test_a_campaign_that_made_no_live_run_is_inconclusive() -> None:
    cut_short = summary(task_result(0), task_result(2), CAUGHT, ending=EndReason.BUDGET_SPENT)
    assert cut_short.exit_code == 3
    message = "no violation in 2 runs, but no live run was made."
    assert describe_results(cut_short) == message
    both = summary(
        task_result(0), task_result(1), CAUGHT, ending=EndReason.BUDGET_SPENT
    )  # Task 1 is live.
    assert both.exit_code == 0
    assert describe_results(both) == "no violation in 2 runs (1 live, 1 simulated), 12 s."


def test_a_campaign_that_checked_no_run_with_faults_is_inconclusive() -> None:
    without_faults = [Task.of(2, {"faults": ()}, number=2, live=True)]
    made = summary(task_result(0), task_result(2), CAUGHT, tasks=2, more_tasks=without_faults)
    assert made.exit_code == 3
    assert describe_results(made).endswith(", but no live run with faults reached a verdict.")
    assert (
        summary(
            task_result(0),
            task_result(1),
            task_result(2),
            CAUGHT,
            tasks=2,
            more_tasks=without_faults,
        ).exit_code
        == 0
    )


def test_only_what_came_to_its_end_is_finished(tmp_path: Path) -> None:
    assert not is_finished(tmp_path)
    for ending in EndReason:
        made = summary(task_result(0), ending=ending)
        (tmp_path / "summary.json").write_bytes(msgspec.json.encode(made))
        assert read_summary(tmp_path) == made
        assert is_finished(tmp_path) == (ending.value not in ("interrupted", "error"))
    (tmp_path / "summary.json").write_text("{")
    assert not is_finished(tmp_path)


def test_the_page_says_what_failed_why_and_how_to_see_it_again() -> None:
    made = render_campaign_page(
        summary(
            failing(1, "kill", "pause"),
            failing(2, "kill", "pause"),
            shrunk(1, "kill"),
            again(1, 1),
            again(1, 2, found=""),
            CAUGHT,
        )
    )
    assert "2 of 2 runs (1 live, 1 simulated) failed" in made
    assert "raft: two leaders" in made
    assert "Seen in 2 runs, and in 1 of 2 replays." in made
    assert "0 s  kill" in made
    assert 'href="../../../register/1-shrunk/report.html"' in made
    assert task(1, live=True).command() in made
    assert "found the bug in run 4" in made
    assert "<script" not in made


def test_a_run_that_was_hardly_shrunk_does_not_fill_the_page() -> None:
    (group,) = summary(failing(1, "kill"), shrunk(1, *["kill"] * 200)).groups
    assert group.story[11:] == ("11 s  kill", "... and 188 more steps")


def test_a_missed_canary_is_reported() -> None:
    assert describe_results(summary(task_result(0), task_result(1), MISSED)).endswith(
        "but the self-test failed."
    )
    assert "They missed the bug in 50 runs" in render_campaign_page(summary(task_result(0), MISSED))


@pytest.mark.parametrize("render", [render_campaign_page, markdown])
def test_the_self_test_stands_below_real_failures_and_only_if_there_was_one(
    render: Callable[[Summary], str],
) -> None:
    made = render(summary(failing(0), CAUGHT))
    assert made.index("raft: two leaders") < made.index("self-test") < made.index("not your system")
    assert "self-test" not in render(summary(task_result(0), canary="none")).lower()


def test_text_from_a_run_is_escaped_on_the_page_and_in_xml() -> None:
    hostile = task_result(0, "invalid", (HOSTILE,), message=HOSTILE, run=HOSTILE)
    made = render_campaign_page(summary(hostile))
    assert "<script" not in made
    assert "\x07" not in made
    assert "\u202e" not in made
    cases = junit(summary(hostile), [task(0)], findings(hostile))
    failure = ET.fromstring(cases).find(".//failure")  # noqa: S314  Hearsay wrote this XML.
    assert failure is not None
    assert "<script>" in failure.attrib["message"]


@pytest.mark.parametrize(
    ("verdicts", "tags"),
    [
        ((), ["skipped"]),
        (("no-effect",), ["skipped"]),
        (("no-effect", "valid"), []),
        (("valid", "inconclusive"), ["error"]),
        (("valid", "environment"), ["error"]),
        (("environment", "invalid", "valid"), ["failure"]),
    ],
)
def test_junit_has_the_same_names_whatever_was_run_and_the_worst_run_counts(
    verdicts: tuple[str, ...], tags: list[str]
) -> None:
    fixed = {"schedule": f"/night/{len(verdicts)}/cut.toml", "set": ["sync=no"]}
    tasks = [replace(task(number, seed=number + len(verdicts)), fixed=fixed) for number in range(3)]
    results = findings(*(task_result(*numbered) for numbered in enumerate(verdicts)))
    suite = ET.fromstring(junit(summary(), tasks, results))[0]  # noqa: S314  Hearsay wrote it.
    runs, whole = suite.iter("testcase")
    assert [tag.attrib["name"] for tag in (suite, runs, whole)] == [
        "small",
        "simulated gossip-raft schedule=cut.toml sync=no",
        "the campaign has a verdict",
    ]
    assert [child.tag for child in runs] == tags
    assert suite.attrib["failures"] == str(tags.count("failure"))


@pytest.mark.parametrize("render", [render_campaign_page, markdown])
def test_an_unfinished_shrinking_names_the_command_that_goes_on(
    render: Callable[[Summary], str],
) -> None:
    assert "hearsay shrink" not in render(summary(failing(0), shrunk(0)))
    unfinished = render(summary(failing(0), replace(shrunk(0), is_unfinished=True)))
    assert "Time ran out" in unfinished
    assert "hearsay shrink register/0-shrunk" in unfinished
    beside_known = replace(failing(0), signatures=("a: b", "raft: two leaders"))
    not_begun = render(summary(beside_known))
    assert "too little time" in not_begun
    assert "hearsay shrink register/0 --anomaly " in not_begun


ENTRIES = (
    KnownFailure(signature="raft: lost write", reason="bug 12"),
    KnownFailure(signature="raft: gone", reason="bug 13"),
)
LISTED = replace(task_result(1, "known", run="register/1"), known=(0,))


@pytest.mark.parametrize(
    ("other", "verdict", "code"),
    [
        (task_result(0), "known", 0),
        (replace(LISTED, task=0), "known", 0),
        (failing(0), "invalid", 1),
        (task_result(0, "inconclusive"), "inconclusive", 3),
        (task_result(0, "environment"), "environment", 4),
    ],
)
def test_known_failures_pass_but_are_not_valid(other: Record, verdict: str, code: int) -> None:
    made = summary(LISTED, other, CAUGHT, entries=ENTRIES)
    assert (made.verdict, made.exit_code) == (verdict, code)
    assert "Valid" not in markdown(made)
    assert all(group.signature != "raft: lost write" for group in made.groups)


def test_markdown_shows_the_verdict_then_new_then_known_failures() -> None:
    new = replace(failing(0, "kill"), evidence=("op 3: read 1",))
    made = summary(LISTED, new, shrunk(0, "kill"), CAUGHT, entries=ENTRIES)
    parts = (
        "1 of 2 runs (1 live, 1 simulated) failed, besides 1 with known failures",
        *("op 3: read 1", "0 s  kill", task(0).command(), "register/0-shrunk/report.html"),
        'signature = "raft: two leaders"',
        *("seen in 1 run: bug 12", "not seen this time: bug 13", "What was covered"),
    )
    positions = [markdown(made).index(part) for part in parts]
    assert positions == sorted(positions)
    cases = junit(made, [task(1)], findings(LISTED))
    assert b'<skipped message="known failure (raft: lost write): bug 12"' in cases


def test_every_form_shows_the_conditions_of_a_known_failure() -> None:
    entry = replace(ENTRIES[0], nodes=1, set={"sync": False})
    made = summary(LISTED, entries=(entry,))
    for message in (
        render_campaign_page(made),
        markdown(made),
        junit(made, [task(1)], findings(LISTED)).decode(),
    ):
        assert "raft: lost write if nodes = 1, set.sync = false" in message


@pytest.mark.parametrize("render", [render_campaign_page, markdown])
def test_the_summary_names_only_what_the_runs_tested(render: Callable[[Summary], str]) -> None:
    first = replace(
        task_result(0, faults=("kill",)), checked=("bank",), invariants=("log matching",)
    )
    second = replace(task_result(1), impact=Impact(injected={"pause": 1234}))
    message = render(summary(first, second))
    for tested in (
        "1,234",
        "bank (1 run)",
        "log matching; not checked: a",
    ):
        assert tested in message
    assert "invariants" not in render(summary(task_result(0))).lower()


def attempted(number: int, kind: str = "kill", *, fails_over: bool) -> Record:
    attempt = FailoverAttempt(kind=kind, has_failed_over=fails_over, duration_ns=10**9)
    kinds = frozenset([kind] if fails_over else [])
    impact = Impact(attempts=(attempt,), failovers=len(kinds), failed_over=kinds)
    return replace(task_result(number), impact=impact)


@pytest.mark.parametrize(("fails_over", "code"), [(True, 0), (False, 3)])
def test_a_campaign_needs_a_failover_and_every_form_has_the_same_warnings(
    tmp_path: Path, fails_over: bool, code: int
) -> None:
    runs = attempted(1, fails_over=fails_over), attempted(2, "pause", fails_over=False)
    second = task(2, live=True)
    made = summary(task_result(0), *runs, CAUGHT, tasks=2, more_tasks=[second])
    assert made.exit_code == code
    print_summary(console := Console(record=True, width=1000), made, tmp_path, verbose=True)
    cases = junit(made, [task(1), second], findings(*runs)).decode()
    (warning,) = warnings(made)
    for shown in (
        console.export_text(),
        markdown(made),
        unescape(render_campaign_page(made)),
        cases,
    ):
        assert warning in shown


def test_the_warnings_of_runs_are_counted_by_kind() -> None:
    rate, silent = WarningKind.MISSED_RATE, WarningKind.SILENT_NODE
    first = replace(task_result(0), warnings=(*silent.of(["n0", "n1"]), *rate.of(["14 a second"])))
    made = summary(first, replace(task_result(1), warnings=tuple(rate.of(["9 a second"]))), CAUGHT)
    assert made.exit_code == 0
    assert warnings(made) == [
        "warning: 14 a second (seen in 2 live runs)",
        "warning: n0 (seen in 1 live run)",
    ]
    assert warnings(summary(task_result(0), task_result(1), CAUGHT)) == []


@pytest.mark.parametrize(
    ("answered", "requested", "code"),
    [
        pytest.param(164, 4_000, 3, id="hardly any"),
        pytest.param(400, 40_000, 0, id="slow"),
        pytest.param(40, 100, 0, id="small"),
    ],
)
def test_a_campaign_needs_answers(answered: int, requested: int, code: int) -> None:
    impact = Impact(served_during=10, served_between=answered - 10)
    runs = (
        replace(task_result(number), impact=impact, calls_requested=requested) for number in (0, 1)
    )
    assert summary(*runs, CAUGHT).exit_code == code


def test_the_failover_of_one_system_says_nothing_of_another() -> None:
    other = Task.of(2, {"system": "etcd"}, number=2, live=True)
    runs = task_result(0), attempted(1, fails_over=True), attempted(2, fails_over=False)
    assert summary(*runs, CAUGHT, tasks=2, more_tasks=[other]).exit_code == 3


def test_every_form_names_the_users_commit_and_version_or_is_silent() -> None:
    with_subject = summary(
        task_result(0), subject=CodeUnderTest(commit="abc123+", versions={"db.py": "9.8.7"})
    )
    for render in (
        render_campaign_page,
        markdown,
        lambda made: junit(made, [], findings()).decode(),
    ):
        assert all(word in render(with_subject) for word in ("abc123+", "9.8.7", "Hearsay"))
        assert "commit" not in render(summary(task_result(0))).lower()


@pytest.mark.parametrize(
    "attack",
    [HOSTILE, "` @evil `", "\n```\n# evil\n", "``` | ![evil](x) |", "</details><evil>", "\\", "`"],
)
def test_markdown_shows_hostile_text_only_as_code(attack: str) -> None:
    def shape(text: str) -> list[str]:
        """Return the markup, and the text outside of code."""
        bad = replace(task_result(0, "invalid", (text,), message=text, run=text), evidence=(text,))
        narrative = replace(shrunk(0), story=(text,))
        made = summary(bad, narrative, subject=CodeUnderTest(versions={"db.py": text}))
        tokens = (
            token for one in MarkdownIt().parse(markdown(made)) for token in one.children or [one]
        )
        code = {"fence", "code_inline", "paragraph_open", "paragraph_close"}
        return [f"{token.type} {token.content}" for token in tokens if token.type not in code]

    assert shape(attack) == shape("harmless")


def test_a_reason_is_plain_text() -> None:
    entry = KnownFailure(signature="a: b", reason="<b>x</b> [y](z) @all\n# h")
    html = MarkdownIt().render(markdown(summary(entries=(entry,))))
    assert not [markup for markup in ("<b>", "<a ", "@all", "<h1") if markup in html]


def test_markdown_stays_below_the_limit_of_github() -> None:
    long = "\U0001f600" * 3000
    runs = [replace(failing(n, found=f"a: {n}"), evidence=(long,) * 25) for n in range(20)]
    entries = (KnownFailure(signature=long, reason=long),) * 100
    made = markdown(summary(*runs, tasks=20, entries=entries))
    assert len(made.encode()) < 1 << 20
    assert "19 more" in made
    assert "What was covered" in made


@pytest.mark.parametrize(("verdict", "suggests_limit"), [("valid", True), ("inconclusive", False)])
def test_only_a_valid_campaign_suggests_a_limit_for_stalls(
    verdict: str, *, suggests_limit: bool
) -> None:
    longest = LongestStall(7 * SECOND, ("kill of n0, n1",))
    impact = Impact(longest_stall=longest, majority_stall_ns=1_210 * MS)
    made = summary(task_result(0), replace(task_result(1, verdict), impact=impact), CAUGHT)

    text = " ".join(overview_lines(made))
    assert "stall was 7.0 s without a successful write, during kill of n0, n1." in text
    assert ("always served within 1.3 s (see stall_max_s)." in text) == suggests_limit


def test_a_run_that_overloaded_the_system_is_named_as_such() -> None:
    overloaded = replace(task_result(1, TOLERATED), is_overloaded=True)
    text = " ".join(overview_lines(summary(task_result(0), overloaded, CAUGHT)))
    assert "1 run overloaded the system, so the campaign lowered its rate." in text
    assert "tested too little" not in text


def sampled_task(number: int, faults: tuple[str, ...]) -> Task:
    """Return a live run whose ``faults`` the campaign has chosen."""
    made = Task.of(number, {"workload": "register", "faults": faults}, number=number, live=True)
    return replace(made, choices_index=0, sampled={FAULTS: ",".join(faults)})


def exit_code_with(*later_runs: tuple[Task, TaskResult]) -> int:
    """Return the exit code of a campaign with a valid run in each world, and ``later_runs``."""
    made = summary(
        task_result(0),
        task_result(1),
        *(result for _, result in later_runs),
        CAUGHT,
        tasks=2,
        more_tasks=[later for later, _ in later_runs],
        choices=(Choices(fixed={}, values={}, kinds={}),),
    )
    return made.exit_code


@pytest.mark.parametrize(
    ("verdict", "uses_files", "is_overloaded", "code"),
    [
        pytest.param(TOLERATED, True, False, 3, id="tested too little"),
        pytest.param(TOLERATED, True, True, 0, id="overloaded"),
        pytest.param(NO_EFFECT, True, False, 3, id="the fault missed"),
        pytest.param(NO_EFFECT, False, False, 0, id="the fault cannot apply"),
        pytest.param(TOLERATED, False, False, 3, id="tested too little for another reason"),
    ],
)
def test_only_runs_that_the_campaign_itself_has_wasted_do_not_count_against_it(
    *, verdict: str, uses_files: bool, is_overloaded: bool, code: int
) -> None:
    impact = Impact(used={Resource.FILES: uses_files})
    runs = []
    for number in (2, 3):
        result = replace(task_result(number, verdict), impact=impact, is_overloaded=is_overloaded)
        runs.append((sampled_task(number, ("power",)), result))
    assert exit_code_with(*runs) == code


def test_an_overload_without_faults_explains_no_run_with_faults() -> None:
    runs = [(sampled_task(number, ("kill",)), task_result(number, TOLERATED)) for number in (2, 3)]
    overloaded = replace(task_result(4, TOLERATED), is_overloaded=True)
    assert exit_code_with(*runs, (sampled_task(4, ()), overloaded)) == 3


@pytest.mark.parametrize(("last_verdict", "is_explained"), [(TOLERATED, True), ("valid", False)])
def test_a_campaign_says_so_if_overloads_have_left_it_without_a_live_verdict(
    *, last_verdict: str, is_explained: bool
) -> None:
    overloaded = replace(task_result(1, TOLERATED), is_overloaded=True)
    made = summary(
        task_result(0),
        overloaded,
        task_result(2, last_verdict),
        CAUGHT,
        tasks=2,
        more_tasks=[task(2, live=True)],
    )
    assert ("the campaign overloaded the system" in str(made.inconclusive_reasons)) == is_explained
