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
