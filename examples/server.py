"""A tiny key-value store for the other examples: ``python server.py PORT DIRECTORY``.

Each request and each answer is one line of JSON:

    ["get", "x"]           -> 3             null if there is no such key
    ["put", "x", 4]        -> 3             the previous value
    ["cas", "x", 4, 5]     -> 4             the previous value; only a 4 is replaced
    ["append", "l", 1]     -> [0, 1]        the list
    ["delete", "x"]        -> 5             the previous value
    ["keys"]               -> ["l"]         sorted
    ["compact"]            -> 1             rewrites the log; the number of keys

Every change is written to a log before it is answered, so it survives a kill.
"""

import asyncio
import json
import sys
from pathlib import Path


class Store:
    def __init__(self, directory):
        self.file = directory / "store.log"
        self.log = self.file.open("a", buffering=1)
        self.values = dict(map(json.loads, self.file.read_text().splitlines()))

    def put(self, key, value):
        print(json.dumps([key, value]), file=self.log)
        previous, self.values[key] = self.values.get(key), value
        return previous

    def compact(self):
        self.values = {key: value for key, value in self.values.items() if value is not None}
        shorter = self.file.with_suffix(".new")
        shorter.write_text("".join(f"{json.dumps(item)}\n" for item in self.values.items()))
        self.log.close()
        self.log = shorter.replace(self.file).open("a", buffering=1)
        return len(self.values)

    def answer(self, request):
        match request:
            case ["put", key, value]:
                return self.put(key, value)
            case ["cas", key, expected, value] if self.values.get(key) == expected:
                return self.put(key, value)
            case ["get", key] | ["cas", key, _, _]:
                return self.values.get(key)
            case ["append", key, element]:
                self.put(key, [*(self.values.get(key) or ()), element])
                return self.values[key]
            case ["delete", key]:
                return self.put(key, None)
            case ["keys"]:
                return sorted(key for key, value in self.values.items() if value is not None)
            case ["compact"]:
                return self.compact()
        raise ValueError(f"unknown request: {request}")

    async def serve(self, reader, writer):
        while line := await reader.readline():
            writer.write(json.dumps(self.answer(json.loads(line))).encode() + b"\n")
        writer.close()


async def main(port, directory):
    server = await asyncio.start_server(Store(Path(directory)).serve, "127.0.0.1", int(port))
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
