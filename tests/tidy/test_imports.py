"""Enforce which package may import which (see ARCHITECTURE.md). The rules are data in this file."""

from __future__ import annotations

import ast
import re
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import takewhile

import pytest

import hearsay
from tests.tidy.source_tree import ROOT, imports, module_name, nodes, parsed, python_files, relative

BASE, HISTORIES, CHECKER = "hearsay.base", "hearsay.histories", "hearsay.checker"
WORKLOADS, SYSTEM, NEMESIS = "hearsay.workloads", "hearsay.system_under_test", "hearsay.nemesis"
RAFT, DATABASES = f"{SYSTEM}.gossip_raft", f"{SYSTEM}.databases"
PROCESSES, HOLDS = f"{SYSTEM}.processes", f"{SYSTEM}.nodes.holds"
CORE, PORTS, HOST = f"{RAFT}.core", f"{RAFT}.ports", f"{RAFT}.host"
RUNTIME, SIMULATION, MUTANTS = f"{RAFT}.runtime", f"{RAFT}.simulation", f"{RAFT}.mutants"
PROTOS, LAB, TABLE = "hearsay.protos", "hearsay.lab", "hearsay.runs.system_table"
PUBLIC = {f"hearsay.{name}" for name in (*hearsay.__all__, "generators", "strategies")}
GRPC = {"grpc", "google.protobuf"}
# What a node of the built-in cluster shares with the harness: the format of its trace.
OF_A_NODE = {BASE, f"{HISTORIES}.cluster.trace"}
# What faults impose on links, disks and clocks, as data.
CONDITIONS = {f"{NEMESIS}.{name}" for name in ("conditions", "links.conditions")}

# The longest prefix applies. All may import themselves, msgspec and the pure standard library.
MAY_IMPORT: dict[str, set[str]] = {
    BASE: {"numba", "numpy", "starlette"},
    HISTORIES: {BASE, "numpy"},
    f"{HISTORIES}.table": {BASE, HISTORIES, "pandas"},
    CHECKER: {BASE, HISTORIES, "networkx", "numpy", "scipy"},
    WORKLOADS: {BASE, HISTORIES, CHECKER},
    SYSTEM: {BASE, HISTORIES, CHECKER, WORKLOADS},
    NEMESIS: {BASE, HISTORIES, CHECKER, WORKLOADS, SYSTEM, "hpack", "hyperframe"},
    PROTOS: {*GRPC, "grpc_tools"},
    RAFT: set(),
    CORE: OF_A_NODE,
    PORTS: {*OF_A_NODE, CORE},
    HOST: {*OF_A_NODE, CORE, PORTS},
    MUTANTS: {*OF_A_NODE, CORE, PORTS},
    SIMULATION: {*OF_A_NODE, CORE, PORTS, HOST, HOLDS, *CONDITIONS},
    RUNTIME: {
        *OF_A_NODE,
        CORE,
        PORTS,
        HOST,
        MUTANTS,
        PROCESSES,
        PROTOS,
        *GRPC,
        "starlette",
        "uvicorn",
    },
    "hearsay": {"numpy", "typer", "click", "rich", "jinja2", "networkx", "starlette", "uvicorn"}
    | {"distributed", "httpx", "pyarrow"},
    # Bundled systems use only Hearsay's public names and a database driver, as a user's would.
    DATABASES: {*PUBLIC, "nats", "psycopg", "pymongo", "pymysql", "pysyncobj", "redis"}
    | {"bson", "kazoo", "pika", "valkey"},
    "examples": PUBLIC | {path.stem for path in (ROOT / "examples").rglob("*.py")},
    "hearsay.strategies": {"hearsay", "hypothesis"},
    "hearsay.pytest_plugin": {"hearsay", "pytest"},
    "benchmarks": {"hearsay", *GRPC, "grpc_tools", "numpy", "pysyncobj", "playwright"}
    | {"coverage", "rich", "typer", "tests"},
}

