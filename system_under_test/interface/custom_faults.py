"""Mark a method of a ``System`` as a fault of that system's own."""

from __future__ import annotations

import inspect
from collections.abc import (
    Callable,
)
from dataclasses import dataclass
from typing import Any, Final, overload

_TARGET_ATTRIBUTE: Final = "__hearsay_target__"


@overload
def fault[Method: Callable[..., object]](method: Method, /) -> Method: ...
@overload
def fault[Method: Callable[..., object]](*, target: str = "any") -> Callable[[Method], Method]: ...
def fault[Method: Callable[..., object]](
    method: Method | None = None, /, *, target: str = "any"
) -> Method | Callable[[Method], Method]:
    '''Make a method of your ``System`` a kind of fault, which is planned and healed like any other.

    A plain method is something that happens at once.  A generator with one ``yield`` is something
    that holds: what follows the ``yield`` undoes it, also when the run ends or is interrupted::

        class Store(System):
            @fault
            def compact(self, node):
                """The node rewrites its table."""
                Client(node).ask("compact")

            @fault(target="leader")
            def read_only(self, node):
                """The leader refuses writes for a while."""
                Client(node).ask("read-only", True)
                yield
                Client(node).ask("read-only", False)

    The kind has the method's name, with hyphens: ``--faults compact,read-only``, or
    ``kind = "read-only"`` in a schedule.  It is part of ``--faults all``, and
    ``hearsay list faults --system store.py`` lists it with its docstring.  A name that a stock
    fault or a member of ``System`` has is refused.

    The method may be ``async``.  It gets a running ``Node`` with its real address, past the
    proxies; with a second parameter it also gets all nodes.  It may return or yield a text, which
    the journal keeps as evidence.  It must leave the node's process running.

    The fault took effect if the method returned, or reached its ``yield``.  If it raises an error
    of a driver or of the network, or a ``RuntimeError``, the fault missed: the journal says so, and
    the run goes on.  A bug (``TypeError`` and the like, a result that is no text, no answer
    within 20 s) ends the run with exit code 2 and the line.

    Args:
        method: The method, if ``@fault`` is written without parentheses.
        target: Whom the fault hits: "any" (one random node), "leader", "follower", "minority",
            "all", or one random node of a role of ``System.roles``: "router" or "role:router".  The
            method is called once for each node that is hit.

    Raises:
        TypeError: ``method`` is not a function, or ``target`` is not a text.
    '''

    def mark(marked: Method) -> Method:
        if not (inspect.isfunction(marked) and isinstance(target, str)):
            raise TypeError('write @fault or @fault(target="leader") right above a method')
        setattr(marked, _TARGET_ATTRIBUTE, target)
        return marked

    return mark if method is None else mark(method)


@dataclass(frozen=True, slots=True)
class FaultMethod:
    """A method with ``@fault``, bound to its system, and the target that it was given."""

    method: Callable[..., Any]
    target: str

    @property
    def has_undo(self) -> bool:
        function = inspect.unwrap(self.method)
        return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)

    @property
    def summary(self) -> str:
        """Return the first paragraph of the docstring as one line, without its full stop."""
        first_paragraph, _, _ = (inspect.getdoc(self.method) or "").partition("\n\n")
        return " ".join(first_paragraph.split()).rstrip(".")


def fault_methods(system: object) -> dict[str, FaultMethod]:
    """Return the faults of ``system`` by their kind.  A method that overrides one is one too."""
    faults = {}
    for owner in reversed(type(system).__mro__):
        for name, member in vars(owner).items():
            if not (inspect.isfunction(member) and hasattr(member, _TARGET_ATTRIBUTE)):
                continue
            method = getattr(system, name)
            if callable(method):  # A subclass may have replaced the method by a value.
                target = getattr(member, _TARGET_ATTRIBUTE)
                faults[name.replace("_", "-")] = FaultMethod(method, target)
    return faults
