"""The base class of all workloads, stock and users' alike."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Final

from hearsay.checker.interface.base import Checker
from hearsay.checker.interface.function_checker import CheckerFunction
from hearsay.checker.interface.model import Model
from hearsay.checker.metrics.metrics import Metric
from hearsay.histories.calls.call import Call, function_name, functions_of
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.user_calls import UserCallCodec
from hearsay.histories.history import History
from hearsay.workloads.generators.base import (
    Calls,
    EachWorker,
    Generator,
    Limit,
    Phases,
    Repeat,
    once,
)
from hearsay.workloads.generators.combinators import Cautious, UntilOk
from hearsay.workloads.generators.final_reads import TRIES_MAX, read_all, reads_of
from hearsay.workloads.shapes import Answers

FINAL_CALLS_MAX: Final = 10_000
"""``final_calls`` may yield without end, so only this many are taken; a guess."""


class Workload:
    """One kind of test: the calls that clients make, and how their answers are checked.

    Write ``calls`` or ``generator``, and give it a ``model``, ``checkers`` or both::

        class Names(Workload):
            name = "names"
            model = Directory()
            checkers = (lists_are_sorted,)
            answers = {Create: bool, ListNames: list[str]}
            letters: str = "abcde"

            def calls(self, rng):
                while True:
                    yield rng.choice([Create(rng.choice(self.letters)), ListNames()])

            def final_calls(self):
                return [ListNames()]

    List it in your system, ``workloads = (Names(),)``, or name it with ``--workload
    names.py:Names``.  ``hearsay list workloads --system names.py`` prints it, with its docstring.

    An attribute that your class declares with a type and a value is an option: ``--option
    letters=xyz`` changes it on a copy, before any method is called.  See also ``option``.

    A method that raises or does not return ends the run with exit code 2 and your line.

    Attributes:
        name: The name for ``--workload`` and for the folder of its runs: letters, digits, "-" and
            "_".  By default the name of the class, such as "job-queue" for ``JobQueue``.
        model: A ``Model``, or a name from ``hearsay models``: the history must be linearizable for
            it, or satisfy ``--consistency-model``.
            Like ``checkers``, it may be a property that depends on options.
        checkers: Functions that take the ``History`` and yield or return its anomalies; see
            ``Anomaly``.  Instances of ``Checker`` can declare more.  Each has a verdict under its
            own name.  Without an anomaly that is *valid* if some answer showed something, and
            *inconclusive* otherwise.  They run first; after an anomaly, the search for the
            ``model`` gets only a few seconds.  They may use what the workload has noted in its
            attributes, but nothing else that a run changes.
        checker_state: The attributes that the workload fills during a run and that its checkers
            read, such as ``("sold",)``; by default all that the run changes.  The journal keeps
            them for later checks.  Such a check is refused if one of them is set on the class and
            not on ``self``, or is not made of numbers, texts, tuples, lists, sets and dicts.
        answers: Maps a class of calls to the type of ``answer`` in ``Ok(answer)``, such as
            ``bool``, ``list[str]`` or ``int | None``; to ``None`` for ``Ok()``; or to a ``Shape``.
            An answer of another shape is an error of the client, and ends the run with exit code
            2.  The answers to calls that are not listed may have any shape.
        first_read: A call that changes nothing.  A live run repeats it until it is answered, and
            only then begins, so that the client is seen to answer for an empty system.
        quiet_s: If not 0, the final calls wait for this many seconds without calls or faults, and
            every node must answer one of them.
        acknowledged_min: A run is inconclusive if fewer calls were answered.
        observed_min: A run is inconclusive if fewer answers showed something.
        concurrency_min: A run is inconclusive if never that many calls were in flight at once.
        measures: Maps the names of its ``metrics`` to a few words about each.
            "delay" gives the option ``--option delay-max=20``; a run above that is invalid.
        call_timeout_s: If not 0, the calls are slow.  Each may take this many seconds, unless
            ``--timeout`` is longer, and campaigns try neither high rates nor many clients.
        has_final_check: True if the final calls are a check that fails unless the system has
            recovered.  They are then not used to find out whether it has, and each may take
            ``System.recovery_timeout_s``.
        connect_client: A method that takes the place of ``System.connect``, if the workload brings
            its own client.
    """

    if TYPE_CHECKING:  # A subclass may make each of these a property.

        @property
        def model(self) -> Model[Any] | str | None: ...

        @property
        def checkers(self) -> Sequence[Checker | CheckerFunction]: ...

        @property
        def connect_client(self) -> Callable[..., object] | None: ...

        @property
        def answers(self) -> Answers: ...

        @property
        def observed_min(self) -> int: ...

        @property
        def concurrency_min(self) -> int: ...

        @property
        def quiet_s(self) -> float: ...

    else:
        model = connect_client = None
        checkers = ()
        answers = MappingProxyType({})
        observed_min = concurrency_min = 1
        quiet_s = 0.0

    name: str = "workload"
    checker_state: Sequence[str] | None = None
    first_read: Call | None = None
    acknowledged_min: int = 1
    measures: Mapping[str, str] = MappingProxyType({})
    call_timeout_s: float = 0
    has_final_check: bool = False

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        if "name" not in vars(cls):
            # ``function_name`` is meant for calls, but it hyphenates the name of any class.
            kind: Any = cls
            cls.name = function_name(kind)

    @property
    def codec(self) -> Codec:
        """Return the way in which other tools, such as Jepsen, write this workload's calls."""
        return UserCallCodec.of(self, self.model, *self.checkers)

    def calls(self, rng: random.Random) -> Iterable[Call]:
        """Yield the calls of the run; draw every random choice from ``rng``.

        Each call goes to the client that has been idle longest, at the pace of ``--rate``.  The run
        ends after ``--time``, or earlier if the calls end.  After an unknown outcome, a client
        makes no writes until it gets an answer again.  It makes a ``read_only`` call instead, one
        that you have yielded more than once.
        """
        raise NotImplementedError

    def generator(self, rng: random.Random) -> Generator:
        """Return a generator made of ``hearsay.generators``, in the place of ``calls``.

        Write this if you need phases or pauses, clients with different jobs, or calls that depend
        on earlier answers.
        """
        return Cautious(Calls(self.calls(rng)))

    def final_calls(self) -> Iterable[Call]:
        """Return the calls that show what has survived, once all faults are healed.

        Every client makes all of them, in order, and tries each up to three times.  The first one
        is also used to find out whether the system has recovered.  At most 10,000 are taken.
        Without any, a workload with a ``model`` and the stock ``Read`` ends by reading every key.

        A final call that reads is also made after a fault, if its ``key`` was written shortly
        before.  And after the final calls, Hearsay tests the recovery with a few more of ``calls``.

        If you have ``checkers``, they can rely on the final calls being last.  The recovery is then
        tested first, and after a fault only those kinds of reads are made that ``calls`` yields.
        """
        return ()

    def metrics(self, history: History) -> Iterable[Metric]:
        """Return the metrics to show with the verdict; asked only if there are ``measures``."""
        del history
        return ()

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        """Return a generator in the place of ``final_calls``, given the run's calls so far."""
        final_calls = list(islice(self.final_calls(), FINAL_CALLS_MAX))
        if not final_calls and self.model is not None:
            # Read every key, but only with kinds of calls that the client is known to support.
            made = set(map(functions_of, calls))
            return read_all(read for read in reads_of(calls) if functions_of(read) in made)

        def tries_of(call: Call) -> Generator:
            return UntilOk(Limit(TRIES_MAX, Repeat(once(call))))

        return EachWorker(Phases(tuple(map(tries_of, final_calls))))
