"""Campaign files: what they mean, and the errors for wrong ones."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.campaign.spec import read_spec, tasks_of
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import CampaignBudget
from hearsay.nemesis.faults.fault import kind_of
from hearsay.worlds.live.plan import resolve
from tests.hearsay.campaign.findings import written

ROOT = Path(__file__).parents[3]
STORE = ROOT / "docs" / "store" / "system.py"

GOOD = """\
canary = "none"

[budget]
seconds = 60

[[matrix]]
world = "simulated"
workloads = ["register", "set"]
faults = ["partition,kill", "none"]
nodes = [3, 5]
seeds = "0..9"

[[matrix]]
world = "live"
faults = ["kill"]
time = [5]
seeds = { fresh = 2 }
"""


def tasks(tmp_path: Path, text: str = GOOD) -> tuple[Task, ...]:
    return tasks_of(read_spec(written(tmp_path, text))[0], first_fresh_seed=1000)


def test_a_matrix_takes_maelstroms_spellings(tmp_path: Path) -> None:
    text = (
        '[[matrix]]\nworld = "live"\nseeds = "0"\nworkload = "g-counter"\nconcurrency = [4, "2n"]'
    )
    assert [task.title for task in tasks(tmp_path, text)] == [
        "live g-counter concurrency=4 seed=0",
        "live g-counter nodes=3 concurrency=6 seed=0",
    ]


def test_an_option_that_simulated_runs_lack_goes_to_the_live_ones(tmp_path: Path) -> None:
    typed = {"set": ["log_keep=1"], "rate": 50}
    made = tasks_of(read_spec(written(tmp_path, GOOD), typed)[0], 1000)
    seen = {(task.live, "settings" in task.given, task.given["rate_hz"]) for task in made}
    assert seen == {(True, True, 50), (False, False, 50)}
    with pytest.raises(BadInput, match="--set: simulated runs do not have this option"):
        read_spec(written(tmp_path, GOOD.rpartition("[[matrix]]")[0]), typed)


def test_a_given_length_of_faults_replaces_the_pace_of_the_file(tmp_path: Path) -> None:
    file = written(tmp_path, '[[matrix]]\nworld = "live"\nfailover_time = 4\nseeds = "1"\n')
    (task,) = tasks_of(read_spec(file, {"fault_time": "1s"})[0], 0)
    assert task.given["fault_time"] == "1s"
    assert "failover_time_s" not in task.given


def test_a_matrix_is_every_combination_with_every_seed(tmp_path: Path) -> None:
    made = tasks(tmp_path)
    assert [task.number for task in made] == list(range(82))
    simulated = [task for task in made if not task.live]
    assert len({task.title for task in simulated}) == 2 * 2 * 2 * 10
    assert {task.given["faults"] for task in simulated} == {("partition", "kill"), ()}
    assert [task.options.seed for task in made if task.live] == [1000, 1001]
    assert tasks(tmp_path) == made


def test_whenever_time_is_up_everything_was_looked_at_alike(tmp_path: Path) -> None:
    made = tasks(tmp_path)
    for end in range(8, len(made)):
        counts = Counter(str(task.given) for task in made[:end] if not task.live).values()
        assert max(counts) - min(counts) <= 1
    seeds = [task.options.seed for task in made if not task.live]
    assert all(a <= b for a, b in pairwise(seeds))


def test_a_campaign_is_named_by_its_file_unless_it_says_otherwise(tmp_path: Path) -> None:
    assert read_spec(written(tmp_path, GOOD))[0].name == "small"
    assert read_spec(written(tmp_path, 'name = "weekly"\n' + GOOD))[0].name == "weekly"
    assert read_spec(written(tmp_path, GOOD))[0].budget == CampaignBudget(seconds=60)


def test_the_commands_of_tasks_make_the_same_runs(tmp_path: Path) -> None:
    made = tasks(tmp_path)
    assert made[0].command() == (
        "hearsay simulate --seeds 0..0 --workload register --nodes 3 --faults partition,kill"
    )
    assert made[0].title == "simulated register nodes=3 faults=partition,kill seed=0"
    live = next(task for task in made if task.live)
    assert live.command() == live.options.command()
    assert live.title == "live register faults=kill time=5 option=deletes-percent=20 seed=1000"


def test_all_faults_can_be_requested_and_several_at_once(tmp_path: Path) -> None:
    text = '[[matrix]]\nworld = "live"\nseeds = "1"\nfaults = ["all"]\nat_once = 3\nnodes = [5]'
    (task,) = tasks(tmp_path, text)
    steps = resolve(task.options).schedule.steps
    assert len({kind_of(step.fault) for step in steps}) > 10
    assert "at-once=3" in task.title


MATRIX = '[[matrix]]\nworld = "simulated"\nseeds = "0..3"\n'


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "1: matrix: is missing"),
        (MATRIX + "nodes = []", "4: matrix[1].nodes: is empty"),
        ("matrix = []", "1: matrix: is missing, so"),
        ("a = ", "1: not TOML: Invalid value"),
        (MATRIX + "x = [", "4: not TOML"),
        (MATRIX + "\nnodes = [0]", "5: matrix[1].nodes: 0 is not between 1 and 50"),
        (
            MATRIX + 'nodes = ["three"]',
            "4: matrix[1].nodes[1]: must be an integer, but is a string",
        ),
        (MATRIX + MATRIX + "node = [3]", "7: matrix[2].node: unknown field"),
        (
            MATRIX + 'workloads = ["poetry"]',
            "4: matrix[1].workloads: 'poetry' is not one of register, ",
        ),
        (MATRIX + 'faults = ["plague"]', "4: matrix[1].faults: "),
        (MATRIX + 'bugs = ["beetle"]', "4: matrix[1].bugs: 'beetle' is not a known bug"),
        (
            MATRIX + "time = [-1.0]",
            "4: matrix[1].time: -1.0 is negative, but a duration cannot be",
        ),
        (
            MATRIX + "concurrency = 0",
            "4: matrix[1].concurrency: 0 is too small; it must be at least 1",
        ),
        (MATRIX + "time = [3.0, nan]", "4: matrix[1].time[2]: nan is not finite"),
        (MATRIX + "rate = 1e99", "4: matrix[1].rate: 1e+99 is more than 1,000,000"),
        (MATRIX + "timeout = 1" + 99 * "0", "4: matrix[1].timeout: the number exceeds 64 bits"),
        (MATRIX + "[budget]\nseconds = 1e99", "5: budget.seconds: 1e+99 is more than"),
        (MATRIX + "[budget]\nreruns = 1000000000000", "5: budget.reruns: 1000000000000 is more"),
        (MATRIX.replace("0..3", f"0..1{99 * '0'}"), "3: matrix[1].seeds: '0..1000"),
        (
            MATRIX.replace('"0..3"', "{ fresh = 9999999 }"),
            "3: matrix[1].seeds: 'fresh' must be at most",
        ),
        (MATRIX.replace("0..3", "3..0"), "3: matrix[1].seeds: '3..0' is an empty range"),
        (MATRIX.replace("0..3", "many"), "3: matrix[1].seeds: 'many' is neither a range of seeds"),
        (
            MATRIX.replace('"0..3"', "{ fresh = 0 }"),
            "3: matrix[1].seeds: 'fresh' must be at least 1",
        ),
        (MATRIX.replace('"0..3"', "{ old = 0 }"), "3: matrix[1].seeds.old: unknown field"),
        (
            MATRIX.replace("0..3", "0..9999999"),
            "3: matrix[1].seeds: brings the total to 10,000,000",
        ),
        (
            MATRIX.replace("simulated", "real"),
            "2: matrix[1].world: 'real' is not one of live, simulated",
        ),
        ('[[matrix]]\nworld = "live"', "1: matrix[1].seeds: is missing"),
        (
            f'[[matrix]]\nworld = "live"\nseeds = "1"\nfaults = ["membership:replace"]\n'
            f'system = "{STORE}"'
            "\nnodes = 3",
            "4: matrix[1].faults: membership:replace: ",
        ),
        (MATRIX + 'options = ["colour=red"]', "4: matrix[1].options: "),
        (MATRIX + "at_once = 0", "4: matrix[1].at_once: 0 is not between 1 and 9"),
        (MATRIX + 'bug = "none"\nbugs = ["no-dedup"]', "5: matrix[1].bugs: is the same option"),
        (MATRIX + 'schedule = "x.toml"', "4: matrix[1].schedule: x.toml: No such file"),
        (MATRIX + 'system = "x.py"', "4: matrix[1].system: simulated runs do not have this option"),
        (
            '[[matrix]]\nworld = "live"\nseeds = "1"\nsystem = "nowhere.py"',
            "4: matrix[1].system: nowhere.py: FileNotFoundError",
        ),
        (MATRIX + "timeout = 2", "4: matrix[1].timeout: 2 needs a unit"),
        ("[budget]\nseconds = 0\n" + MATRIX, "2: budget.seconds: 0 is too small"),
        ("[budget]\nminutes = 1\n" + MATRIX, "2: budget.minutes: unknown field"),
        ('canary = "owl"\n' + MATRIX, "1: canary: 'owl' is not a known bug"),
        ('name = "../up"\n' + MATRIX, "1: name: '../up' may contain only letters"),
    ],
)
def test_an_error_names_file_line_and_field(tmp_path: Path, text: str, problem: str) -> None:
    path = written(tmp_path, text)
    with pytest.raises(BadInput) as error:
        read_spec(path)
    assert str(error.value).startswith(f"{path}:{problem}")


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(BadInput, match=r"nowhere\.toml: No such file"):
        read_spec(tmp_path / "nowhere.toml")


@pytest.mark.deep
@pytest.mark.parametrize("path", sorted((ROOT / "campaigns").glob("*.toml")), ids=lambda p: p.stem)
def test_the_campaigns_that_come_along_can_be_run(path: Path) -> None:
    spec, _ = read_spec(path)
    assert tasks_of(spec, first_fresh_seed=1)


def test_damage_is_random_only_for_a_system_that_tolerates_it(tmp_path: Path) -> None:
    text = '[[matrix]]\nworld = "live"\nseeds = "1"\nsystem = "{}"\nfaults = ["damage"]'
    assert tasks(tmp_path, text.format("gossip-raft"))
    with pytest.raises(BadInput, match="tolerates_damage=True"):
        tasks(tmp_path, text.format("etcd"))


def test_options_of_the_command_hold_in_every_matrix(tmp_path: Path) -> None:
    (file := tmp_path / "small.toml").write_text(
        '[[matrix]]\nworld = "simulated"\nworkloads = ["set", "bank"]\nseeds = "1..2"\n'
        '[[matrix]]\nworld = "live"\nnodes = [1, 3]\nseeds = {fresh = 1}\n'
        'options = {clients = "roaming", retries = "none"}\n'
    )
    typed = {"workload": "append", "nodes": 5, "option": ["retries=exactly-once"], "seed": 7}
    spec, text = read_spec(file, typed)
    tasks = tasks_of(spec, 7)
    assert [(task.live, task.options.seed) for task in tasks] == [(False, 7), (False, 8), (True, 7)]
    assert {(task.given["workload"], task.given["nodes"]) for task in tasks} == {("append", 5)}
    assert tasks[2].given["workload_options"] == {
        "clients": "roaming",
        "retries": "exactly-once",
        "refused-percent": 10,  # The cluster's default.
    }
    assert text != read_spec(file)[1], "a campaign with other options is not resumed"
