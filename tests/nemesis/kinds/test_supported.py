"""The kinds of faults that a system supports follow from what it can do, and from its own."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Any

import pytest

from hearsay import Files, Node, System, fault
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.units import SECOND, Nanos
from hearsay.built_in_cluster.simulated.faults import SIMULATED_FAULTS
from hearsay.nemesis.controls import Capability
from hearsay.nemesis.errors import ImpossiblePlan, MalformedSchedule
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.damage import FlipBit
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import AnyNode, Leader, Role
from hearsay.nemesis.kinds import supported
from hearsay.nemesis.kinds.kinds import faults_of, with_variants
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.nemesis.kinds.supported import Mechanism, catalogue_of
from hearsay.nemesis.planning import toml_schedule
from hearsay.nemesis.planning.plan import plan
from hearsay.nemesis.schedules import schedule
from hearsay.options.options import RunOptions
from hearsay.options.system_table import BUILT_IN
from hearsay.planning.faults import describe_omitted_faults
from hearsay.planning.system_file import load_catalogue, load_system
from tests.fake_system import node_names
from tests.skips import require_clock_faults, require_supervisor
from tests.system_under_test.interface.test_definition import Base, method, system

THREE = node_names(3)


class Store(Base):
    roles = {"router": 1, "shard": 2}
    command = method

    @fault
    def compact(self, node: Node) -> None:
        """The node rewrites
        its table.

        This takes a while.
        """

    @fault(target="router")
    def read_only(self, _: Node) -> Iterator[None]:
        yield


def faults(made: System, kind: str) -> set[str]:
    return set(map(kind_of, faults_of(catalogue_of(made).templates(kind, THREE))))


@pytest.mark.parametrize(
    ("methods", "kind", "expected"),
    [
        ("command", "kill:all", "kill kill:terminate pause"),
        ("address kill start", "kill:all", "kill"),
        ("address pause resume", "kill:rolling", "pause"),
        ("command add_node remove_node", "membership", "membership:remove"),
        ("command transfer_leadership", "membership", "membership:transfer"),
        ("address cut heal", "partition:non-transitive", "partition:non-transitive"),
        ("command", "disk", "disk:full disk:slow disk:fail-sync disk:read-only"),
    ],
)
def test_a_kind_keeps_the_variants_that_are_possible(
    methods: str, kind: str, expected: str
) -> None:
    require_supervisor()
    assert faults(system(**dict.fromkeys(methods.split(), method)), kind) == set(expected.split())


def test_a_missing_method_is_named() -> None:
    with pytest.raises(ImpossiblePlan, match=r"Store needs add_node\(\) and remove_node\(\)"):
        faults(system(command=method), "membership")


def test_faults_that_change_how_a_program_runs_come_only_by_name() -> None:
    require_supervisor()
    made = system(command=method, files=Files(durable=("*.log",)))
    assert faults(made, "power") == {"power"}
    assert "power" not in faults(made, "kill:all")
    assert not {"power", "clock:skew", "crash:torn", "crash", "disk"} & {
        *catalogue_of(made).default_kinds()
    }


def test_all_has_partitions_for_nodes_elsewhere_only_if_they_can_be_cut() -> None:
    assert "partition" not in catalogue_of(system(address=method)).default_kinds()
    routine = catalogue_of(system(address=method, cut=method, heal=method)).default_kinds()
    assert {"partition", "partition:flapping"} <= {*routine}
    assert "partition:slow" not in routine


def test_all_leaves_out_what_needs_more_nodes() -> None:
    routine = catalogue_of(Store()).default_kinds(node_names(1))
    assert {"kill", "compact", "read-only"} <= {*routine}
    assert "partition" not in routine


def test_own_faults_are_planned_and_stored() -> None:
    catalogue = catalogue_of(Store())
    assert catalogue.kinds["compact"].summary == "The node rewrites its table"
    kinds = ("compact", "read-only")
    planned = plan(random.Random(0), kinds, THREE, Nanos(30 * SECOND), catalogue=catalogue)
    assert {(step.fault, step.duration_ns > 0) for step in planned.steps[:-1]} == {
        (Custom(AnyNode(), "compact"), False),
        (Custom(Role("router"), "read-only"), True),
    }
    assert schedule.decode(schedule.encode(planned)) == planned
    catalogue.check(planned)
    with pytest.raises(MalformedSchedule, match="step 0: name: the system has no fault"):
        SIMULATOR_CATALOGUE.check(planned)


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ('kind = "read-only"', Custom(Role("router"), "read-only")),
        ('kind = "read_only"\ntarget = "leader"', Custom(Leader(), "read-only")),
        ('kind = "kill"\ntarget = "role:shard"', Kill(Role("shard"))),
        ('kind = "kill"\ntarget = "shard"', Kill(Role("shard"))),
    ],
)
def test_toml_names_own_faults_and_roles(lines: str, expected: object) -> None:
    read = toml_schedule.read(f"[[fault]]\nat = 1\n{lines}", THREE, catalogue_of(Store()))
    assert read.steps[0].fault == expected


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ('kind = "compat"', "3: kind: .*compact, read-only"),
        ('kind = "compact"\ntarget = "role:proxy"', "4: target: 'proxy' is not .*router, shard"),
        (
            'kind = "crash"\ntarget = "any"\nmoment = "send"',
            "3: kind: crash: Store has no moment 'send'; choose one of any, before-write",
        ),
        ('kind = "crash"\ntarget = "any"\nfiles = "/tmp/*"', "5: files: .* is not a glob"),
        ('kind = "compact"\nlevel = 3', "4: level: unknown field"),
        (
            'kind = "membership:remove"\ntarget = "any"',
            "3: kind: membership:remove: Store needs add_node",
        ),
    ],
)
def test_toml_refuses_what_the_system_lacks(lines: str, message: str) -> None:
    with pytest.raises(MalformedSchedule, match=message):
        toml_schedule.read(f"[[fault]]\nat = 1\n{lines}", THREE, catalogue_of(Store()))


@pytest.mark.parametrize(
    ("name", "target", "message"),
    [
        ("power", "any", "has this name"),
        ("all", "any", "has this name"),
        ("setup", "any", "has this name"),
        ("compact", "boss", "target: 'boss' is not one of leader"),
    ],
)
def test_a_wrong_fault_is_refused_with_its_line(name: str, target: str, message: str) -> None:
    members: dict[str, Any] = {name: fault(target=target)(lambda *_: None)}
    with pytest.raises(BadInput, match=rf"test_supported\.py:\d+.*{message}"):
        catalogue_of(system(command=method, **members))


def test_the_built_in_cluster_earns_every_stock_fault_but_upgrades() -> None:
    require_clock_faults()
    catalogue = catalogue_of(load_system(BUILT_IN))
    stock = SIMULATED_FAULTS.kinds.keys() - with_variants("upgrade")
    assert catalogue.supported().keys() == {*stock, "clock-failover"}
    excluded = catalogue.excluded_kinds(node_names(5))
    assert excluded.pop("it must be named in --faults")
    assert list(excluded.values()) == [["upgrade", "upgrade:rolling", "upgrade:back"]]
    assert "gossip-cut" not in catalogue_of(system(command=method, messages="grpc")).kinds


def test_a_means_is_tried_once_and_only_for_faults_that_need_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    tried: list[bool] = []

    def unsupported_reason() -> str:
        tried.append(True)
        return "the kernel refuses (ask for a newer one)"

    monkeypatch.setattr(
        supported,
        "_mechanisms",
        lambda *_: {Capability.CLOCK: Mechanism("magic", unsupported_reason)},
    )
    catalogue = catalogue_of(Store())
    catalogue.templates("kill", THREE)
    assert not tried
    with pytest.raises(EnvironmentFailure, match=r"clock:skew: the kernel refuses \(ask"):
        catalogue.templates("clock:skew", THREE)
    written = '[[fault]]\nat = 1\nkind = "clock:bump"\ntarget = "any"\noffset = "1 s"'
    with pytest.raises(EnvironmentFailure, match="clock:bump: the kernel refuses"):
        toml_schedule.read(written, THREE, catalogue)
    assert len(tried) == 1
    assert (
        "clock:skew" in catalogue.excluded_kinds(THREE)["the kernel refuses (ask for a newer one)"]
    )


def test_a_kind_says_what_this_machine_keeps_from_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(supported, "SUPERVISOR", Mechanism("magic", lambda: "no magic here"))
    with pytest.raises(EnvironmentFailure, match="disk: no magic here"):
        faults(system(command=method), "disk")
    assert catalogue_of(system(command=method)).describe_missing("kill:all", THREE) == [
        "power: no magic here"
    ]


def test_a_run_says_what_its_kinds_leave_out() -> None:
    options = RunOptions(seed=1, system="etcd", faults=("all", "power"))
    lines = describe_omitted_faults(options, load_catalogue(options))
    assert all(line.startswith("--faults all leaves out ") for line in lines)
    assert any("damage: it must be named in --faults" in line for line in lines)
    assert not any("power" in line for line in lines)
    assert (
        describe_omitted_faults(
            RunOptions(seed=1, system="etcd", faults=("kill",)), load_catalogue(options)
        )
        == []
    )


def test_all_damages_only_a_system_that_tolerates_it() -> None:
    require_supervisor()
    intolerant, tolerant = (
        system(command=method),
        system(command=method, files=Files(tolerates_damage=True)),
    )
    five = {
        "damage:flip-bit",
        "damage:zero-block",
        "damage:truncate",
        "damage:restore",
        "damage:wipe",
    }
    assert faults(intolerant, "damage") == five
    assert five.isdisjoint(faults(intolerant, "disk"))
    assert "damage" not in catalogue_of(intolerant).default_kinds()
    left_out = catalogue_of(intolerant).excluded_kinds(THREE)
    assert left_out["it must be named in --faults, or needs Files(tolerates_damage=...)"] == [
        "damage"
    ]
    assert "damage" in catalogue_of(tolerant).default_kinds()


def test_damage_keeps_to_the_variants_that_a_system_tolerates() -> None:
    made = system(command=method, files=Files(tolerates_damage=("flip-bit", "wipe")))
    assert faults(made, "damage") == {"damage:flip-bit", "damage:wipe"}


def test_a_schedule_may_name_the_files_to_damage() -> None:
    written = '[[fault]]\nat = 1\nkind = "damage:flip-bit"\ntarget = "any"\nfiles = "{}"'
    read = toml_schedule.read(written.format("*.wal"), THREE, catalogue_of(Store()))
    assert schedule.decode(schedule.encode(read)).steps[0].fault == FlipBit(
        AnyNode(), files="*.wal"
    )
    with pytest.raises(MalformedSchedule, match="the simulator damages files only by"):
        toml_schedule.read(written.format("*.wal"), THREE)
    for glob in ("../n1/*", "/etc/*", ".", "a**"):
        with pytest.raises(MalformedSchedule, match=r"5: files: .* is not a glob within"):
            toml_schedule.read(written.format(glob), THREE, catalogue_of(Store()))
