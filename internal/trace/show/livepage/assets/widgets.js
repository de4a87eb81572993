// User interface components that several views share.
import { address, currentAddress, served, withFilter } from "./address.js";
import { html, patch } from "./dom.js";
import { compareNames, printable } from "./format.js";

/** @typedef {import("./types.js").Content} Content */

/**
 * Shows a name or subject without line breaks, truncated if it does not fit.
 * @param {string} text
 */
export const name = text => html("bdi", { title: text }, text);

/**
 * Shows a sentence, and keeps the browser from breaking the names in it at a hyphen.
 * @param {string} text
 */
export const sentence = text => text.split(/([ \n])/).map(word => /[-/]|.{24}/.test(word) ? name(word) : word);

/** @param {string} path @param {string} text */
export const linkTo = (path, text) => html("a", { href: address(path) }, name(text));

/** @param {string} encoded an address that the server has made @param {string} text */
export const servedLink = (encoded, text) => encoded ? html("a", { href: served(encoded) }, name(text)) : name(text);

/** @param {string} text a name that the map is filtered by */
export const mapButton = text => html("a", { class: "button", href: address("overview", { q: text }) }, "Show its flows");

/** @param {string} server */
export const serverLink = server => linkTo("servers/" + server, server);

/** @param {...Content} content */
export const small = (...content) => html("small", {}, ...content);

/** @param {string} tone good, warning, bad or plain @param {...Content} content */
export const badge = (tone, ...content) => html("span", { class: "badge " + tone }, ...content);

/** @param {...Content} content */
export const empty = (...content) => html("p", { class: "empty" }, ...content);

/** @param {Content} title @param {Content} about @param {...Content} tools */
export const heading = (title, about, ...tools) =>
  html("header", { class: "heading" }, html("div", {}, html("h1", {}, title), html("p", {}, about)), ...tools);

/** @param {string} title @param {Content} aside @param {...Content} content */
export const panel = (title, aside, ...content) =>
  html("section", { class: "panel" }, html("header", {}, html("h2", {}, title), html("div", {}, aside)), ...content);

/**
 * Lays out panels side by side, and wraps those that do not fit.
 * @param {...Content} panels
 */
export const row = (...panels) => html("div", { class: "row" }, ...panels);

/** @param {Record<string, Content>} values by label */
export const facts = values => html("dl", { class: "panel facts" },
  Object.entries(values).map(([label, value]) => html("div", {}, html("dt", {}, label), html("dd", {}, value))));

/** @param {string} tone @param {string} text */
export const verdict = (tone, text) => html("p", { class: "verdict " + tone }, sentence(text));

/**
 * Lists labelled sentences or names, and leaves out the empty ones.
 * @param {Record<string, Content>} values by label
 */
export const entries = values => html("dl", { class: "entries" },
  Object.entries(values).map(([label, value]) => value ? html("div", {}, html("dt", {}, label), html("dd", {}, typeof value === "string" ? sentence(value) : value)) : undefined));

/** @param {string} text a command for a terminal; a click selects all of it */
export const command = text => html("code", { class: "command" }, text);

/**
 * Shows that a lookup is under way, or has failed.
 * @param {import("./types.js").Answer} answer
 */
export const unanswered = answer => answer.error ? html("section", { class: "panel" }, verdict("bad", answer.error)) : empty("Asking the servers…");

/** @param {string} kind @param {string} item */
export const notFound = (kind, item) =>
  [heading("Not found", [`The page knows no ${kind} `, name(printable(item)), ". Go to the ", linkTo("overview", "map"), "."])];

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(item: T) => Content} cell
 * @property {string} [kind] CSS classes: "number" aligns right; on a phone, "full" gets its own line without a label, "double" two
 *   columns, and "extra" is hidden
 * @property {(item: T) => number} [order] lets a click on the title sort by this value, the largest first
 */

/**
 * @template T
 * @param {string} id @param {T[]} items @param {Content} ifEmpty @param {Column<T>[]} columns
 */
