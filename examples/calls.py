"""Calls of your own, with sets and dicts as values, and a history as a pandas data frame.

python examples/calls.py
"""

from dataclasses import dataclass

from hearsay import Call, Model, check


@dataclass(frozen=True)
class Label(Call):
    key: str
    labels: dict
    read_only = False


@dataclass(frozen=True)
class ListLabels(Call):
    key: str
    read_only = True


class Labels(Model):
    initial = frozenset()
    independent_keys = True

    def apply(self, names, call):
        match call:
            case Label(labels=labels):
                return names | set(labels), None
            case ListLabels():
                return names, names


OPERATIONS = [
    {"f": "label", "key": "db", "labels": {"zone": "a", "disks": [1, 2]}, "start": 0.0, "end": 0.1},
    {"f": "label", "key": "db", "labels": {"owner": b"\x07"}, "start": 0.2},  # It timed out.
    {"f": "list-labels", "key": "db", "result": {"zone", "disks"}, "start": 0.3, "end": 0.4},
]

if __name__ == "__main__":
    verdict = check(OPERATIONS, model=Labels())
    print(verdict.history.to_frame()[["f", "key", "labels", "outcome", "result"]])
    print(verdict)
    assert verdict