PURE_STANDARD_LIBRARY = {
    *("__future__", "abc", "array", "bisect", "collections", "contextlib", "copy"),
    *("dataclasses", "enum", "fractions", "functools", "graphlib", "hashlib", "heapq", "html"),
    *("inspect", "itertools", "json", "math", "operator", "random", "re", "string", "struct"),
    *("difflib", "fnmatch", "textwrap", "tomllib", "types", "typing"),
}
# These touch no sockets, files, clocks or processes, except for their parts in ``IMPURE``.
PURE = (
    *(HISTORIES, CHECKER, WORKLOADS, NEMESIS, RAFT),
    *("hearsay.driver.driver", "hearsay.driver.effects", "hearsay.driver.fault_times"),
    *(f"{BASE}.{name}" for name in ("seeds", "names", "errors", "spelling")),
    *(f"{BASE}.{name}" for name in ("durations", "globs")),
)
IMPURE = (
    *(f"{HISTORIES}.journal", f"{HISTORIES}.formats", f"{HISTORIES}.cluster.messages", RUNTIME),
    *(f"{NEMESIS}.{name}" for name in ("disks", "clocks", "supervisor", "operator", "supported")),
    *(f"{NEMESIS}.links.{name}" for name in ("links", "layer", "proxy", "maelstrom")),
    f"{NEMESIS}.links.switch.hosts",
)
# Pure code may blame a user's code for a mistake, and have its kernels compiled.
HARMLESS = (f"{BASE}.mistakes", f"{BASE}.compiler")
# These otherwise pure modules may import modules by name, or read a file that the caller names.
SHELL_LIBRARY = {f"{HISTORIES}.errors": {"pathlib"}, f"{WORKLOADS}.catalogue": {"importlib"}}

# What belongs to the built-in cluster, and who may import it. Others go through ``TABLE``.
BUILT_IN = (RAFT, LAB, PROTOS, *GRPC)
INSIDERS = (RAFT, LAB, PROTOS, "benchmarks")
BY_NAME = re.compile(r"(hearsay\.)?(lab|system_under_test\.gossip_raft)\.[\w.:]*")

# The rooms of hearsay/, from the bottom up: each may import those before it.
ROOMS = (
    *("base", "machine", "runs", "judging", "driver", "planning", "live", "shrinking", "report"),
    *("export", "library", "campaign", "web", "cli", "lab"),
)


def _under(name: str, prefix: str) -> bool:
    return f"{name}.".startswith(f"{prefix}.")


def _is_pure(name: str) -> bool:
    return any(_under(name, p) for p in PURE) and not any(_under(name, p) for p in IMPURE)


def _is_one_system(name: str) -> bool:
    return _under(name, RAFT) or _under(name, DATABASES)


def _violations(module: str, found: Iterable[ast.AST]) -> Iterator[str]:
    rule = max((p for p in MAY_IMPORT if _under(module, p)), key=len)
    allowed = MAY_IMPORT[rule] | {rule, "msgspec"} | PURE_STANDARD_LIBRARY
    allowed |= SHELL_LIBRARY.get(module, set())
    if not _is_pure(module):
        allowed |= sys.stdlib_module_names
    for line, target in imports(found):
        if target.startswith("."):
            yield f"{line}: relative import of {target}"
        elif target == "hearsay" and allowed >= PUBLIC:
            continue
        elif _is_pure(module) and _under(target, BASE) and not _is_pure(target):
            if not any(_under(target, name) for name in HARMLESS):
                yield f"{line}: {target} is impure, {module} must be pure"
        elif not any(_under(target, a) for a in allowed) or (
            rule in (SYSTEM, NEMESIS) and _is_one_system(target)
        ):
            yield f"{line}: {rule} may not import {target}"


def test_imports_follow_the_layers() -> None:
    found = [
        f"{relative(path)}:{problem}"
        for path in python_files()
        if not relative(path).startswith(("tests/", "noxfile"))
        for problem in _violations(module_name(path), nodes(path))
    ]
    assert found == []


