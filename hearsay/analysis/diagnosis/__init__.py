"""The diagnosis of a violation in any system: which fault, node or message can explain it."""
