"""A user's annotations may name types that are imported only for the type checker.

This file lacks ``from __future__ import annotations`` on purpose, so that its annotations are no
strings, and reading one in the ordinary way raises ``NameError``.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar
from unittest.mock import Mock

import pytest

from hearsay import Call, System, option
from hearsay.histories.calls.values import call_class_error
from hearsay.system_under_test.nodes.user_code.guarded import node_arguments
from hearsay.workloads.errors import BadSetting
from hearsay.workloads.options import options_of
from tests.hearsay.worlds.live.virtual_cluster import Store as VirtualStore
from tests.hearsay.worlds.live.virtual_cluster import VirtualCluster

if TYPE_CHECKING:
    from decimal import Decimal

    from hearsay import Node


def test_a_method_gets_its_arguments() -> None:
    def start(node: Node) -> None: ...

    node = Mock()
    assert node_arguments(start, node, [node]) == (node,)


def test_a_class_of_calls_is_accepted() -> None:
    @dataclass(frozen=True)
    class Pay(Call):
        amount: Decimal

    assert call_class_error(Pay) is None


def test_a_private_attribute_does_not_hide_the_settings() -> None:
    class Store(System):
        _balance: Decimal
        level: str = "strict"

    assert [option.attribute for option in options_of(Store(), System)] == ["level"]


def test_a_setting_of_such_a_type_is_refused() -> None:
    class Store(System):
        balance: Decimal | None = None

    with pytest.raises(BadSetting, match="a type annotation of Store is wrong"):
        options_of(Store(), System)


def test_a_class_variable_or_an_attribute_without_a_value_is_no_setting() -> None:
    class Store(System):
        rate: ClassVar[Decimal | None] = None
        balance: Decimal

    assert options_of(Store(), System) == ()


def test_a_system_with_a_private_attribute_runs(virtual: VirtualCluster) -> None:
    class Annotated(VirtualStore):
        _balance: Decimal | None = None

    assert virtual.run(Annotated, rate=70)


def test_a_setting_whose_type_is_an_alias_is_parsed_as_that_type() -> None:
    type Flag = bool
    type Count = int
    type Size = Count

    class Store(System):
        syncs: Flag = True
        size: Size = option(3, "The size.", most=5)

    syncs, size = options_of(Store(), System)
    assert syncs.parse("no") is False
    with pytest.raises(BadSetting, match="99 is not in the range 0 to 5"):
        size.parse("99")
