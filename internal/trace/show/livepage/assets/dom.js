// Builds and updates elements. Strings always become text nodes, so names and subjects cannot inject markup.

/** @typedef {import("./types.js").Content} Content */
/** @typedef {Record<string, string | number | boolean | undefined>} Attributes */

/** @param {Element} element @param {Attributes} attributes @param {Content[]} content */
function fill(element, attributes, content) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : String(value));
  }
  for (const child of content.flat()) if (child) element.append(child);
  return element;
}

/** @param {string} tag @param {Attributes} attributes @param {...Content} content */
export const html = (tag, attributes, ...content) => fill(document.createElement(tag), attributes, content);

/** @param {string} tag @param {Attributes} attributes @param {...Content} content */
export const svg = (tag, attributes, ...content) => fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, content);

/** @param {string} id */
export function byID(id) {
  const element = document.getElementById(id);
  if (!element) throw Error("the page has no " + id);
  return element;
}

/**
 * Updates the children of the element "shown" to match the children of "wanted". Existing nodes are reused where
 * possible, to preserve the focus, the selection and scroll positions. An element with a data-keep attribute is not
 * updated until that attribute changes.
 * @param {Element} shown @param {Element} wanted
 */
export function patch(shown, wanted) {
  const before = Array.from(shown.childNodes), after = Array.from(wanted.childNodes);
  for (const node of before.slice(after.length)) node.remove();
  after.forEach((next, i) => {
    const node = before[i];
    if (!node) shown.append(next);
    else if (node instanceof Element && next instanceof Element && isSameElement(node, next)) patchElement(node, next);
    else if (!node.isEqualNode(next)) node.replaceWith(next);
  });
}

/** @param {Element} a @param {Element} b */
const isSameElement = (a, b) => a.tagName === b.tagName && a.id === b.id && a.getAttribute("data-keep") === b.getAttribute("data-keep");

/** @param {Element} shown @param {Element} wanted */
function patchElement(shown, wanted) {
  if (shown.hasAttribute("data-keep")) return;
  for (const name of shown.getAttributeNames()) if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  const value = isField(wanted) ? wanted.value : "";
  patch(shown, wanted);
  const isBeingTyped = shown.matches("[type=datetime-local]:focus"); // half a time has no value, or an absurd one
  if (isField(shown) && shown.value !== value && !isBeingTyped) shown.value = value;
}

/** @param {unknown} node @returns {node is HTMLInputElement | HTMLSelectElement} */
export const isField = node => node instanceof HTMLInputElement || node instanceof HTMLSelectElement;
