"""Options of a user's system, as ``--set`` changes them."""

from __future__ import annotations

from enum import Enum
from pathlib import Path
from typing import ClassVar, Literal

import pytest

from hearsay import Client, Node, System
from hearsay.base.errors import BadInput
from hearsay.system_under_test.interface.definition import options_of, with_settings


class Level(Enum):
    HIGH = "high"
    LOW = "low"


class Store(System):
    """A system with an option of each kind, and with attributes that are not options."""

    ports = ("client", "peer")
    lease_s: int = 2
    reads: Literal["fresh", "stale"] = "fresh"
    level: Level = Level.HIGH
    sync: bool = True
    share: float = 0.5
    binary: Path = Path("store")
    limit: int | None = None
    nodes_max: ClassVar[int] = 9
    _secret: int = 1

    def connect(self, node: Node) -> Client:
        raise NotImplementedError


class Derived(Store):
    more: str = ""


@pytest.mark.parametrize(
    ("name", "text", "attribute", "value"),
    [
        ("lease_s", "5", "lease_s", 5),
        ("lease-s", "5", "lease_s", 5),
        ("reads", "stale", "reads", "stale"),
        ("level", "low", "level", Level.LOW),
        ("sync", "no", "sync", False),
        ("sync", "true", "sync", True),
        ("share", "1", "share", 1.0),
        ("binary", "/opt/store", "binary", Path("/opt/store")),
        ("limit", "3", "limit", 3),
        ("more", "a=b", "more", "a=b"),
    ],
)
def test_an_option_has_the_type_that_its_class_declares(
    name: str, text: str, attribute: str, value: object
) -> None:
    system = Derived()
    changed = with_settings(system, {name: text})
    assert getattr(changed, attribute) == value
    assert getattr(system, attribute) == getattr(Derived, attribute), "others may use it, too"


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("lease", "5", "--set lease: Store has no such option; did you mean lease_s?"),
        ("ports", "a", "Store has no such option"),
        ("nodes_max", "3", "Store has no such option"),
        ("_secret", "3", "Store has no such option"),
        ("lease_s", "long", "--set lease_s: 'long' is not of the type int"),
        ("reads", "old", "--set reads: 'old' is not one of fresh, stale"),
        ("level", "mid", "--set level: 'mid' is not one of high, low"),
        ("sync", "maybe", "--set sync: 'maybe' is not of the type bool"),
    ],
)
def test_an_unknown_option_and_a_wrong_value_are_refused_by_name(
    name: str, text: str, message: str
) -> None:
    with pytest.raises(BadInput) as refused:
        with_settings(Store(), {name: text})
    assert message in str(refused.value)


def test_options_are_listed_in_their_order() -> None:
    assert list(options_of(Derived()))[-2:] == ["limit", "more"]
