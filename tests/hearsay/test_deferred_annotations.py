"""A user's annotations may name types that are imported only for the type checker.

This file lacks ``from __future__ import annotations`` on purpose, so that its annotations are no
strings, and reading one in the ordinary way raises ``NameError``.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from hearsay import Call, System
from hearsay.histories.calls.values import call_class_error
from hearsay.system_under_test.nodes.user_code.guarded import node_arguments
from hearsay.workloads.errors import BadSetting
from hearsay.workloads.options import options_of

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
