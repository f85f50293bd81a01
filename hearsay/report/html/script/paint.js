// Helpers for colours and canvases, and the scheduler that repaints each visible plot at most once per frame.

/** @type {CSSStyleDeclaration | null} */
let styles = null;

/** Return the colour (or font) in the variable `--name` of report.css. @param {string} name */
export function colour(name) {
  styles ??= getComputedStyle(document.documentElement);
  return styles.getPropertyValue(`--${name}`).trim();
}

/** @type {Map<string, string>} */
const tints = new Map();
/** @param {string} name @param {number} alpha */
export function tinted(name, alpha) {
  const known = tints.get(name + alpha);
  if (known !== undefined) return known;
  const hex = colour(name);
  const part = (/** @type {number} */ at) => parseInt(hex.slice(at, at + 2), 16);
  const made = `rgba(${part(1)},${part(3)},${part(5)},${alpha})`;
  tints.set(name + alpha, made);
  return made;
}

const NODE_COLOURS = ["node-0", "node-1", "node-2", "node-3", "node-4", "node-5", "node-6", "node-7", "node-8"];
/** @param {number} nodeIndex */
export const nodeColour = (nodeIndex) => NODE_COLOURS[nodeIndex % NODE_COLOURS.length];

/** @typedef {{element: HTMLElement, paint: () => void, dirty: boolean, seen: boolean}} Painter */
/** @type {Painter[]} */
const painters = [];
let pending = false;
const observer = new IntersectionObserver((entries) => {
  for (const entry of entries)
    for (const painter of painters)
      if (painter.element === entry.target) painter.seen = entry.isIntersecting;
  schedule();
}, { rootMargin: "200px" });

/** Register `paint` to be called in the frame after each change, or later, once `element` is on or near the screen.
 * @param {HTMLElement} element @param {() => void} paint
 * @param {{hasSize?: boolean}} options Without a size of its own, it is painted once at the start to get one. */
export function whenSeen(element, paint, { hasSize = false } = {}) {
  painters.push({ element, paint, dirty: true, seen: !hasSize });
  observer.observe(element);
}
/** Register `paint` to be called in the frame after each change, wherever the page is scrolled to.
 * @param {() => void} paint */
export const always = (paint) => { painters.push({ element: document.body, paint, dirty: true, seen: true }); };

function schedule() {
  if (pending) return;
  pending = true;
  requestAnimationFrame(() => {
    pending = false;
    paintWhatIsDue(false);
  });
}
/** @param {boolean} all */
function paintWhatIsDue(all) {
  for (const painter of painters) {
    if (!all && !(painter.dirty && painter.seen)) continue;
    painter.dirty = false;
    painter.paint();
  }
}
export function invalidate() {
  for (const painter of painters) painter.dirty = true;
  schedule();
}
/** Forget the cached colours and repaint everything.
 * @param {boolean} now Do not wait for a frame: the page is being printed. */
export function repaint(now = false) {
  styles = null;
  tints.clear();
  if (now) paintWhatIsDue(true); else invalidate();
}

/** Add a canvas to `parent` that draws at the screen's full pixel density. @param {HTMLElement} parent */
export function sharpCanvas(parent) {
  const canvas = document.createElement("canvas");
  parent.append(canvas);
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  return {
    canvas,
    /** Resize and clear the canvas, and return a context that draws in CSS pixels.
     * @param {number} width @param {number} height */
    begin(width, height) {
      const ratio = window.devicePixelRatio || 1;
      const [w, h] = [Math.round(width * ratio), Math.round(height * ratio)];
      if (canvas.width !== w || canvas.height !== h) {
        canvas.width = w;
        canvas.height = h;
        canvas.style.width = `${width}px`;
        canvas.style.height = `${height}px`;
      }
      context.setTransform(ratio, 0, 0, ratio, 0, 0);
      context.clearRect(0, 0, width, height);
      return context;
    },
  };
}

/** Call `paint` with drawing clipped to a rectangle.
 * @param {CanvasRenderingContext2D} context @param {number} left @param {number} top @param {number} width
 * @param {number} height @param {() => void} paint */
export function clipped(context, left, top, width, height, paint) {
  context.save();
  context.beginPath();
  context.rect(left, top, width, height);
  context.clip();
  paint();
  context.restore();
}

/** Draw the first text in `options` that fits between `left` and `right`, if any does.
 * @param {CanvasRenderingContext2D} context @param {string[]} options @param {number} left @param {number} right
 * @param {number} y */
export function fitted(context, options, left, right, y) {
  const text = options.find((option) => context.measureText(option).width <= right - left);
  if (text) context.fillText(text, left, y);
}
