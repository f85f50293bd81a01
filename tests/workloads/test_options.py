"""Options are chosen by name, must be within their limits, and do what they say."""

from __future__ import annotations

import random
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.units import MS, Nanos
from hearsay.built_in_cluster.adapter.client_policy import policy_of
from hearsay.histories.calls.call import Call, CompareAndSet, Increment, Ok, Read, Txn, Write
from hearsay.system_under_test.gossip_raft.core.client_session import ClientPolicy, Retries
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import (
    WORKLOADS,
    clients,
    describe_workload,
    options,
    settings,
    workload,
)
from hearsay.workloads.errors import BadSetting, UnknownWorkload
from hearsay.workloads.generators.base import Limit
from hearsay.workloads.keyed import KeyDistribution, choose_index
from hearsay.workloads.options import Option, Setting
from tests.workloads.generators.simulation import SimulatedCall, simulate


def played(chosen: Workload, calls: int = 1_000) -> list[SimulatedCall]:
    generator = Limit(calls, chosen.generator(random.Random(1)))
    done = simulate(generator, concurrency=4, answer=lambda call, _: (Nanos(MS), answer(call)))
    return sorted(done, key=lambda one: one.invoked)


def answer(call: Call) -> Ok:
    if isinstance(call, Txn):
        return Ok(*((None,) * len(call.micro)))
    return Ok(None) if isinstance(call, Read | CompareAndSet) else Ok()


def test_counters_also_go_down_on_request() -> None:
    chosen = workload("counter", {"decrements-percent": 50, "reads-percent": 0})
    steps = [one.call.by for one in played(chosen) if isinstance(one.call, Increment)]
    assert {*steps} == {*range(-5, 0), *range(1, 6)}


def extremes(option: Option) -> tuple[Setting, ...]:
    """Return all choices of an enum option, or the lowest and a high value of a numeric one."""
    if option.choices:
        return option.choices
    assert option.bounds is not None
    least, most = option.bounds
    return least, min(most, least + 1000)


@pytest.mark.parametrize("name", WORKLOADS)
def test_every_option_can_be_what_it_says_it_may_be(name: str) -> None:
    for option in options(name):
        for setting in extremes(option):
            made = workload(name, {option.name: setting})
            assert settings(name, [f"{option.name}={setting}"]) == {option.name: setting}
            done = simulate(
                Limit(20, made.generator(random.Random(1))),
                concurrency=2,
                answer=lambda call, _: (Nanos(MS), answer(call)),
                calls_max=20,
            )
            assert len(done) == 20 or name == "bank", option


@pytest.mark.parametrize("name", WORKLOADS)
def test_a_setting_that_is_the_default_changes_nothing(name: str) -> None:
    defaults = {option.name: option.default for option in options(name)}
    assert options(workload(name, defaults)) == options(name)


@pytest.mark.parametrize("name", WORKLOADS)
def test_an_option_out_of_bounds_is_refused_by_name(name: str) -> None:
    for option in options(name):
        for wrong in ("", "many", "-1", "1.5", max(option.bounds or [0]) + 1):
            with pytest.raises(BadSetting, match=f"^{option.name}: "):
                settings(name, [f"{option.name}={wrong}"])


@pytest.mark.parametrize(
    ("texts", "problem"),
    [
        (["colour=red"], "colour: unknown option; register has keys-active, "),
        (["keys-active"], "keys-active: has no value; write NAME=VALUE"),
        (["keys-active=1", "keys-active=2"], "keys-active: is given twice"),
        (["keys-active=0"], "keys-active: 0 is not in the range 1 to 1000"),
        (
            ["key-distribution=normal"],
            "key-distribution: 'normal' is not one of uniform, zipf, hot",
        ),
    ],
)
def test_impossible_option_is_refused_in_a_message(texts: list[str], problem: str) -> None:
    with pytest.raises(BadSetting) as caught:
        settings("register", texts)
    assert str(caught.value).startswith(problem)


