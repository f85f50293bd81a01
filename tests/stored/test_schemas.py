"""What is stored does not change unless its version does."""

from __future__ import annotations

from dataclasses import dataclass
from difflib import unified_diff
from enum import Enum
from pathlib import Path

import pytest
from msgspec import Struct, defstruct, field

from hearsay.base.stored_data.formats import RUN
from hearsay.built_in_cluster.system import system
from hearsay.options.system_table import SYSTEMS
from hearsay.system_under_test.interface.definition import options_of
from hearsay.workloads.catalogue import WORKLOADS, all_options
from tests.golden_files import GoldenFiles
from tests.stored.stored_types import FILES, FORMATS, describe, schema_of

SCHEMAS = Path(__file__).with_name("schemas")
RECIPE = "give it a new version, a migration and a sample: see 'A stored file' in docs/changing.md"


def stored_lines(file: Path, version: int) -> list[str] | None:
    """Return the lines that were recorded for ``version``; ``None`` if that version is new."""
    heading, *lines = file.read_text().splitlines() if file.exists() else ["version 0"]
    assert int(heading.split()[1]) <= version, "a migration was removed"
    return lines if heading == f"version {version}" else None


def text_of(version: int, lines: list[str]) -> str:
    return "\n".join((f"version {version}", *lines, ""))


def test_every_format_has_its_files_and_types() -> None:
    assert FILES.keys() == FORMATS.keys()


@pytest.mark.parametrize("name", FORMATS)
def test_a_stored_type_changes_only_with_its_version(name: str, golden: GoldenFiles) -> None:
    file, version, schema = SCHEMAS / f"{name.lower()}.txt", FORMATS[name].version, schema_of(name)

    # Not even --rewrite gets past this.
    if (stored := stored_lines(file, version)) not in (None, schema):
        difference = "\n".join(unified_diff(stored or [], schema, n=0, lineterm=""))
        pytest.fail(f"{difference}\nThe format {name} has changed, so {RECIPE}", pytrace=False)
    golden.check(file, text_of(version, schema))


def test_no_name_that_a_stored_run_may_have_is_given_up_without_a_new_version(
    golden: GoldenFiles,
) -> None:
    names = [f"system {name}" for name in SYSTEMS]
    names += (f"setting {name}" for name in options_of(system))
    for name in WORKLOADS:
        names += (f"workload {name}", *(f"option {name} {key.name}" for key in all_options(name)))

    file = SCHEMAS / "names.txt"
    gone = set(stored_lines(file, RUN.version) or ()).difference(names)
    assert not gone, f"the format RUN may have these names, so {RECIPE}"
    golden.check(file, text_of(RUN.version, sorted(names)))


class Role(Enum):
    LEADER = "leader"


@dataclass
class Node:
    role: Role


class Original(Struct, tag="poll", omit_defaults=True):
    node: Node
    term: int = 0


@pytest.mark.parametrize(
    ("fields", "tag"),
    [
        ([("node", Node), ("epoch", int, 0)], "poll"),
        ([("node", Node), ("term", int, field(default=0, name="epoch"))], "poll"),
        ([("node", Node), ("term", int | None, 0)], "poll"),
        ([("node", Node), ("term", int, 1)], "poll"),
        ([("node", Node), ("term", int)], "poll"),
        ([("node", Node), ("term", int, 0), ("vote", str, "")], "poll"),
        (
            [
                ("node", defstruct("Node", [("role", Enum("Role", {"LEADER": "master"}))])),
                ("term", int, 0),
            ],
            "poll",
        ),
        ([("node", Node), ("term", int, 0)], "status"),
    ],
)
def test_each_change_that_shows_in_a_file_changes_the_schema(
    fields: list[tuple[str, type]], tag: str
) -> None:
    assert describe(defstruct("Changed", fields, tag=tag, omit_defaults=True)) != describe(Original)


def test_the_names_of_classes_and_the_order_of_fields_do_not() -> None:
    fields = [("term", int, 0), ("node", defstruct("Member", [("role", Role)]))]
    same = defstruct("Renamed", fields, tag="poll", omit_defaults=True, kw_only=True)  # type: ignore[arg-type]
    assert describe(same) == describe(Original)
