"""The models, by the names that users type."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Final

from hearsay.checker.model import Model
from hearsay.checker.models.counter import Counter
from hearsay.checker.models.locks import FencedMutex, Mutex, OwnedMutex, ReentrantMutex, Semaphore
from hearsay.checker.models.queues import PriorityQueue, Queue, Stack, UnorderedQueue
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.sequences import AppendList
from hearsay.checker.models.sets import SetModel, UniqueIds
from hearsay.checker.models.shortcuts import as_model
from hearsay.checker.models.stand_in import StandIn
from hearsay.checker.models.store import KeyValueStore, MultiRegister
from hearsay.checker.models.text import Text
from hearsay.checker.models.versioned_register import VersionedRegister
from hearsay.histories.call import Scalar
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.containers import Lists, Queues, Sets
from hearsay.histories.formats.codecs.counters import Counters, Identifiers, Locks
from hearsay.histories.formats.codecs.registers import Registers, Texts
from hearsay.histories.formats.codecs.transactions import ANY_STORE, REGISTERS
from hearsay.histories.formats.codecs.versions import Versions
from hearsay.histories.notation import describe_value
from hearsay.histories.values import value_of


def _fixed(make: Callable[[], Model[Any]]) -> Callable[[Scalar], Model[Any]]:
    """Turn ``make`` into a factory that raises ValueError if it is given an initial value."""

    def factory(initial: Scalar) -> Model[Any]:
        model = make()
        if initial is not None:
            given = describe_value(initial)
            raise ValueError(f"a {model.name} takes no initial value, but {given} was given")
        return model

    return factory


_WITHOUT_BEGINNING: Final = (
    MultiRegister,
    Mutex,
    OwnedMutex,
    ReentrantMutex,
    FencedMutex,
    SetModel,
    UniqueIds,
    Queue,
    Stack,
    PriorityQueue,
    AppendList,
    KeyValueStore,
    VersionedRegister,
)

MODELS: Final[Mapping[str, Callable[[Scalar], Model[Any]]]] = MappingProxyType(
    {
        "register": CasRegister,
        "cas-register": CasRegister,
        "multi-register": _fixed(MultiRegister),
        "mutex": _fixed(Mutex),
        "owned-mutex": _fixed(OwnedMutex),
        "reentrant-mutex": _fixed(ReentrantMutex),
        "fenced-mutex": _fixed(FencedMutex),
        "semaphore": Semaphore,
        "counter": Counter,
        "set": _fixed(SetModel),
        "queue": _fixed(Queue),
        "stack": _fixed(Stack),
        "priority-queue": _fixed(PriorityQueue),
        "unordered-queue": _fixed(lambda: as_model(UnorderedQueue())),
        "list-append": _fixed(AppendList),
        "key-value-store": _fixed(KeyValueStore),
        "kv": Text,
        "versioned-kv": _fixed(VersionedRegister),
        "unique-ids": _fixed(UniqueIds),
    }
)
"""The factory of each model, by its name.

A factory takes the initial value (for a semaphore, the number of permits) or None. It raises
ValueError if the model does not accept that value.
"""


CODECS: Final[Mapping[str, Codec]] = MappingProxyType(
    {
        **dict.fromkeys(("register", "cas-register"), Registers()),
        "multi-register": REGISTERS,
        **dict.fromkeys(("mutex", "owned-mutex", "reentrant-mutex", "fenced-mutex"), Locks()),
        "semaphore": Locks(),
        "counter": Counters(),
        "set": Sets(),
        **dict.fromkeys(("queue", "stack", "priority-queue", "unordered-queue"), Queues()),
        "list-append": Lists(),
        "key-value-store": ANY_STORE,
        "kv": Texts(),
        "versioned-kv": Versions(),
        "unique-ids": Identifiers(),
    }
)
"""The codec in which other tools write the histories of each model."""


def stock_base(model: Model[Any]) -> str | None:
    """Return the name of the stock model that ``model`` is or inherits from, if there is one."""
    kinds = type(model.model if isinstance(model, StandIn) else model).__mro__
    ours = (kind for kind in kinds if kind.__module__.startswith(f"{__package__}."))
    return next((name for kind in ours if (name := vars(kind).get("name")) in MODELS), None)


def known_as(model: Model[Any]) -> tuple[str, Scalar] | None:
    """Return (name, parameter) of a built-in model, or ``None`` for any other model.

    The parameter is the initial value, the number of permits, or ``None`` if the model has none.
    A subclass is another model. The name is that of the class, whatever the object calls itself.
    """
    if type(model) is CasRegister:
        return CasRegister.name, value_of(model.initial)
    if type(model) is Counter or type(model) is Text:
        return type(model).name, model.initial
    if type(model) is Semaphore:
        return Semaphore.name, model.permits
    if type(model) is StandIn:
        return (UnorderedQueue.name, None) if type(model.model) is UnorderedQueue else None
    kind: Any = type(model)
    return (kind.name, None) if kind in _WITHOUT_BEGINNING else None
