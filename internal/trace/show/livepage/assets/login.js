// Forms that act as a user. Their answers are pages of their own, which are shown in a frame.
import { html } from "./dom.js";
import { zone } from "./format.js";
import { panel, traceFrame } from "./widgets.js";

const verbatim = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };

/** @param {string} label @param {import("./dom.js").Attributes} attributes */
export const field = (label, attributes) => html("label", {}, label, html("input", { ...verbatim, ...attributes }));

/**
 * Returns a form with the fields for a user's credentials, and the frame for its answer. Secrets are asked for only if the
 * browser sends them with TLS, or to its own machine.
 * @param {{id: string, action: string, label: string, user?: string, focus?: boolean}} options
 * @param {...import("./types.js").Content} fields
 */
export function loginForm({ id, action, label, user = "", focus = false }, ...fields) {
  const answer = traceFrame({ id: "answer", name: "answer", title: "The answer", hidden: true });
  const button = html("button", {}, label);
  const form = /** @type {HTMLFormElement} */ (html("form", { id, class: "login", action, method: "post", target: "answer" }, ...fields,
    field("User", { name: "user", value: user, "data-focus": focus && !user }),
    isSecureContext && field("Password or token", { name: "password", type: "password", "data-focus": Boolean(user) }),
    button,
    isSecureContext ?
      html("details", {}, html("summary", {}, "Use a credentials file"), html("label", {}, "Contents of the file", html("textarea", { name: "credentials", rows: 5, ...verbatim }))) :
      html("small", {}, "This page asks for no password over plain HTTP. Set https_port, use a proxy with TLS, or open it on localhost, as through an SSH tunnel.")));
  form.addEventListener("submit", () => {
    button.textContent = "Asking…";
    answer.addEventListener("load", () => {
      answer.hidden = false;
      button.textContent = label;
    }, { once: true });
  });
  return { form, answer };
}

/**
 * Returns the form that runs midge find.
 * @param {string} query selects the message
 */
export function findForm(query) {
  const { form, answer } = loginForm({ id: "find", action: `find?${query}&zone=${zone()}`, label: "Find" });
  return html("div", { class: "stack", "data-keep": query },
    panel("What became of it?", "A user of the message's account sees where it is stored, and what each consumer has done with it", form), answer);
}
