// Draws the servers and their links, at the positions that the server has computed.
import { address } from "./address.js";
import { html, svg } from "./dom.js";
import { compact, duration, plural } from "./format.js";
import { linkKey } from "./links.js";

/** @typedef {import("./types.js").System} System */

const pen = document.createElement("canvas").getContext("2d");

/**
 * Shortens a name to a width in pixels.
 * @param {string} text @param {number} width
 */
function fit(text, width) {
  if (!pen) return text;
  pen.font = `600 12px ${getComputedStyle(document.body).fontFamily}`;
  const letters = Array.from(text);
  while (letters.length > 1 && pen.measureText(letters.join("")).width > width) letters.splice(-2, 2, "…");
  return letters.join("");
}

/** @param {System} system @param {import("./types.js").Server} s @param {import("./types.js").Rect} box */
function card(system, s, box) {
  const streams = system.streams.filter(stream => stream.replicas.some(r => r.server === s.name)).length;
  const load = plural(s.clients, "client"), both = `${load}, ${plural(streams, "stream")}`;
  const lines = s.outside ? ["of another system"] : s.silent ? [`silent for ${duration(1000 * s.silent)}`] :
    [`${compact(s.in)} in, ${compact(s.out)} out /s`, streams && fit(both, box.Width) === both ? both : load];
  const tone = s.outside ? "outside" : s.silent ? "bad" : s.behind ? "warning" : "good";
  return svg("a", { class: "card " + tone, href: address("servers/" + s.name), transform: `translate(${box.X} ${box.Y})` },
    svg("title", {}, s.name), svg("rect", { width: box.Width, height: box.Height, rx: 7 }), svg("circle", { cx: box.Width - 13, cy: 15, r: 4 }),
    svg("text", { class: "name", x: 10, y: 19 }, fit(s.name, box.Width - 34)),
    lines.map((text, n) => svg("text", { x: 10, y: 37 + 16 * n }, text)));
}

/** @param {System} system @param {import("./types.js").Link} l @param {string} d */
const line = (system, l, d) => svg("a", { class: `hop ${l.kind} ${l.pending ? "congested" : ""}`, href: address("links/" + linkKey(system, l)) },
  svg("title", {}, `${l.kind} between ${system.servers[l.from].name} and ${system.servers[l.to].name}, ${duration(l.rtt)}`),
  svg("path", { class: "target", d }), svg("path", { class: "way", d }));

/**
 * Returns a drawing for wide screens and one for narrow ones. The style sheet shows one of them.
 * @param {System} system
 */
export const drawings = system => system.drawings.map((d, i) =>
  svg("svg", { class: "drawing " + ["wide", "narrow"][i], width: d.width, height: d.height, viewBox: `0 0 ${d.width} ${d.height}`, role: "group", "aria-label": "Servers and links" },
    d.frames.map(f => svg("rect", { class: "frame", x: f.X, y: f.Y, width: f.Width, height: f.Height, rx: 10 })),
    d.lines.map(({ link, path }) => line(system, system.links[link], path)),
    d.frames.map(f => svg("text", { class: "cluster", x: f.X + 11, y: f.Y + 19 }, fit(f.Group, f.Width - 30))),
    d.boxes.map((box, n) => card(system, system.servers[n], box))));

export const legend = () => html("ul", { class: "legend" },
  ["route", "gateway", "leafnode", "congested"].map(kind =>
    html("li", {}, svg("svg", { class: "hop " + kind, width: 24, height: 10 }, svg("path", { class: "way", d: "M0 5h24" })), kind)),
  Object.entries({ good: "responding", warning: "slow clients", bad: "silent" }).map(([tone, text]) => html("li", {}, html("i", { class: "dot " + tone }), text)));
