"""``Diagnosis``: what a run's records show of the cause of an anomaly."""

from __future__ import annotations

from typing import Final, NamedTuple


class Diagnosis(NamedTuple):
    """The cause of an anomaly, as ``Inspector.diagnose`` returns it; every field may be left out.

    For example: ``Diagnosis("n1 served reads before it had replayed its log", ("n1",))``.

    Attributes:
        description: What went wrong, without the last full stop.  It is always shown whole.
        nodes: The nodes to blame.
        at: The time of their error in nanoseconds, if it came before the anomaly showed.
        rule: The protocol rule that they broke, if it is not the rule of this kind of anomaly.
        hint: The likely mistake, if the anomaly looks like a common one.
        candidates: A line for each fault that may be the cause, if nothing singles out one.
        remarks: Further sentences.  The summary of a failure shows the first one or two.
        moments: The times of the faults and events that it cites, in nanoseconds.  The story of the
            failure shows what happened at each, however early it was.
        log_lines: What the nodes logged at the time.
        headline: What to show in place of the anomaly's headline, if the nodes' records contradict
            that.  A write that no read returns is not lost, for example, if every log has it.
    """

    description: str = ""
    nodes: tuple[str, ...] = ()
    at: int | None = None
    rule: str = ""
    hint: str = ""
    candidates: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()
    moments: tuple[int, ...] = ()
    log_lines: tuple[str, ...] = ()
    headline: str = ""


NO_DIAGNOSIS: Final = Diagnosis()


def sentences_of(diagnosis: Diagnosis) -> tuple[str, ...]:
    return tuple(filter(None, (diagnosis.description, *diagnosis.remarks)))


def told_as(*sentences: str, of: Diagnosis = NO_DIAGNOSIS) -> Diagnosis:
    """Return the diagnosis ``of`` with these ``sentences``, but for the empty ones, as its text."""
    first, *others = [sentence for sentence in sentences if sentence] or [""]
    return of._replace(description=first, remarks=tuple(others))


def preceded_by(sentence: str, diagnosis: Diagnosis) -> Diagnosis:
    return told_as(sentence, *sentences_of(diagnosis), of=diagnosis)


def followed_by(diagnosis: Diagnosis, sentence: str) -> Diagnosis:
    return told_as(*sentences_of(diagnosis), sentence, of=diagnosis)