export function table(id, items, ifEmpty, columns) {
  if (items.length === 0) return empty(ifEmpty);
  const sorted = columns.find(c => c.title === currentAddress().query.get("sort")), order = sorted?.order;
  if (order) items = [...items].sort((a, b) => order(b) - order(a));
  return html("div", { class: "table" }, html("table", {},
    html("thead", {}, html("tr", {}, columns.map(c => html("th", { scope: "col", class: c.kind, "aria-sort": c === sorted && "descending" },
      c.order ? html("a", { href: withFilter("sort", c === sorted ? "" : c.title) }, c.title) : c.title)))),
    html("tbody", { id }, items.map(item => html("tr", {}, columns.map(c => html("td", { class: c.kind, "data-title": c.title }, c.cell(item))))))));
}

/**
 * Returns a sortable column of numbers.
 * @template T
 * @param {string} title @param {(item: T) => number} value @param {(n: number) => Content} format
 * @returns {Column<T>}
 */
export const numbers = (title, value, format, kind = "") => ({ title, kind: "number " + kind, order: value, cell: item => format(value(item)) });

/**
 * Groups the filter fields of a view. page.js copies their values into the page's URL.
 * @param {...Content} fields
 */
export const filters = (...fields) => html("div", { id: "filter", role: "search" }, ...fields);

/** @param {string} key @param {string} label */
export const search = (key, label) => html("input", {
  name: key, type: "search", value: currentAddress().query.get(key) ?? "", placeholder: label, "aria-label": label,
  autocomplete: "off", autocapitalize: "none", spellcheck: "false",
});

/** @param {string} key @param {Record<string, string>} fixed the labels of the first options, by value @param {string[]} values */
export function choice(key, fixed, values) {
  const chosen = currentAddress().query.get(key) ?? "";
  const found = [...new Set([...values, chosen])].filter(v => !Object.hasOwn(fixed, v)).sort(compareNames);
  return html("select", { name: key, "aria-label": key },
    [...Object.entries(fixed), ...found.map(v => [v, v])].map(([value, label]) => html("option", { value, selected: value === chosen }, label)));
}

/**
 * Reports whether one of the texts contains the search term, ignoring case.
 * @param {string | null} term @param {...string} texts
 */
export const contains = (term, ...texts) => texts.some(text => text.toLowerCase().includes((term ?? "").trim().toLowerCase()));

/**
 * Reports whether the chosen filter option is one of the values. An empty choice matches everything.
 * @param {string | null} chosen @param {...string} values
 */
export const allows = (chosen, ...values) => !chosen || values.includes(chosen);

/** Styles for an embedded trace page: they apply this page's font sizes, and put the waterfall above the drawing. */
const framedStyle = `
  body { padding: 12px 16px 16px; font-size: 13.5px }
  h1 { font-size: 18px }
  h2 { margin-top: 20px; font-size: inherit }
  .about { display: none }
  .verdict { margin-top: 6px }
  main { display: flex; flex-direction: column }
  [aria-labelledby=system] { order: 1 }`;

/**
 * Returns an iframe for a trace page. The iframe's height follows the height of its content.
 * @param {import("./dom.js").Attributes} attributes
 */
export function traceFrame(attributes) {
  const frame = /** @type {HTMLIFrameElement} */ (html("iframe", { class: "panel", ...attributes }));
  frame.addEventListener("load", () => {
    const page = frame.contentDocument?.documentElement;
    if (!page) return;
    const sheet = new (page.ownerDocument.defaultView ?? window).CSSStyleSheet();
    sheet.replaceSync(framedStyle);
    page.ownerDocument.adoptedStyleSheets = [sheet];
    new ResizeObserver(() => requestAnimationFrame(() => frame.style.height = `${page.offsetHeight + 3}px`)).observe(page);
  });
  return frame;
}

/** Is set while renewFrame is at work. */
let isRenewing = false;

/**
 * Replaces the parts of a framed trace page that have changed on the server, and reports whether it has begun to. The new page
 * is loaded in a hidden frame, because a reload would flicker.
 * @param {HTMLIFrameElement} frame
 */
export function renewFrame(frame) {
  const shown = frame.contentDocument?.querySelector("main");
  if (isRenewing || !shown) return false;
  isRenewing = true;
  const next = /** @type {HTMLIFrameElement} */ (html("iframe", { hidden: true, src: frame.src }));
  next.addEventListener("load", () => {
    const wanted = next.contentDocument?.querySelector("main");
    if (wanted) patch(shown, wanted);
    next.remove();
    isRenewing = false;
  });
  document.body.append(next);
  return true;
}
