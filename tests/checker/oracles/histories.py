"""Make random histories for any model, either all correct or with some wrong answers."""

from __future__ import annotations

import random
from typing import Any

from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.histories.calls.call import Call, Failed, Indeterminate, Ok, Outcome
from hearsay.histories.history import History
from tests.checker.oracles.random_histories import Shape, _attempts, _history
from tests.checker.oracles.vocabulary import Vocabulary


def random_history(
    rng: random.Random, shape: Shape, vocabulary: Vocabulary, model: Model[Any], errs: float
) -> History:
    """Make a history in which each op takes effect at one instant, and ``model`` gives its answer.

    Each answer is replaced by a random one with probability ``errs``. If that is 0, the history is
    linearizable by construction.
    """
    attempts = _attempts(rng, shape)
    effects = [
        (attempt.takes_effect, number)
        for number, attempt in enumerate(attempts)
        if attempt.takes_effect is not None
    ]
    state = model.initial
    finished: dict[int, tuple[Call, Outcome]] = {}
    for _, number in sorted(effects):
        attempt = attempts[number]
        call = vocabulary.draw(rng)
        answers = list(vocabulary.answers(call))
        rng.shuffle(answers)
        outcome: Outcome = Failed("refused")
        for answer in answers:
            after = model.step(state, call, Ok(*answer))
            if not isinstance(after, Inconsistent):
                outcome, state = Ok(*answer), after
                break
        if rng.random() < errs and answers:
            outcome = Ok(*answers[0])
        if attempt.ending == "unknown":
            outcome = Indeterminate("timed out")
        finished[number] = call, outcome
    for number, attempt in enumerate(attempts):
        lost = attempt.ending == "unknown"
        outcome = Indeterminate("timed out") if lost else Failed("refused")
        finished.setdefault(number, (vocabulary.draw(rng), outcome))
    return _history(attempts, finished)
