"""Copy the trace events that matter to operators (role changes, stops) into ``server.log``."""

from __future__ import annotations

import logging

from hearsay.histories.cluster.trace import NodeEvent, RoleChanged, Stopped
from hearsay.system_under_test.gossip_raft.ports import Recorder

log = logging.getLogger(__name__)


class LoggedRecorder:
    """Implements ``ports.Recorder``, and also logs when the node changes its role or stops."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder

    def record(self, events: tuple[NodeEvent, ...]) -> None:
        self._recorder.record(events)
        for event in events:
            match event:
                case RoleChanged(role=role, term=term):
                    log.info("role changed", extra={"fields": {"role": role, "term": term}})
                case Stopped(reason=reason):
                    log.info("node ended", extra={"fields": {"reason": reason}})
                case _:
                    pass
