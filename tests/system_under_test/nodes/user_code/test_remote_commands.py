"""A command that starts its server elsewhere is recognized; one that only mentions that is not."""

from __future__ import annotations

import shlex

import pytest

from hearsay.system_under_test.nodes.user_code.remote_commands import remote_commands


@pytest.mark.parametrize(
    ("command", "program"),
    [
        ("/usr/bin/docker --context ci compose -f a.yaml up n0", "docker"),
        ("sudo -n -u bob env A=1 timeout -s KILL 5m podman run etcd", "podman"),
        ("kubectl -n test exec n0 -- etcd", "kubectl"),
        ("sh -c 'cd /srv&&A=\"b c\" exec nerdctl run etcd 2>&1 | tee log'", "nerdctl"),
        ('bash -euc "# it\'s remote\nif true; then \\\n ssh n0 etcd; fi"', "ssh"),
        ("sh -c 'exec \"$@\"' - ssh n0 etcd", "ssh"),
        ("su bob -c 'systemctl start etcd; sleep inf'", "systemctl"),
        ("systemd-run --user etcd", "systemd-run"),
        ("systemd-run --scope etcd", None),
        ("sudo -u docker ./server run", None),
        ("env VIA=/bin/ssh /opt/docker/server --transport ssh docker run", None),
        ("./docker-entrypoint.sh start", None),
        ("sh -c 'echo \"no; docker run\"; exec etcd # or; ssh n0 etcd'", None),
        ("sh -c 'command -v ssh; docker cp a:/etcd . && exec ./etcd'", None),
        ("sh -c 'etcd <<END\nssh = no\nEND'", None),
        ("sh -c 'echo \"'", None),
        ("sudo -u", None),
    ],
)
def test_only_programs_that_are_run_count(command: str, program: str | None) -> None:
    assert next(remote_commands(shlex.split(command)), None) == program
