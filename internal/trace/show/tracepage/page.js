// Highlights the message's path to a server while the server's card, or one of its lines, is hovered over or focused.
"use strict";

/** @typedef {Element & HTMLOrSVGElement} Part */

/** @param {string} selector @returns {Part[]} */
const all = selector => Array.from(document.querySelectorAll(selector));

const from = new Map(all(".hop").map(hop => [hop.dataset.visit, hop.dataset.from]));

/** @param {string | undefined} visit */
function show(visit) {
  const way = new Set();
  for (let at = visit; from.has(at) && !way.has(at); at = from.get(at)) way.add(at);
  for (const part of all(".drawing [data-visit]")) part.classList.toggle("on", visits(part).some(v => way.has(v)));
  for (const row of all("tr[data-visit]")) row.classList.toggle("on", row.dataset.visit === visit);
  for (const drawing of all(".drawing[role]")) drawing.classList.toggle("dim", way.size > 0);
}

/** @param {Part | null} part */
const visits = part => (part?.dataset.visit ?? "").split(" ");

for (const type of ["mouseover", "focusin"]) {
  document.addEventListener(type, event => {
    if (event.target instanceof Element) show(visits(event.target.closest("[data-visit]"))[0]);
  });
}
