"use strict";

// Exactly two runs can be compared.
const compare = document.getElementById("compare");
if (compare) {
  const boxes = [...document.querySelectorAll("input[name=run]")];
  const update = () => {
    compare.disabled = boxes.filter((box) => box.checked).length !== 2;
  };
  boxes.forEach((box) => box.addEventListener("change", update));
  update();
}

// Draw the answers per second as bars, and shade seconds with a fault. Leave room for `expected` bars.
const drawRates = (drawing, seconds, expected) => {
  const most = Math.max(1, ...seconds.map(([answers]) => answers));
  const height = 40;
  drawing.setAttribute("viewBox", `0 0 ${Math.max(seconds.length, expected)} ${height}`);
  const box = (kind, x, high) => {
    const made = document.createElementNS("http://www.w3.org/2000/svg", "rect");
    const sides = { class: kind, x, y: height - high, width: 1, height: high };
    for (const [name, value] of Object.entries(sides)) made.setAttribute(name, value);
    return made;
  };
  drawing.replaceChildren(
    ...seconds.flatMap(([answers, troubled], place) => {
      const bar = box("answers", place, (answers / most) * height);
      return troubled ? [box("fault", place, height), bar] : [bar];
    }),
  );
};

// While a run is in progress, the server streams its state. The page reloads when the run is over.
const live = document.querySelector("[data-events]");
if (live) {
  const show = (id, text) => {
    document.getElementById(id).textContent = text;
  };
  const source = new EventSource(live.dataset.events);
  source.addEventListener("message", (message) => {
    const now = JSON.parse(message.data);
    const seconds = now.time / 1e9;
    const whole = Number(live.dataset.seconds);
    show("time", `${seconds.toFixed(1)} s`);
    document.getElementById("meter").value = whole ? Math.min(1, seconds / whole) : 0;
    show("faults", now.faults.join(", ") || "no fault");
    show("leader", now.leader);
    document.getElementById("led").hidden = !now.leader;
    for (const name of ["ok", "failed", "unknown"]) show(name, now[name].toLocaleString("en"));
    // The last second is not over yet, so show the rate of the one before it.
    show("rate", (now.seconds.at(-2) ?? now.seconds.at(-1))[0].toLocaleString("en"));
    drawRates(document.getElementById("rates"), now.seconds, Math.min(whole, 120));
    const list = document.getElementById("events");
    list.replaceChildren(
      ...now.events.map((text) => {
        const item = document.createElement("li");
        item.textContent = text;
        return item;
      }),
    );
    list.scrollTop = list.scrollHeight;
  });
  source.addEventListener("over", () => {
    source.close();
    location.reload();
  });
}
