// A client of the tutorial's store, for hearsay.ProgramClient: node store.js HOST:PORT
// It works on one call at a time, so Hearsay starts one copy for each client.
// It handles no errors, but ends when its connection does. That is always safe: the call in flight
// gets an unknown outcome, and Hearsay starts the program again.

const { once } = require("node:events");
const net = require("node:net");
const readline = require("node:readline");

const print = (line) => console.log(JSON.stringify(line));

async function main() {
  const [host, port] = process.argv[2].split(":");
  const socket = net.connect(Number(port), host);
  socket.on("close", () => process.exit(1));
  await once(socket, "connect");
  const replies = readline.createInterface({ input: socket });

  async function send(request) {
    socket.write(JSON.stringify(request) + "\n");
    const [reply] = await once(replies, "line");
    return JSON.parse(reply).value;
  }

  async function execute({ f, key, value, expected, replacement }) {
    switch (f) {
      case "read":
        return [await send({ f: "get", key })];
      case "write":
        await send({ f: "put", key, value });
        return [];
      case "cas":
        return [await send({ f: "cas", key, old: expected, new: replacement })];
      default:
        throw new Error(`unknown call ${f}`);
    }
  }

  print({ type: "ready" });
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const call = JSON.parse(line);
    print({ id: call.id, type: "ok", values: await execute(call) });
  }
  process.exit(0);
}

main();
