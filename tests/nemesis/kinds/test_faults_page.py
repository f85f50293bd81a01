"""The page on faults lists all kinds. ``pytest --rewrite`` updates it."""

from __future__ import annotations

import re
from typing import get_args

from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import FAULT_KINDS
from hearsay.nemesis.links.conditions import Condition
from hearsay.nemesis.planning.toml_schedule import read
from tests.fake_system import node_names
from tests.golden_files import GoldenFiles
from tests.tidy.source_tree import ROOT

NODES = node_names(5)
PAGE = ROOT / "docs" / "faults.md"
BEGIN, END = "<!-- kinds: begin -->\n", "<!-- kinds: end -->\n"


def table() -> str:
    rows = ["| kind | what happens |", "|---|---|"]
    rows += (
        f"| `{name}` | {described.summary} |"
        for name, described in FAULT_KINDS.items()
        if ":" not in name
    )
    return "\n".join(rows) + "\n"


def test_every_kind_stands_on_the_page(golden: GoldenFiles) -> None:
    text = PAGE.read_text(encoding="utf-8")
    before, rest = text.split(BEGIN)
    _, after = rest.split(END)
    golden.check(PAGE, f"{before}{BEGIN}{table()}{END}{after}")


def test_the_schedule_on_the_page_is_one() -> None:
    example, events, links, crash = re.findall(
        r"```toml\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL
    )
    described = read(example, NODES).describe().splitlines()
    assert len(described) == 7
    assert described[1].endswith("isolate the leader")
    assert (
        "when n0 changes version-2/"
        in read(events, NODES, Catalogue(unsupported_triggers={})).describe()
    )
    assert "'before-write' of *.wal (occurrence 10)" in read(crash, NODES, Catalogue()).describe()
    met, slowed, _ = read(links, NODES).describe().splitlines()
    assert met.endswith(
        "on the links of the leader: 50% of PullEntriesRPC calls are executed, but not answered"
    )
    assert slowed.endswith(
        "split the cluster into halves; links are degraded, not cut:"
        " slower by 200 ± 100 ms (pareto)"
    )


def test_every_condition_of_a_link_stands_on_the_page_with_its_fields() -> None:
    links = PAGE.read_text(encoding="utf-8").partition("\n### Links\n")[2]
    table = links[links.index("\n|") :].partition("\n\n")[0]
    rows = dict(re.findall(r"^\| `([a-z-]+)` \| (.*?) \|", table, re.MULTILINE))
    for condition in get_args(Condition):
        fields = [name.removesuffix("_ns") for name in condition.__struct_fields__]
        assert re.findall(r"`(\w+)`", rows[condition.__struct_config__.tag]) == fields