def test_without_a_workload_there_are_the_options_of_clients() -> None:
    assert settings(None, ["retries=exactly-once"]) == {"retries": "exactly-once"}
    with pytest.raises(BadSetting, match="unknown option; every workload has"):
        settings(None, ["keys-active=3"])


def test_a_stored_setting_that_the_workload_does_not_have_is_refused() -> None:
    with pytest.raises(BadSetting, match="colour: unknown option; lock has"):
        workload("lock", {"colour": "red"})
    with pytest.raises(UnknownWorkload):
        workload("poetry")


def test_clients_repeat_nothing_and_stay_where_they_are_unless_configured() -> None:
    assert policy_of(clients({})) == ClientPolicy(retries=Retries.NONE, round_robin=False)
    chosen = clients({"retries": "exactly-once", "clients": "roaming", "reads-percent": 3})
    assert policy_of(chosen) == ClientPolicy(retries=Retries.EXACTLY_ONCE, round_robin=True)


@pytest.mark.parametrize("percent", [0, 10, 90, 100])
def test_the_share_of_reads_is_the_one_requested(percent: int) -> None:
    calls = [one.call for one in played(workload("list", {"reads-percent": percent}), 3_000)]
    reads = sum(isinstance(call, Read) for call in calls)
    assert abs(reads / len(calls) - percent / 100) < 0.03


@given(count=st.integers(1, 50), number=st.integers(0, 2**32 - 1))
@pytest.mark.parametrize("distribution", KeyDistribution)
def test_a_key_in_use_is_picked(distribution: KeyDistribution, count: int, number: int) -> None:
    assert 0 <= choose_index(distribution, count, number) < count


def test_calls_are_spread_over_keys_as_the_distribution_says() -> None:
    rng = random.Random(5)
    numbers = [rng.getrandbits(32) for _ in range(20_000)]
    shares = {
        distribution: Counter(choose_index(distribution, 4, number) for number in numbers)
        for distribution in KeyDistribution
    }
    for at in range(4):
        assert abs(shares[KeyDistribution.UNIFORM][at] / 20_000 - 1 / 4) < 0.02
        zipf = (1 / (at + 1)) / (1 + 1 / 2 + 1 / 3 + 1 / 4)
        assert abs(shares[KeyDistribution.ZIPF][at] / 20_000 - zipf) < 0.02
        hot = 4 / 5 if at == 0 else 1 / 15
        assert abs(shares[KeyDistribution.HOT][at] / 20_000 - hot) < 0.02


def test_a_hot_key_is_replaced_before_the_others_are() -> None:
    chosen = workload("list", {"key-distribution": "hot", "ops-per-key": 50})
    calls = Counter(one.call.key for one in played(chosen))
    assert sum(count == 50 for count in calls.values()) >= 15
    assert all(calls[f"k{number}"] < 100 for number in range(5))


def test_values_of_a_cas_register_are_few_and_distributed_as_configured() -> None:
    chosen = workload("cas-register", {"values": 3, "value-distribution": "hot"})
    calls = [one.call for one in played(chosen, 2_000)]
    written = Counter(call.value for call in calls if isinstance(call, Write))
    assert set(written) == {1, 2, 3}
    assert written[1] > 3 * (written[2] + written[3])


@pytest.mark.parametrize("name", WORKLOADS)
def test_every_workload_says_what_it_finds_and_what_it_misses(name: str) -> None:
    text = describe_workload(name)
    summary, blank, *rest = text.strip().splitlines()
    assert len(summary) <= 100
    assert summary.endswith(".")
    assert not blank
    assert len(rest) <= 13, "the page of a workload is short"
    assert "\nFinds: " in text
    assert "\nMisses: " in text


def test_an_option_that_is_a_number_is_read_as_one() -> None:
    number = Option(attribute="n", kind=int, bounds=(2, 4))
    assert number.parse("4") == 4
    with pytest.raises(BadSetting, match="n: 5 is not in the range 2 to 4"):
        number.parse(5)
