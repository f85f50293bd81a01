"""The migrations: each is named for its format, and for the version that it produces.

They work on decoded JSON and import nothing of today's types, so that they stay right when those
change.  The commits 1ecf4af1 and 06e909db3 wrote different fields under the same version numbers,
so the first migration of each format accepts both.

This module is pure: it does no input or output.
"""

from __future__ import annotations

import re
from typing import Any, Final

from hearsay.base.stored_data.first_guarantees import guarantees_of_world

type _Fields = dict[str, Any]

_SIGNATURES: Final = {
    "liveness: never recovers: changes": "liveness: never recovers: writes",
    "stalls: stall: changes": "stalls: stall: writes",
}
_HANG_TIME: Final = re.compile(r" (--hang-time |hang[-_]time=)\d\S*")
"""This option in a command, or in the scope of a kept failure."""


def unchanged(data: Any) -> Any:
    """Migrate to a version that only adds something, such as a field with a default."""
    return data


# --- runs ----------------------------------------------------------------------------


def run_3(run: _Fields) -> _Fields:
    run = _with_options_and_world(run)
    run["command"] = _HANG_TIME.sub("", run["command"])
    if run.get("world") is not None:
        run.setdefault("guarantees", guarantees_of_world(run["world"]))
    return run


def journal_2(event: Any) -> Any:
    match event:
        case {"event": "invoked" | "completed"}:
            return event  # These are nearly all lines, so they come first.
        case {"event": "opened"}:
            return _header(event)
        case {"event": "settled" | "lag_checked"}:
            return _renamed(event, settled="caught_up") | {"event": "lag_checked"}
        case {"event": "stuck" | "not_recovered", "service": "changes"}:
            return event | {"event": "not_recovered", "service": "writes"}
        case {"event": "stuck"}:
            return event | {"event": "not_recovered"}
        case {"event": "note", "topic": "restless", "text": str(text)}:
            # One topic stood for both doubts about the final reads, each with a fixed text.
            topic = "backlog" if "still arriving" in text else "incomplete-reads"
            return event | {"topic": topic}
        case _:
            return event


def verdict_2(file: _Fields) -> _Fields:
    checks = []
    for check in file["checkers"]:
        anomalies = [_symptom(check["checker"], anomaly) for anomaly in check.get("anomalies", ())]
        checks.append(check | {"anomalies": anomalies})
    return file | {"checkers": checks, "signatures": _with_new_names(file.get("signatures", []))}


def verdict_3(file: _Fields) -> _Fields:
    checks = []
    for check in file["checkers"]:
        pairs = [_anomaly_and_diagnosis(anomaly) for anomaly in check.get("anomalies", ())]
        anomalies, diagnoses = [pair[0] for pair in pairs], [pair[1] for pair in pairs]
        checks.append(check | {"anomalies": anomalies, "diagnoses": diagnoses})
    return file | {"checkers": checks}


def _anomaly_and_diagnosis(old: _Fields) -> tuple[_Fields, _Fields]:
    """Split an anomaly that had the fields of all proofs, and of its diagnosis, in one object."""
    anomaly = dict(old)
    diagnosis = {
        "description": anomaly.pop("diagnosis", ""),
        "candidates": anomaly.pop("candidates", []),
    }

    # ``until`` was the time at which it showed, if ``at`` had been moved.  A simpler proof was
    # moved to 1 ns before the anomaly that it replaced, and any other to the time of its cause.
    until, span = anomaly.pop("until", None), anomaly.pop("span", None)
    replaces_ns = None
    if until is not None and span and span["at_ns"] == until:
        replaces_ns, span = anomaly["at"] + 1, None
    elif until is not None:
        diagnosis["at"] = anomaly["at"]
    if until is not None:
        anomaly["at"] = until

    of_proofs = ("culprit", "order", "cycle", "elements", "given", "is_proof", "has_legend")
    parts = {name: anomaly.pop(name, None) for name in (*of_proofs, "logs", "node_events")}
    proof = _proof(anomaly.get("evidence", []), parts, span, replaces_ns)
    return anomaly | {"proof": proof}, diagnosis


def _proof(
    indices: list[int], parts: _Fields, span: _Fields | None, replaces_ns: int | None
) -> _Fields | None:
    # Only an outage had a span, and only transactions a legend.  A broken invariant cited no
    # operations.
    events = parts["node_events"] or []
    if span:
        return {"type": "outage", "onset": span, "indices": indices}
    if parts["logs"]:
        return {"type": "logs", "events": events, "logs": parts["logs"]}
    if not indices:
        return {"type": "events", "events": events} if events else None

    shared: _Fields = {
        "indices": indices,
        "given": parts["given"] or "",
        "elements": parts["elements"] or [],
    }
    if parts["has_legend"] or parts["cycle"]:
        return shared | {"type": "transactions", "cycle": parts["cycle"] or []}
    if parts["is_proof"] is False:
        shared["is_complete"] = False
    return shared | {
        "type": "operations",
        "culprit": parts["culprit"],
        "order": parts["order"] or [],
        "replaces_ns": replaces_ns,
    }


def polls_2(poll: _Fields) -> _Fields:
    return _renamed(poll, life="incarnation", asked="requested")


def trace_digests_2(digests: _Fields) -> _Fields:
    return {"digests": digests}


def bisection_2(bisection: _Fields) -> _Fields:
    return bisection | {"anomaly": _with_new_names(bisection["anomaly"])}


def regression_3(regression: _Fields) -> _Fields:
    return _symptom(regression["checker"], _with_options_and_world(regression))


