"""Read and write ``verdict.json``: the verdict of every checker, with its evidence."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import assert_never

from msgspec import UNSET, Struct, UnsetType, structs

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import confined
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    indented,
    read_document,
    write_document,
)
from hearsay.checker.metrics.metrics import NO_METRICS, Metric
from hearsay.checker.verdicts.anomalies import headline_of
from hearsay.checker.verdicts.causes import RULES, Cause
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.checker.verdicts.signature import by_signature, signatures
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Inconclusive,
    Invalid,
    InvariantScope,
    Observations,
    Valid,
    Verdict,
    combine,
    is_user_error,
)
from hearsay.histories.text.formatting import capitalize


class _StoredDiagnosis(Struct, frozen=True, omit_defaults=True):
    """A ``Diagnosis``, which JSON would show as a list, with the names of its fields."""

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


class _StoredVerdict(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One checker's verdict as stored in ``verdict.json``.

    The ``Observations`` of a valid verdict are stored flat, in the fields ``used``, ``what``,
    ``left_out`` and ``allowed``.  ``diagnoses`` is empty, or has one for each of the ``anomalies``.
    """

    checker: str
    verdict: str
    holds: str = ""
    used: int = 0
    what: str = ""
    left_out: tuple[tuple[str, int], ...] = ()
    allowed: tuple[tuple[str, int], ...] = ()
    note: str = ""
    cause: Cause | None = None
    detail: str = ""
    anomalies: tuple[Anomaly, ...] = ()
    diagnoses: tuple[_StoredDiagnosis, ...] = ()
    more: int = 0
    loss: str = ""
    invariants: InvariantScope | None = None


class VerdictFile(Struct, frozen=True, kw_only=True):
    verdict: str
    sentence: str
    description: str = ""
    signatures: tuple[str, ...] | UnsetType = UNSET
    warnings: tuple[str, ...] = ()
    metrics: dict[str, Metric] | UnsetType = UNSET
    checkers: tuple[_StoredVerdict, ...]


def verdict_name(verdict: Verdict) -> str:
    """Return "valid", "invalid" or "inconclusive"."""
    return type(verdict).__name__.lower()


def verdict_message(verdict: Verdict) -> str:
    """Return the verdict as one sentence."""
    description = describe_verdict(verdict)
    if is_user_error(verdict):
        return capitalize(description)
    return f"{verdict_name(verdict).capitalize()}: {description}"


def describe_verdict(verdict: Verdict) -> str:
    """Return what was found, without the word for the verdict."""
    match verdict:
        case Valid(holds=holds):
            return f"{holds or 'no violation found'}."
        case Invalid(anomalies=(first, *_)):
            # If the first of the lost writes is not lost after all, their count is in doubt, too.
            diagnosis = verdict.diagnosis_of(first)
            loss = f"{verdict.loss}. " if verdict.loss and not diagnosis.headline else ""
            return f"{loss}{headline_of(first, diagnosis)}"
        case Invalid():
            raise AssertionError("an invalid verdict must include evidence")
        case Inconclusive(cause=cause, detail=detail):
            return f"{cause.value}: {detail}"
        case _:
            assert_never(verdict)


def write_verdicts(
    path: Path,
    verdicts: Mapping[str, Verdict],
    warnings: tuple[str, ...] = (),
    metrics: Mapping[str, Metric] = NO_METRICS,
) -> None:
    """Write ``verdict.json``.

    Raises:
        BadInput: There is one of an unknown version already.
        OSError: The file cannot be written.
    """
    write_document(path, formats.VERDICT, _to_file(verdicts, warnings, metrics))


def encode_verdicts(
    verdicts: Mapping[str, Verdict],
    warnings: tuple[str, ...] = (),
    metrics: Mapping[str, Metric] = NO_METRICS,
) -> bytes:
    """Return the contents of ``verdict.json``, indented for people."""
    return indented(formats.VERDICT, _to_file(verdicts, warnings, metrics)).rstrip()


