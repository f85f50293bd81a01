"""The web pages: what they show, and what they must never reveal."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec
import pytest

from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.cli.web.app import create_app
from hearsay.cli.web.campaign_page import render_campaign_page
from hearsay.histories.calls.call import Ok, Read, Write
from hearsay.histories.cluster.event import Completed, FaultBegan, FaultEnded, Invoked, Note
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import ProcessId
from hearsay.options.options import RunOptions
from hearsay.store.store import RunDirectory
from tests.checker.verdicts.verdicts import valid
from tests.commands import hearsay_here
from tests.hearsay.campaign.findings import task_result
from tests.hearsay.campaign.summary.test_summary import summary
from tests.hearsay.store.test_index import run_check, stored
from tests.hearsay.stored import store_run
from tests.hearsay.web_client import Client

HOSTILE = "<script>alert(1)</script><img src=x onerror=alert(2)>\x00\u202e'\""
SECRET = "-----BEGIN PRIVATE KEY-----"  # noqa: S105  Not a real key.


@contextmanager
def journal_of(run: RunDirectory) -> Iterator[JournalWriter]:
    with JournalWriter(run.journal) as journal:
        journal.write(Note(time=Nanos(0), text="main phase"))
        journal.write(
            FaultBegan(time=Nanos(1), fault=0, kind="kill", nodes=("n1",), detail=HOSTILE)
        )
        for op, call, values in ((0, Write("x", HOSTILE), ()), (1, Read("x"), (HOSTILE,))):
            begin, end = Nanos(op * 1000 + 10), Nanos(op * 1000 + 500)
            process = ProcessId(0)
            journal.write(Invoked(time=begin, op=op, process=process, call=call))
            outcome = Ok(*values)
            journal.write(Completed(time=end, op=op, process=process, outcome=outcome))
        yield journal


def finished(root: Path, seed: int, **given: object) -> RunDirectory:
    run = stored(root, RunOptions(seed=seed, **given), None)  # type: ignore[arg-type]
    with journal_of(run) as journal:
        journal.write(FaultEnded(time=Nanos(5000), fault=0, evidence=HOSTILE))
    (run.nodes / "n0").mkdir()
    (run.nodes / "n0" / "server.log").write_text(f"first line\n{HOSTILE}\nlast line\n")
    (run.nodes / "n0" / "wal").write_text(SECRET)
    return run


@pytest.fixture
def store(tmp_path: Path) -> Path:
    root = tmp_path / "runs"
    run_check(root, finished(root, 1), valid("2 keys"))
    wrong = finished(root, 2, bug="stale-read", faults=("kill",))
    anomaly = Anomaly(kind="lost", source="s", evidence=(1,), explanation=HOSTILE)
    run_check(root, wrong, Invalid((anomaly,), diagnoses={anomaly: Diagnosis(f"n1 {HOSTILE}")}))
    wrong.report.write_text("<script>report()</script>")
    keys = wrong.path / "certificates"  # As a user's system might make them.
    keys.mkdir()
    (keys / "n0.key").write_text(SECRET)
    (tmp_path / "outside.txt").write_text(SECRET)
    (wrong.path / "schedule.json").symlink_to(tmp_path / "outside.txt")
    return root


@pytest.fixture
def client(store: Path) -> Client:
    return Client(create_app(store))


def name_of(store: Path, seed: int) -> str:
    (path,) = store.glob(f"register/*-{seed}")
    return f"register/{path.name}"


def test_runs_that_failed_are_listed_first_and_can_be_filtered(client: Client, store: Path) -> None:
    run_check(store, finished(store, 3), valid())
    listed = client.get("/").text
    positions = [listed.index(name_of(store, seed)) for seed in (2, 3, 1)]
    assert positions == sorted(positions), "then the newest"
    assert "3 runs" in listed
    for query, expected in (
        ("verdict=valid", {1, 3}),
        ("bug=stale-read", {2}),
        ("bug=none", {1, 3}),
        ("fault=kill&bug=any", {2}),
        ("text=onerror", {2}),
        ("text=stale", {2}),
        ("workload=set", set()),
        ("since=2026-01-03", set()),
        ("verdict=&text=&since=2026-01-02&before=2026-01-03", {1, 2, 3}),
        ("before=2026-01-02", set()),
    ):
        page = client.get(f"/?{query}").text
        assert {seed for seed in (1, 2, 3) if name_of(store, seed) in page} == expected, query


def test_a_long_list_comes_in_pages(tmp_path: Path) -> None:
    for seed in range(60):
        stored(tmp_path, RunOptions(seed=seed), None)
    client = Client(create_app(tmp_path))
    first, second = client.get("/?verdict=not+checked"), client.get("/?page=2")
    assert first.text.count("/report.html") == 50
    assert second.text.count("/report.html") == 10
    assert "51 to 60" in second.text
    (earlier,) = re.findall(r'rel="next" href="([^"]+)"', first.text)
    assert client.get(earlier.replace("&amp;", "&")).text.count("/report.html") == 10


@pytest.mark.parametrize("number", ["0", "x", "1000000000", "0" * 9 + "1" + "9" * 30, "9" * 5_000])
def test_there_is_no_page_of_that_number(client: Client, number: str) -> None:
    assert client.get(f"/?page={number}").status_code == 400


@pytest.mark.deep
def test_a_run_leads_to_its_report_which_is_built_anew(tmp_path: Path) -> None:
    run = store_run(tmp_path, simulate(sample_plan(0, {"bug": "stale-read", "time_s": 2.0})))
    hearsay_here("check", run.path)
    genuine = run.report.read_text()
    run.report.write_text("doctored")
    run.verdict.write_text(verdict := run.verdict.read_text().replace("lease", "doctored"))
    client = Client(create_app(tmp_path))
    (link,) = re.findall(r'class="what"><a href="([^"]+)"', client.get("/").text)
    report = client.get(link)
    assert report.text.replace('<a href="/">All runs <small></small></a>', "") == genuine
    assert (run.report.read_text(), run.verdict.read_text()) == ("doctored", verdict)
    policy = report.headers["content-security-policy"]
    assert policy.startswith("sandbox allow-scripts")
    assert "allow-same-origin" not in policy


def test_nothing_that_came_from_a_history_is_markup(client: Client) -> None:
    for path in (
        "/",
        "/?text=%3Cscript%3Ealert(1)%3C/script%3E",
        "/store/%3Cscript%3Ealert(1)%3C/x",
    ):
        page = client.get(path).text
        assert "<script>alert" not in page, path
        assert "<img" not in page, path
        assert "\u202e" not in page, path
        assert "onerror=alert(2)>" not in page, path


@pytest.mark.parametrize(
    "url",
    [
        "../outside.txt",
        "..%2foutside.txt",
        "%2e%2e/outside.txt",
        "{run}/../../../outside.txt",
        "{run}/schedule.json",
        "{run}/certificates/n0.key",
        "{run}/nodes/n0/wal",
        "{run}/nodes/../certificates/n0.key",
        "{run}/nodes/n0",
        "{run}",
        ".hearsay-index.sqlite",
        "/etc/passwd",
        "%2fetc%2fpasswd",
        "{run}/run.json%00.html",
    ],
)
def test_no_path_leads_to_what_is_not_meant_to_be_seen(
    client: Client, store: Path, url: str
) -> None:
    run = name_of(store, 2)
    client.get("/")  # This creates the index.
    answer = client.get(f"/store/{url.format(run=run)}")
    assert SECRET not in answer.text
    assert answer.status_code in {400, 404}


def test_no_other_spelling_leads_to_a_stored_page(client: Client, store: Path) -> None:
    run = name_of(store, 2)
    (store / run / "test_shrunk.py").symlink_to("report.html")
    for path in ("report.html", "nodes/%2e%2e/report.html", "/report.html", "test_shrunk.py"):
        assert "<script>report()" not in client.get(f"/store/{run}/{path}").text


def test_a_generated_test_is_shown_as_text(client: Client, store: Path) -> None:
    (store / name_of(store, 2) / "test_shrunk.py").write_text("<b>")
    test = client.get(f"/store/{name_of(store, 2)}/test_shrunk.py")
    assert (test.text, test.headers["content-type"]) == ("<b>", "text/plain; charset=utf-8")


def test_every_answer_carries_the_headers_that_keep_it_safe(client: Client) -> None:
    for path in ("/", "/nothing", "/static/hearsay.css", "/runs/a/b"):
        headers = client.get(path).headers
        assert headers["x-content-type-options"] == "nosniff"
        assert headers["referrer-policy"] == "no-referrer"
        policy = headers["content-security-policy"]
        assert "default-src 'none'" in policy
        assert "unsafe" not in policy
        assert "frame-ancestors 'none'" in policy


@pytest.mark.parametrize("host", ["evil.example", "127.0.0.1.evil.example", "", "[::1]:8080"])
def test_a_foreign_name_for_this_machine_is_refused(client: Client, host: str) -> None:
    answer = client.get("/", headers={"host": host})
    assert answer.status_code == 421
    assert "register" not in answer.text


def test_another_site_can_link_here_but_not_read(client: Client) -> None:
    cross = {"sec-fetch-site": "cross-site"}
    assert client.get("/", headers={**cross, "sec-fetch-mode": "no-cors"}).status_code == 403
    assert client.get("/", headers={**cross, "sec-fetch-mode": "navigate"}).status_code == 200


def test_nothing_can_be_changed(client: Client) -> None:
    for method in ("POST", "PUT", "DELETE", "PATCH"):
        assert client.request(method, "/").status_code == 405


def test_a_run_under_way_has_no_report_yet(client: Client, store: Path) -> None:
    with journal_of(stored(store, RunOptions(seed=7), None)):
        assert "running" in client.get("/").text
        assert "still going on" in client.get(f"/store/{name_of(store, 7)}/report.html").text


def test_a_broken_run_says_what_is_wrong(client: Client, store: Path) -> None:
    name = name_of(store, 1)
    (store / name / "journal.jsonl").write_text("nonsense\n")
    assert "not JSON" in client.get(f"/store/{name}/report.html").text
    (store / name / "run.json").write_text("[]")
    assert client.get(f"/store/{name}/report.html").status_code == 422
    assert "unreadable" in client.get("/").text


def test_campaigns_are_listed_and_their_pages_are_built_anew(client: Client, store: Path) -> None:
    assert "no campaigns yet" in client.get("/campaigns").text
    folder = store / "campaigns" / "nightly" / "20260102T030405Z"
    folder.mkdir(parents=True)
    (folder / "campaign.json").write_text("{}")
    (folder / "summary.html").write_text("<p>doctored")
    assert "nightly/20260102T030405Z" in client.get("/campaigns").text
    url = "/store/campaigns/nightly/20260102T030405Z/summary.html"
    assert client.get(url).status_code == 404
    made = summary(task_result(0))
    (folder / "summary.json").write_bytes(msgspec.json.encode(made))
    assert client.get(url).text == render_campaign_page(made, is_served=True)


def test_a_store_without_runs_says_how_to_make_one(tmp_path: Path) -> None:
    client = Client(create_app(tmp_path), "localhost:1")
    assert "hearsay run" in client.get("/").text
