"""In CI, nightly searches try new examples with a new seed, and the same ones with the same."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.processes import ROOT, python

pytestmark = pytest.mark.full

RECIPES = ("docs/library.md", "hearsay/strategies.py")
TEST = """
@settings({settings}, max_examples=5)
@given(strategies.integers(0, 2**64))
def test_{index}(number):
    print("drawn by {index}:", number)
"""


def test_the_seed_decides_the_examples(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    searches = [f"settings.get_profile({name!r})" for name in ("quick", "deep", "nightly")]
    for recipe in RECIPES:
        (search,) = re.findall(r"@(settings\(.*\))", (ROOT / recipe).read_text(encoding="utf-8"))
        searches.append(search)
    tests = "".join(
        TEST.format(settings=settings, index=index) for index, settings in enumerate(searches)
    )
    imports = "from hypothesis import Phase, given, settings, strategies"
    (file := tmp_path / "test_it.py").write_text(imports + tests)
    monkeypatch.setenv("CI", "true")
    monkeypatch.setenv("HYPOTHESIS_PROFILE", "ci")  # A user's recipe inherits from this profile.

    def night(seed: int) -> list[list[str]]:
        options = ("-s", "-p", "tests.conftest", f"--hypothesis-seed={seed}")
        output = python("-m", "pytest", *options, file, cwd=ROOT)
        return [re.findall(rf"drawn by {index}: \d+", output) for index in range(len(searches))]

    first, again, second = night(1), night(1), night(2)
    assert first == again
    unchanged = [settings for settings, a, b in zip(searches, first, second, strict=True) if a == b]
    assert unchanged == ["settings.get_profile('quick')"]
