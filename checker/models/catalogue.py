"""The models, by the names that users type."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Final

from hearsay.checker.interface.model import Model
from hearsay.checker.models.counter import Counter
from hearsay.checker.models.locks import FencedMutex, Mutex, OwnedMutex, ReentrantMutex, Semaphore
from hearsay.checker.models.preparation import prepare_model
from hearsay.checker.models.proxy import ModelProxy
from hearsay.checker.models.queues import PriorityQueue, Queue, Stack, UnorderedQueue
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.sequences import AppendList
from hearsay.checker.models.sets import SetModel, UniqueIds
from hearsay.checker.models.store import KeyValueStore, MultiRegister
from hearsay.checker.models.text import Text
from hearsay.checker.models.versioned_register import VersionedRegister
from hearsay.histories.calls.call import Scalar
from hearsay.histories.calls.values import value_from_key
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.containers import ListCodec, QueueCodec, SetCodec
from hearsay.histories.formats.codecs.counters import CounterCodec, LockCodec, UniqueIdCodec
from hearsay.histories.formats.codecs.registers import RegisterCodec, StringCodec
from hearsay.histories.formats.codecs.transactions import MIXED_TXNS, REGISTER_TXNS
from hearsay.histories.formats.codecs.versions import VersionedRegisterCodec
from hearsay.histories.text.notation import describe_value


def _without_initial(make: Callable[[], Model[Any]]) -> Callable[[Scalar], Model[Any]]:
    """Turn ``make`` into a factory that raises ValueError if it is given an initial value."""

    def factory(initial: Scalar) -> Model[Any]:
        model = make()
        if initial is not None:
            given = describe_value(initial)
            raise ValueError(f"a {model.name} takes no initial value, but {given} was given")
        return model

    return factory


_WITHOUT_INITIAL_VALUE: Final = (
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
        "multi-register": _without_initial(MultiRegister),
        "mutex": _without_initial(Mutex),
        "owned-mutex": _without_initial(OwnedMutex),
        "reentrant-mutex": _without_initial(ReentrantMutex),
        "fenced-mutex": _without_initial(FencedMutex),
        "semaphore": Semaphore,
        "counter": Counter,
        "set": _without_initial(SetModel),
        "queue": _without_initial(Queue),
        "stack": _without_initial(Stack),
        "priority-queue": _without_initial(PriorityQueue),
        "unordered-queue": _without_initial(lambda: prepare_model(UnorderedQueue())),
        "list-append": _without_initial(AppendList),
        "key-value-store": _without_initial(KeyValueStore),
        "kv": Text,
        "versioned-kv": _without_initial(VersionedRegister),
        "unique-ids": _without_initial(UniqueIds),
    }
)
"""The factory of each model, by its name.

A factory takes the initial value (for a semaphore, the number of permits) or None. It raises
ValueError if the model does not accept that value.
"""


CODECS: Final[Mapping[str, Codec]] = MappingProxyType(
    {
        **dict.fromkeys(("register", "cas-register"), RegisterCodec()),
        "multi-register": REGISTER_TXNS,
        **dict.fromkeys(("mutex", "owned-mutex", "reentrant-mutex", "fenced-mutex"), LockCodec()),
        "semaphore": LockCodec(),
        "counter": CounterCodec(),
        "set": SetCodec(),
        **dict.fromkeys(("queue", "stack", "priority-queue", "unordered-queue"), QueueCodec()),
        "list-append": ListCodec(),
        "key-value-store": MIXED_TXNS,
        "kv": StringCodec(),
        "versioned-kv": VersionedRegisterCodec(),
        "unique-ids": UniqueIdCodec(),
    }
)
"""The codec in which other tools write the histories of each model."""


def stock_base(model: Model[Any]) -> str | None:
    """Return the name of the stock model that ``model`` is or inherits from, if there is one."""
    kinds = type(model.model if isinstance(model, ModelProxy) else model).__mro__
    stock_classes = (kind for kind in kinds if kind.__module__.startswith(f"{__package__}."))
    names = (vars(kind).get("name") for kind in stock_classes)
    return next((name for name in names if name in MODELS), None)


def identify_stock_model(model: Model[Any]) -> tuple[str, Scalar] | None:
    """Return (name, parameter) of a built-in model, or ``None`` for any other model.

    The parameter is the initial value, the number of permits, or ``None`` if the model has none.
    A subclass is another model. The name is that of the class, whatever the object calls itself.
    """
    if type(model) is CasRegister:
        return CasRegister.name, value_from_key(model.initial)
    if type(model) is Counter or type(model) is Text:
        return type(model).name, model.initial
    if type(model) is Semaphore:
        return Semaphore.name, model.permits
    if type(model) is ModelProxy:
        return (UnorderedQueue.name, None) if type(model.model) is UnorderedQueue else None
    kind: Any = type(model)
    return (kind.name, None) if kind in _WITHOUT_INITIAL_VALUE else None
