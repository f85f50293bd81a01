// A client of the HTTP store that `hearsay init` writes: node fetch.js HOST:PORT
// It works on many calls at once, so use it with ProgramClient(..., shared=True).

const readline = require("node:readline");

const print = (line) => console.log(JSON.stringify(line));

async function request(method, path, body) {
  const url = `http://${process.argv[2]}/kv/${path}`;
  const response = await fetch(url, { method, body: body && JSON.stringify(body) });
  const text = await response.text();
  if (method === "GET" && response.status === 404) return { value: null };
  if (!response.ok) throw new Error(`HTTP ${response.status}`);
  return JSON.parse(text);
}

async function execute({ f, key, value, expected, replacement }) {
  switch (f) {
    case "read":
      return [(await request("GET", key)).value];
    case "write":
      await request("PUT", key, { value });
      return [];
    case "cas":
      return [(await request("POST", `${key}/cas`, { expected, value: replacement })).previous];
    default:
      throw new Error(`unknown call ${f}`);
  }
}

async function answer(line) {
  const call = JSON.parse(line);
  try {
    print({ id: call.id, type: "ok", values: await execute(call) });
  } catch (error) {
    // A bug in this program must crash it, so that Hearsay reports it. Network errors have a cause.
    if (error instanceof ReferenceError || (error instanceof TypeError && !error.cause)) throw error;
    // Only a refused connection proves that the store never saw the request.
    const type = error.cause?.code === "ECONNREFUSED" ? "fail" : "info";
    print({ id: call.id, type, reason: String(error.cause ?? error) });
  }
}

// The first fetch loads the HTTP library, which is slow. Do that before the first call.
request("GET", "warm-up")
  .catch(() => {})
  .then(() => {
    print({ type: "ready" });
    readline.createInterface({ input: process.stdin }).on("line", answer);
  });