def _header(header: _Fields) -> _Fields:
    is_undeclared = bool(header.get("hang_time_s")) and not header.get("stall_max_s")
    header = _with_hang_time_as_limit(header)
    if is_undeclared:
        header["limits_only_failovers"] = True

    # 1ecf4af1 did not record this.  Simulated clients have always looked for the leader.
    is_simulated = "audits" in header.get("file_checks", ())
    follows_leader = header.get("options", {}).get("clients") == "leader"
    if is_simulated or follows_leader:
        header["clients_choose_nodes"] = True
    return header


def _with_options_and_world(document: _Fields) -> _Fields:
    """Convert the two fields that ``run.json`` and a regression file have in common."""
    document = _renamed(_with_new_names(document), config="options")
    options = _renamed(document["options"], options="workload_options")
    document["options"] = _with_hang_time_as_limit(options)
    if (world := document.get("world")) is not None:
        document["world"] = world | {"network": _renamed(world["network"], weather="link_noise")}
    return document


def _with_hang_time_as_limit(fields: _Fields) -> _Fields:
    """Turn ``--hang-time`` into the limit for stalls, unless the system declared one itself."""
    converted = _without(fields, "hang_time_s")
    if fields.get("hang_time_s") and not fields.get("stall_max_s"):
        converted["stall_max_s"] = fields["hang_time_s"]
    return converted


def _symptom(checker: str, anomaly: _Fields) -> _Fields:
    """Convert the symptom of an anomaly, or of a regression file."""
    signature = f"{checker}: {anomaly['kind']}: {anomaly.get('symptom')}"
    return anomaly | {"symptom": "writes"} if signature in _SIGNATURES else anomaly


# --- campaigns -----------------------------------------------------------------------


def campaign_3(old: _Fields) -> _Fields:
    campaign: _Fields = _with_new_names(old)
    spec = campaign["spec"]
    spec["matrix"] = [_without(matrix, "hang_time") for matrix in spec["matrix"]]
    campaign["choices"] = list(map(_choices, campaign.get("choices", ())))
    campaign["earlier"] = list(map(_kept_failure, campaign.get("earlier", ())))
    return campaign


def campaign_result_2(old: _Fields) -> _Fields:
    result: _Fields = _with_new_names(old)
    if isinstance(general_by_signature := result.get("signatures"), dict):
        general = (general_by_signature[signature] for signature in result["found"])
        result["proposed"] = list(dict.fromkeys(general))
        result["signatures"] = list(general_by_signature)
    if "sizes" in result:
        result["sizes"] = _without(result["sizes"], "hang_time_s")
    if result.get("impact"):
        result["impact"] = _impact(result["impact"])
    return result


def summary_4(summary: _Fields) -> _Fields:
    summary = _renamed(_with_new_names(summary), doubts="inconclusive_reasons")
    impacts = summary.get("impacts", {})
    summary["impacts"] = {mode: _impact(impact) for mode, impact in impacts.items()}
    for group in summary["groups"]:
        for member in group["members"]:
            member["command"] = _HANG_TIME.sub("", member["command"])
    for retried in summary.get("earlier", ()):
        retried["failure"] = _kept_failure(retried["failure"])
    return summary


def kept_failures_2(failures: list[_Fields]) -> _Fields:
    return {"failures": list(map(_kept_failure, _with_new_names(failures)))}


def _choices(choices: _Fields) -> _Fields:
    choices = _without(_renamed(choices, has_pool="has_named_faults"), "shares_nodes")
    return choices | {"fixed": _without(choices["fixed"], "hang_time")}


def _kept_failure(failure: _Fields) -> _Fields:
    # The user must take --hang-time out of the campaign, whose failures still belong to it.
    scope = _HANG_TIME.sub("", failure["scope"])
    return failure | {"scope": scope, "durations": _without(failure["durations"], "hang_time_s")}


def _impact(impact: _Fields) -> _Fields:
    # 1ecf4af1 measured the stalls of a healthy majority for all calls, for reads and for writes.
    names = ("stall_ns", "read_stall_ns", "change_stall_ns")
    longest_ns = max(impact.get(name, 0) for name in names)
    return {"majority_stall_ns": longest_ns} | _without(impact, *names, "partial_stall_ns")


# --- the built-in cluster ------------------------------------------------------------


def cluster_configuration_2(configuration: Any) -> Any:
    match configuration:
        case {"timing": dict(timing)}:
            timing = _renamed(timing, commit_news_delay_ms="commit_notice_delay_ms")
            return configuration | {"timing": timing}
        case _:
            return configuration


# --- tools ---------------------------------------------------------------------------


def _renamed(fields: _Fields, **new_names: str) -> _Fields:
    return {new_names.get(name, name): value for name, value in fields.items()}


def _without(fields: _Fields, *names: str) -> _Fields:
    return {name: value for name, value in fields.items() if name not in names}


def _with_new_names(data: Any) -> Any:
    """Return a deep copy of ``data`` with the new names of two signatures, a setting and a key.

    They stand in many places: the setting also in commands, and in a campaign's sampled values.
    """
    match data:
        case {"f": "append", "key": "spoilt"}:
            return data | {"key": "abort"}  # A scripted call that makes its transaction fail.
        case dict():
            return {_with_new_names(key): _with_new_names(value) for key, value in data.items()}
        case list():
            return list(map(_with_new_names, data))
        case str():
            return _SIGNATURES.get(data, data).replace("commit_news_delay_", "commit_notice_delay_")
        case _:
            return data