def _back_doors(module: str, tree: ast.AST) -> Iterator[str]:
    """Yield the imports of the built-in cluster by a general module, and the texts that name it."""
    if any(_under(module, name) for name in INSIDERS):
        return
    found = list(ast.walk(tree))
    for line, target in imports(found):
        if any(_under(target, name) for name in BUILT_IN):
            yield f"{line}: {target}"
    for node in found if module != TABLE else ():
        if isinstance(node, ast.Constant) and BY_NAME.fullmatch(str(node.value)):
            yield f"{node.lineno}: {node.value!r}"


def test_only_the_table_of_systems_leads_to_the_built_in_cluster() -> None:
    found = [
        f"{relative(path)}:{problem}"
        for path in python_files()
        if not relative(path).startswith(("tests/", "noxfile"))
        for problem in _back_doors(module_name(path), parsed(path))
    ]
    assert found == []


def test_back_door_is_seen() -> None:
    planted = ast.parse("import grpc\nfrom hearsay import lab\none_of('lab.cluster.bugs:BUGS')")
    assert list(_back_doors("hearsay.cli.main", planted)) == [
        "1: grpc",
        "2: hearsay.lab",
        "3: 'lab.cluster.bugs:BUGS'",
    ]
    assert list(_back_doors(TABLE, planted)) == ["1: grpc", "2: hearsay.lab"]
    assert list(_back_doors(f"{LAB}.simulator", planted)) == []


def test_rooms_import_only_the_rooms_below_them() -> None:
    house = ROOT / "hearsay"
    folders = {path.parent for path in house.glob("*/__init__.py")}
    assert {folder.name for folder in folders if not folder.is_symlink()} == set(ROOMS)
    found = [
        f"{relative(path)}:{line}: {target}"
        for floor, room in enumerate(ROOMS)
        for path in sorted((house / room).rglob("*.py"))
        for line, target in imports(nodes(path))
        if any(_under(target, f"hearsay.{above}") for above in ROOMS[floor + 1 :])
    ]
    assert found == []


def test_nothing_is_imported_by_its_bare_name() -> None:
    # Importing a module by a second name would create a second copy of each of its classes.
    bare = {path.name for path in (ROOT / "hearsay").iterdir() if path.is_symlink()}
    found = [
        f"{relative(path)}:{line}: {target}"
        for path in python_files()
        for line, target in imports(nodes(path))
        if target.partition(".")[0] in bare
    ]
    assert bare
    assert found == []


def test_the_rooms_of_a_package_import_one_another_in_one_direction() -> None:
    # Only subfolders are checked: the modules next to them hold shared code, or combine them.
    houses: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    folders = {module_name(path.parent / "__init__.py") for path in python_files()}
    for path in python_files():
        module = module_name(path)
        for _, target in imports(nodes(path)):
            if _under(module, SIMULATION) and _under(target, NEMESIS):
                continue  # It is a layer of its own, above the nemesis: see ``MAY_IMPORT``.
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


def test_an_import_against_the_layers_is_seen() -> None:
    planted = ast.parse("import time\nfrom hearsay import driver\nfrom . import op\nimport math")
    assert list(_violations("hearsay.checker.base", ast.walk(planted))) == [
        "1: hearsay.checker may not import time",
        "2: hearsay.checker may not import hearsay.driver",
        "3: relative import of ..op",
    ]


def test_nobody_imports_the_simulated_world_from_the_live_one() -> None:
    planted = ast.parse("import hearsay.system_under_test.gossip_raft.simulation.clock")
    assert list(_violations(f"{RUNTIME}.clock", ast.walk(planted))) != []


def test_only_the_strategies_need_hypothesis() -> None:
    planted = ast.parse("from hypothesis import given")
    assert list(_violations("hearsay.lab.exploration.swarm", ast.walk(planted))) == [
        "1: hearsay may not import hypothesis.given",
    ]
