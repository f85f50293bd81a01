"""Enforce the rules on imports that the contracts in importlinter.toml cannot express."""

from __future__ import annotations

import ast
import re
import sys
import tomllib
from collections import defaultdict
from graphlib import CycleError, TopologicalSorter
from itertools import takewhile

import pytest

import hearsay
from tests.tidy.source_tree import ROOT, imports, module_name, nodes, parsed, python_files

NEMESIS, RAFT = "hearsay.nemesis", "hearsay.system_under_test.gossip_raft"
SIMULATION, TABLE = f"{RAFT}.simulation", "hearsay.options.system_table"
FOR_ALL = {"msgspec", *sys.stdlib_module_names}
PUBLIC = {f"hearsay.{name}" for name in dir(hearsay)}
DRIVERS = {"duckdb", "grpc", "psycopg", "redis"}
# The folders outside the package, which import-linter does not read.
MAY_IMPORT = {
    "examples": PUBLIC | {path.stem for path in (ROOT / "examples").rglob("*.py")} | DRIVERS,
    "benchmarks": {"hearsay", "tests", "google.protobuf", "grpc", "grpc_tools", "numpy"}
    | {"coverage", "playwright", "pysyncobj", "rich", "typer"},
}
BY_NAME = re.compile(r"(hearsay\.)?(built_in_cluster|system_under_test\.gossip_raft)\.[\w.:]*")


def _under(name: str, *prefixes: str) -> bool:
    return any(f"{name}.".startswith(f"{prefix}.") for prefix in prefixes)


def _imported_by(package: str) -> set[str]:
    paths = (path for path in python_files() if _under(module_name(path), package))
    return {target for path in paths for _, target in imports(nodes(path))}


@pytest.mark.deep
def test_the_contract_on_libraries_lists_every_library_in_use() -> None:
    settings = tomllib.loads((ROOT / "importlinter.toml").read_text())["tool"]["importlinter"]
    (contract,) = (
        contract for contract in settings["contracts"] if contract.get("id") == "libraries"
    )
    used = {target.partition(".")[0] for target in _imported_by("hearsay")}
    assert used - FOR_ALL == {"hearsay", *contract["forbidden_modules"]}


@pytest.mark.deep
@pytest.mark.parametrize("folder", MAY_IMPORT)
def test_folders_outside_the_package_import_only_what_they_may(folder: str) -> None:
    allowed = (folder, *MAY_IMPORT[folder], *FOR_ALL)
    assert {module for module in _imported_by(folder) if not _under(module, *allowed)} <= {
        "hearsay"
    }


@pytest.mark.deep
def test_only_the_table_of_systems_has_import_paths_of_the_built_in_cluster() -> None:
    found = {
        module_name(path)
        for path in python_files()
        if not _under(module_name(path), RAFT, "hearsay.built_in_cluster", "benchmarks", "tests")
        for node in ast.walk(parsed(path))
        if isinstance(node, ast.Constant) and BY_NAME.fullmatch(str(node.value))
    }
    assert found == {TABLE}


@pytest.mark.deep
def test_the_rooms_of_a_package_import_one_another_in_one_direction() -> None:
    # Only subfolders are checked: the modules next to them hold shared code, or combine them.
    houses: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    folders = {module_name(path.parent / "__init__.py") for path in python_files()}
    for path in python_files():
        module = module_name(path)
        for _, target in imports(nodes(path)):
            if _under(module, SIMULATION) and _under(target, NEMESIS):
                continue  # It is a layer of its own, above the nemesis.
            house = _common_package(module, target)
            one, other = (
                name.removeprefix(f"{house}.").partition(".")[0] for name in (module, target)
            )
            if one != other and {f"{house}.{one}", f"{house}.{other}"} <= folders:
                houses[house][one].add(other)
    for house, rooms in houses.items():
        try:
            TopologicalSorter(rooms).prepare()
        except CycleError as error:
            pytest.fail(f"{house}: {' imports '.join(reversed(error.args[1]))}")


def _common_package(one: str, other: str) -> str:
    pairs = zip(one.split("."), other.split("."), strict=False)
    return ".".join(part for part, _ in takewhile(lambda pair: pair[0] == pair[1], pairs))
