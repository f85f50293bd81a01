"""A user's system must define all required members, and support the faults planned for a run."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import (
    Campaign,
    Client,
    Clients,
    Controlled,
    Defaults,
    Files,
    Logs,
    Node,
    Reconfigurable,
    Replicated,
    System,
)
from hearsay.base.errors import BadInput
from hearsay.base.loading import import_path_of
from hearsay.options.options import RunOptions
from hearsay.options.parsing import parse_options
from hearsay.options.user_objects import UserObjects
from hearsay.planning.defaults import with_defaults
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.interface.definition import recovery_timeout_s
from hearsay.worlds.live.plan import live_options, resolve


class Base(System):
    def connect(self, node: Node) -> Client:
        raise NotImplementedError


def method(_: object, node: Node) -> Any:
    raise NotImplementedError(node)


def system(**members: Any) -> System:
    """Return a system whose class has these methods and attributes."""
    made: System = type("Store", (Base, Replicated, Reconfigurable, Controlled), members)()
    return made


def prepared(made: System, *faults: str, **options: Any) -> RunOptions:
    name = import_path_of(made, System, "system")
    assert name is not None
    run_options = RunOptions(seed=1, system=name, faults=faults, **options)
    return resolve(run_options, objects=UserObjects(system=made)).options


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ({}, "Store needs exactly one of these methods"),
        ({"command": method, "address": method}, "Store needs exactly one of these methods"),
        ({"command": method, "start": method}, "only one of them can start nodes"),
        ({"address": method, "pause": method}, "has pause(), and needs resume(), too"),
        ({"address": method, "cut": method}, "has cut(), and needs heal(), too"),
        ({"command": method, "add_node": method}, "has add_node(), and needs remove_node(), too"),
        ({"command": method, "ports": "client"}, "Store.ports is 'client', not a tuple"),
        ({"command": method, "files": ("*.log",)}, "write Files(durable=('*.log',))"),
        ({"command": method, "logs": "panic:"}, "Store.logs is 'panic:', not a hearsay.Logs"),
        ({"command": method, "refusals": ()}, "write clients = Clients(refusals=...)"),
        ({"command": method, "tolerate_damage": True}, "Files(tolerates_damage=...)"),
        ({"command": method, "default": Defaults(nodes=1)}, "did you mean defaults?"),
        ({"command": method, "is_ready": method}, "did you mean ready?"),
        ({"command": method, "leaders": method}, "did you mean leader?"),
        ({"command": method, "tear_down": method}, "did you mean teardown?"),
        (
            {"command": method, "__init__": lambda self: setattr(self, "restarts_after", ("x",))},
            "write logs = Logs(restarts_after=...)",
        ),
        ({"command": method, "locks_end_with_holder": "yes"}, "is 'yes', not a bool"),
        (
            {"command": method, "locks_end_with_holder": True, "clients": Clients(smart=True)},
            "leave out Clients(smart=True)",
        ),
        ({"command": method, "promises": "much"}, "promises 'much', which is not a known"),
    ],
)
def test_an_incomplete_system_is_refused(members: dict[str, Any], message: str) -> None:
    with pytest.raises(BadInput) as refused:
        prepared(system(**members))
    assert message in str(refused.value)


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Files(durable="*.log"), "Files.durable is '*.log', not a tuple"),
        (lambda: Files(durable=("**.log",)), "relative to the node's directory"),
        (lambda: Files(durable=("../x",)), "relative to the node's directory"),
        (lambda: Files(targets=(1,)), "not a tuple of globs"),  # type: ignore[arg-type]
        (lambda: Files(tolerates_damage=("flip",)), "flip-bit"),
        (lambda: Logs(alarms="panic:"), "Logs.alarms is 'panic:', not a"),
        (lambda: Logs(alarms=("(",)), "Logs.alarms: '(' is not a regular expression"),
        (lambda: Clients(refusals="40001"), "Clients.refusals is '40001', not a tuple"),
        (lambda: Clients(refusals=KeyError), "needs a comma"),  # type: ignore[arg-type]
        (lambda: Clients(roles="router"), "needs a comma"),
        (lambda: Clients(connect_timeout_s=0), "connect_timeout_s is 0"),
        (lambda: Logs(alarms=(b"UP",)), "not a regular expression"),  # type: ignore[arg-type]
        (lambda: Clients(grace_ms="5"), "Clients.grace_ms is '5'"),  # type: ignore[arg-type]
        (lambda: Defaults(options={"burst": 1}), "Defaults.options is"),  # type: ignore[dict-item]
        (lambda: Campaign(nodes=(0,)), "not a tuple of numbers of nodes"),
    ],
)
def test_a_wrong_setting_is_refused_where_it_is_made(
    make: Callable[[], object], message: str
) -> None:
    with pytest.raises(ValueError, match=r".") as refused:
        make()
    assert message in str(refused.value)


class Unreplicated(Base):
    command = method

    def status(self, node: Node) -> None: ...


def test_a_method_of_an_optional_base_is_refused_without_it() -> None:
    message = r"Unreplicated.status \(.*test_definition.py:\d+\) .* inherit from hearsay.Replicated"
    with pytest.raises(BadInput, match=message):
        prepared(Unreplicated())


def test_a_method_that_a_base_class_hides_is_refused() -> None:
    prepared(type("Right", (Unreplicated, Replicated), {})())
    with pytest.raises(BadInput, match="put Unreplicated before Replicated"):
        prepared(type("Wrong", (Replicated, Unreplicated), {})())


@pytest.mark.parametrize(
    ("tolerates", "allowed"),
    [
        (lambda kind: kind != "disk", {"kill"}),
        (lambda kind: kind != "disk:full", {"kill", "disk:slow"}),
        (lambda kind: kind == "disk", {"disk:full", "disk:slow"}),
        (lambda kind: kind == "disk:slow", {"disk:slow"}),
    ],
)
def test_variants_follow_their_kind_unless_they_are_singled_out(
    tolerates: Callable[[str], bool], allowed: set[str]
) -> None:
    allows = Campaign(tolerates=tolerates).allows
    assert set(filter(allows, ("kill", "disk:full", "disk:slow"))) == allowed


class WithHelpers(Base):
    log: bool = False
    durable: bool = False
    port: int = 0

    def command(self, node: Node) -> list[str]:
        return [self.events(node), str(self.port)]

    def events(self, node: Node) -> str:
        return node.name


def test_options_and_helpers_may_resemble_members() -> None:
    prepared(WithHelpers(), settings={"log": "yes", "durable": "yes"})


@pytest.mark.parametrize("given", [{}, {"faults": "kill"}])
def test_an_impossible_fault_is_blamed_on_the_option_only_if_that_was_given(
    given: dict[str, Any], tmp_path: Path
) -> None:
    with pytest.raises(BadInput, match=r"needs kill\(\)") as refused:
        hearsay.run(system(address=method), store=tmp_path, **given)
    assert ("--faults" in str(refused.value)) == bool(given)


def test_nodes_that_run_elsewhere_support_what_their_methods_allow() -> None:
    bare = system(address=method)
    prepared(bare, "slow", "connections:reset", "partition")
    with pytest.raises(BadInput) as refused:
        prepared(bare, "partition", "kill")
    assert "--faults: kill: Store needs kill() and start() for that" in str(refused.value)
    able = system(address=method, kill=method, start=method)
    prepared(able, "kill", "kill:loop", "kill:all", "kill:restart", "all")
    for kind in ("clock:skew", "kill:terminate"):
        with pytest.raises(BadInput, match="Store runs outside Hearsay"):
            prepared(able, kind)


def test_files_are_damaged_only_where_hearsay_runs_the_node() -> None:
    for kind in ("damage:flip-bit", "crash:torn", "power"):
        prepared(system(command=method, files=Files(durable=("*.log",))), kind)
        prepared(system(command=method), kind)
        with pytest.raises(BadInput, match="Store runs outside Hearsay"):
            prepared(
                system(address=method, kill=method, start=method, files=Files(durable=("*.log",))),
                kind,
            )


def test_a_disk_can_be_full_where_hearsay_runs_the_node() -> None:
    prepared(system(command=method), "disk:full")
    with pytest.raises(BadInput, match="Store runs outside Hearsay"):
        prepared(system(address=method, kill=method, start=method), "disk:full")


def test_a_run_remembers_what_its_system_promises_and_how_it_was_set() -> None:
    made = system(
        command=method,
        promises=property(lambda self: self.level),
        level="sequential",
        __annotations__={"level": str},
    )
    assert prepared(made).consistency_model == "sequential"
    assert prepared(made, settings={"level": "regular"}).consistency_model == "regular"
    assert prepared(made, consistency_model="safe").consistency_model == "safe"
    assert "--consistency-model sequential" in prepared(made).command()


@pytest.mark.parametrize("where", ["checks/importing.py", "importing_too:system"])
def test_a_system_may_import_the_modules_of_its_project(
    where: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "checks").mkdir()
    (tmp_path / "checks" / "importing.py").write_text("from beside_it import system")
    (tmp_path / "checks" / "beside_it.py").write_text("from at_the_root import system")
    (tmp_path / "importing_too.py").write_text("from at_the_root import system")
    (tmp_path / "at_the_root.py").write_text(f"from {__name__} import Base\nsystem = Base()")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [one for one in sys.path if one])
    assert isinstance(load_system(where), Base)


def test_a_file_imports_its_neighbours_and_the_driver_whose_name_it_has(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "path", [*sys.path])
    (tmp_path / "neighbour_of_colorsys.py").write_text(f"from {__name__} import Base")
    file = tmp_path / "colorsys.py"
    file.write_text(
        "from colorsys import rgb_to_hsv\nfrom neighbour_of_colorsys import Base\nsystem = Base()"
    )
    assert load_system(str(file)) is load_system(str(file))
    assert hasattr(sys.modules["colorsys"], "rgb_to_hsv")


@pytest.mark.parametrize(
    ("typed", "workload", "nodes"),
    [
        ({"nodes": None}, "mini", 1),
        ({"nodes": 3, "workloads": "register"}, "register", 3),
        ({"system": "etcd"}, "register", 3),
    ],
)
def test_a_system_gives_the_defaults_of_its_runs(
    typed: dict[str, Any], workload: str, nodes: int
) -> None:
    options = live_options(1, parse_options(with_defaults({"system": "mariadb", **typed})))
    assert (options.workload, options.nodes) == (workload, nodes)
    assert f"--workload {workload} --system {options.system} --nodes {nodes}" in options.command()


@pytest.mark.parametrize(
    ("members", "limit_s"),
    [
        ({}, 60),
        ({"start_timeout_s": 90}, 90),
        ({"stall_max_s": 80}, 80),
        ({"recovery_timeout_s": 3, "stall_max_s": 80}, 3),
        ({"recovery_timeout_s": 60.0, "start_timeout_s": 90}, 60),
    ],
)
def test_only_the_default_limit_for_recovery_follows_the_other_limits(
    members: dict[str, float], limit_s: float
) -> None:
    assert recovery_timeout_s(system(**members)) == limit_s
    on_instance = Base()
    vars(on_instance).update(members)
    assert recovery_timeout_s(on_instance) == limit_s
