"""The picture beside a diagnosis shows the step that it tells, and outages name their causes."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from hearsay.analysis.diagnosis.messages import Arrow, Messages
from hearsay.analysis.stored_run import analyze
from hearsay.base.units import MS
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.report.writing import store_verdict
from hearsay.store.store import RunStore
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from hearsay.system_under_test.gossip_raft.simulation.route import LinkNoise
from tests.hearsay.report.html.browser import Opened, Show, browser, opened, show
from tests.hearsay.report.synthetic import invalid_report, skewed_report, synthetic_cluster
from tests.hearsay.stored import store_run

__all__ = ["browser", "show"]  # Fixtures that the tests use by their names.

pytestmark = pytest.mark.browser


def simulated_report(store: Path, plan: SimulatedPlan) -> Path:
    run = store_run(store, simulate(plan))
    store_verdict(RunStore(store), run, analyze(run, Budget()))
    return run.report


def labels(tab: Opened) -> list[str]:
    """Load the page again, and return the texts that it then draws in the picture."""
    tab.page.add_init_script(
        """window.labels = [];
        const { fillText } = CanvasRenderingContext2D.prototype;
        CanvasRenderingContext2D.prototype.fillText = function (text, ...place) {
          if (this.canvas.closest("#moment")) labels.push(text);
          fillText.call(this, text, ...place);
        };"""
    )
    tab.page.reload()
    tab.settle()
    return list(tab.evaluate("() => labels"))


def test_a_read_that_an_audit_caught_is_pictured_and_can_be_opened(
    browser: Browser, tmp_path: Path
) -> None:
    plan = sample_plan(0, {"workload": "register", "nodes": 3, "bug": "stale-read", "time_s": 4.0})
    with opened(browser, simulated_report(tmp_path, plan)) as tab:
        request, reply = tab.page.locator("#step li").all_inner_texts()
        assert "ReadKeys" in request
        assert "Values" in reply
        drawn = labels(tab)
        assert any("ReadKeys" in label for label in drawn)
        assert any("Values" in label for label in drawn)

        tab.page.select_option("#by-f", "write")
        tab.page.locator("figure .go").click()
        key = tab.text("#picked .call").split()[1]
        assert f"ReadKeys {key} " in request
        assert tab.text("#filtered") == "", "no filter hides it"
        assert tab.complaints == []


def test_the_picture_does_not_follow_the_controls_of_the_messages(show: Show) -> None:
    with show(invalid_report()) as tab:
        drawn = set(labels(tab))
        tab.page.goto(f"{tab.page.url}#messages=n2&hidden=client,entries")
        tab.page.locator("#moment").scroll_into_view_if_needed()
        assert set(labels(tab)) == drawn


def test_the_step_of_a_cycle_has_its_name_and_its_label_among_many_messages(show: Show) -> None:
    report = skewed_report()
    ops = [replace_fields(op, node=f"n{op.index}") for op in report.history.ops]
    last = ops[-1]
    exchange = (
        (last.invoked, 3 * MS, "clients", "n1", "the request", last.index),
        (3 * MS, last.completed, "n1", "clients", "the reply", last.index),
    )
    crowd = ((at, at + MS, "clients", "n0", "another", 0) for at in range(0, 4 * MS, MS // 10))
    arrows = [
        Arrow(departed=sent, arrived=arrived, source=a, target=b, kind="client", text=text, op=op)
        for sent, arrived, a, b, text, op in sorted((*exchange, *crowd))
    ]
    messages = Messages(arrows=tuple(arrows), remark="")
    shown = replace(report, history=History.of(ops), cluster=synthetic_cluster(), messages=messages)
    with show(shown) as tab:
        drawn = labels(tab)
        assert {"the request", "the reply"} <= set(drawn)
        assert any(label.startswith("T2 process 1 at n1: txn") for label in drawn)


@pytest.mark.parametrize(("loss", "faults"), [(0.3, ()), (0.0, ("partition",))])
def test_an_outage_names_the_simulator_s_own_packet_loss_but_not_that_of_a_fault(
    browser: Browser, tmp_path: Path, loss: float, faults: tuple[str, ...]
) -> None:
    plan = sample_plan(12, {"workload": "register", "nodes": 3, "faults": faults, "time_s": 8.0})
    network = NetworkOptions(link_noise=LinkNoise(loss=loss))
    plan = replace(plan, simulation=replace(plan.simulation, network=network, rare=0.0))
    with opened(browser, simulated_report(tmp_path, plan)) as tab:
        rows = tab.page.locator("section:has(> h2:text-is('Unavailability')) tbody tr")
        expect(rows.first).to_contain_text("the first leader was elected only at")
        cause = "partition" if faults else "the simulated network itself lost"
        rows.filter(has_text=cause).first.get_by_role("link").click()
        expect(tab.page.locator("#picked")).to_contain_text("No call succeeded for")
        assert cause in tab.text("#picked")
        assert ("packet loss" in "".join(rows.all_inner_texts())) == bool(loss)


def test_the_wrong_answer_has_its_own_link_beside_the_picture_of_an_earlier_step(
    browser: Browser, tmp_path: Path
) -> None:
    options = {"workload": "register", "nodes": 3, "faults": ("partition",), "bug": "stale-read"}
    with opened(browser, simulated_report(tmp_path, sample_plan(1, options))) as tab:
        expect(tab.page.locator("figcaption").first).to_contain_text("the step that the diagnosis")
        link = tab.page.locator("a.wrong-answer").first
        number, node = re.findall(r"op (\d+), from (n\d)", link.inner_text())[0]
        link.click()
        expect(tab.page.locator("#picked")).to_contain_text(f"#{number}")
        assert re.search(rf"answered by\s+{node}", tab.text("#picked"))