def _to_file(
    verdicts: Mapping[str, Verdict], warnings: tuple[str, ...], metrics: Mapping[str, Metric]
) -> VerdictFile:
    combined = combine(verdicts.values())
    return VerdictFile(
        verdict=verdict_name(combined),
        sentence=verdict_message(combined),
        description=describe_verdict(combined),
        signatures=signatures(verdicts) or UNSET,
        warnings=warnings,
        metrics=dict(metrics) or UNSET,
        checkers=tuple(_to_stored(name, verdict) for name, verdict in verdicts.items()),
    )


def read_verdicts(path: Path) -> dict[str, Verdict]:
    """Read ``verdict.json``; raise ``BadInput`` if it is malformed or of an unknown version."""
    file = read_document(confined(path), formats.VERDICT, VerdictFile)
    return {stored.checker: _from_stored(path, stored) for stored in file.checkers}


def _to_stored(name: str, verdict: Verdict) -> _StoredVerdict:
    match verdict:
        case Valid(observed=observed, note=note):
            return _StoredVerdict(
                checker=name,
                verdict=verdict_name(verdict),
                holds=verdict.holds,
                used=observed.used,
                what=observed.what,
                left_out=observed.left_out,
                allowed=observed.allowed,
                note=note,
                invariants=verdict.scope,
            )
        case Invalid(anomalies=anomalies, note=note, more=more):
            return _StoredVerdict(
                checker=name,
                verdict=verdict_name(verdict),
                note=note,
                anomalies=anomalies,
                diagnoses=_stored_diagnoses(verdict),
                more=more,
                loss=verdict.loss,
                invariants=verdict.scope,
            )
        case Inconclusive(cause=cause, detail=detail):
            return _StoredVerdict(
                checker=name, verdict=verdict_name(verdict), cause=cause, detail=detail
            )
        case _:
            assert_never(verdict)


def _stored_diagnoses(verdict: Invalid) -> tuple[_StoredDiagnosis, ...]:
    if not verdict.diagnoses:
        return ()
    return tuple(_StoredDiagnosis(*verdict.diagnosis_of(anomaly)) for anomaly in verdict.anomalies)


def _from_stored(path: Path, stored: _StoredVerdict) -> Verdict:
    match stored:
        case _StoredVerdict(verdict="valid", used=used, what=what, note=note) if used > 0:
            observed = Observations(
                used=used, what=what, left_out=stored.left_out, allowed=stored.allowed
            )
            return Valid(observed, note, stored.invariants, stored.holds)
        case _StoredVerdict(verdict="invalid", anomalies=anomalies, note=note, more=more) if (
            anomalies
        ):
            diagnoses = (Diagnosis(*structs.astuple(found)) for found in stored.diagnoses)
            pairs = zip(anomalies, diagnoses, strict=False)
            known = frozendict(
                {anomaly: found for anomaly, found in pairs if found != NO_DIAGNOSIS}
            )
            return Invalid(anomalies, note, more, stored.loss, stored.invariants, diagnoses=known)
        case _StoredVerdict(verdict="inconclusive", cause=Cause() as cause, detail=detail):
            return Inconclusive(cause, detail)
        case _:
            raise BadInput(
                f"{path}: checker {stored.checker}: malformed verdict {stored.verdict!r}"
            )


def anomaly_labels(verdicts: Mapping[str, Verdict]) -> tuple[str, ...]:
    """Return "checker: kind" for each kind of anomaly, the most severe first."""
    return tuple(dict.fromkeys(signature.without_symptom for signature in by_signature(verdicts)))


def exit_code_of(verdict: Verdict) -> ExitCode:
    match verdict:
        case Valid():
            return ExitCode.VALID
        case Invalid():
            return ExitCode.INVALID
        case Inconclusive(cause=cause):
            return RULES[cause].exit_code
        case _:
            assert_never(verdict)
