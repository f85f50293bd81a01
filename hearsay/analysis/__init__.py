"""The analysis of a finished run or a history: it runs the checkers and combines their verdicts."""
