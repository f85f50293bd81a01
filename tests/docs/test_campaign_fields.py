"""The page on campaigns lists the fields of their files as the types declare them."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from inspect import getdoc
from pathlib import Path
from types import NoneType, UnionType
from typing import Any, Literal, get_args, get_origin

from msgspec import NODEFAULT, structs

from hearsay.campaign.failures.known_failures import KnownFailure
from hearsay.campaign.spec import FreshSeeds, Matrix, Spec, known_failures_of, read_spec
from hearsay.campaign.workers.jobs import CampaignBudget
from hearsay.options.options import OPTIONS
from tests.golden_files import GoldenFiles
from tests.processes import ROOT

PAGE = ROOT / "docs" / "campaigns.md"
TYPES = {kind.__name__: kind for kind in (Spec, CampaignBudget, Matrix, KnownFailure)}
TYPE_NAMES = {
    str: "text",
    int: "integer",
    float: "number",
    bool: "boolean",
    tuple: "list",
    dict: "table",
    FreshSeeds: "table",
}


def table_of(kind: Any) -> Iterator[str]:
    unwrapped = re.sub(r"\n {8}", " ", getdoc(kind) or "")
    meanings = dict(re.findall(r"^    (\w+): (.*)$", unwrapped, re.MULTILINE))
    options = {name: one for one in OPTIONS.values() for name in one.spellings}
    yield from ("| field | type (default) | meaning |", "|---|---|---|")
    fields = structs.fields(kind)
    for field in fields:
        if field.name not in ("matrix", "budget", *(options if kind is Matrix else ())):
            default = "required" if field.required else None
            if field.default not in (NODEFAULT, None, "", ()):
                default = json.dumps(field.default).removesuffix(".0")
            message = describe_type(field.type) + (f" ({default})" if default else "")
            yield f"| `{field.name}` | {message} | {meanings[field.name]} |"
    if kind is Matrix:
        names = ", ".join(f"`{field.name}`" for field in fields if field.name in options)
        yield from ("", f"A matrix also accepts a value, or a list of values, for {names}.")


def describe_type(kind: Any) -> str:
    if get_origin(kind) is Literal:
        return " or ".join(map(json.dumps, get_args(kind)))
    if get_origin(kind) is UnionType:
        return " or ".join(describe_type(one) for one in get_args(kind) if one is not NoneType)
    return TYPE_NAMES[get_origin(kind) or kind]


def test_the_page_has_every_field(golden: GoldenFiles) -> None:
    text, count = re.subn(
        r"(<!-- fields of (\w+) -->\n).*?(<!-- end -->)",
        lambda found: "\n".join((found[1], *table_of(TYPES[found[2]]), "", found[3])),
        PAGE.read_text(encoding="utf-8"),
        flags=re.DOTALL,
    )
    assert count == len(TYPES)
    golden.check(PAGE, text)


def test_the_examples_on_the_page_can_be_read(tmp_path: Path) -> None:
    campaign, known = re.findall(r"```toml\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL)
    shutil.copy(ROOT / "docs" / "store" / "system.py", tmp_path / "store.py")
    (tmp_path / "nightly.toml").write_text(campaign)
    (tmp_path / "known-failures.toml").write_text(known)
    spec, _ = read_spec(tmp_path / "nightly.toml")
    assert spec.budget.seconds == 1800
    assert len(known_failures_of(spec)) == 1
