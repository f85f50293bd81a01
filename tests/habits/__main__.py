"""Run new combinations of habits: no correct store may be invalid, and no flawed one valid."""

from __future__ import annotations

import argparse
import secrets
import shlex
import shutil
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.habits.trials import Trial, correct_trial, flawed_trial

TRIALS = {"correct": correct_trial, "flawed": flawed_trial}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="the first one")
    parser.add_argument("--count", type=int, default=100, help="of each sort of store")
    parser.add_argument("--stores", nargs="+", choices=TRIALS, default=TRIALS)
    parser.add_argument("--jobs", type=int, default=4)
    parser.add_argument("--store", type=Path, default=Path("runs", "habits"))
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)

    def run(trial: Trial) -> int:
        folder = options.store.resolve() / f"{trial.settings.get('flaw', 'correct')}-{trial.seed}"
        done = trial.run(folder)
        lines = [*done.stdout.splitlines(), *done.stderr.splitlines()[1:], ""]
        headline = next((line for line in lines if line.startswith(("Valid", "In"))), lines[0])
        print(f"{folder.name}: exit code {done.returncode}: {headline:.200}", flush=True)
        if trial.allows(done.returncode):
            shutil.rmtree(folder)
        else:
            print(f"WRONG: {shlex.join(done.args)}\n{done.stdout}{done.stderr}", flush=True)
        return done.returncode

    wrong = 0
    for sort in options.stores:
        trials = [TRIALS[sort](options.seed + number) for number in range(options.count)]
        # The busy trials all use the same core, and so take turns.
        with ThreadPoolExecutor(options.jobs) as pool, ThreadPoolExecutor(1) as one_core:
            runs = [(one_core if trial.is_busy else pool).submit(run, trial) for trial in trials]
        codes = [done.result() for done in runs]
        wrong += sum(not trial.allows(code) for trial, code in zip(trials, codes, strict=True))
        print(f"{sort} stores, by exit code: {dict(sorted(Counter(codes).items()))}", flush=True)
    print(f"{wrong} wrong")
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main())
