"""What busy clients remember of followers' answers, so as not to ask them for every call."""

from __future__ import annotations

from typing import Final

from msgspec import structs

from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.messages import (
    Message,
    NotLeader,
    ReadKeys,
)

REDIRECT_TTL_NS: Final = Nanos(50 * MS)


class RedirectCache:
    """The latest answers in which nodes named another node as the leader.

    1. Such an answer stands for ``REDIRECT_TTL_NS``, and only for requests of the same kind: a
       follower may answer local reads. Then one request is sent to the node again.
    2. After any other answer, or none, all requests of that kind are sent to the node again. So a
       node that wrongly believes that it leads is still tested.
    """

    def __init__(self) -> None:
        self._latest: dict[tuple[str, object], tuple[int, Message]] = {}

    def lookup(self, request: Message, now: Nanos) -> Message | None:
        """Return the cached answer to ``request``; ``None`` if the request must be sent."""
        key = _cache_key(request)
        if key not in self._latest:
            return None
        expires_at_ns, answer = self._latest[key]
        if now < expires_at_ns:
            return structs.replace(answer, target=request.source, request=request.request)
        # Renew the expired entry, so that only this one request probes the node.
        self._latest[key] = now + REDIRECT_TTL_NS, answer
        return None

    def record(self, request: Message, result: Message | str, now: Nanos) -> None:
        """Note the answer to ``request``, or the reason why none came."""
        key = _cache_key(request)
        match result:
            case Message(body=NotLeader(leader=str())):
                self._latest[key] = now + REDIRECT_TTL_NS, result
            case _:
                self._latest.pop(key, None)


def _cache_key(request: Message) -> tuple[str, object]:
    body = request.body
    return request.target, body.consistency if isinstance(body, ReadKeys) else type(body)
