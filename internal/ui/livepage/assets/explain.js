// The Explain view: a form that traces a message as a user, without delivering it.
import { address } from "./address.js";
import { html } from "./dom.js";
import { heading, panel, traceFrame } from "./widgets.js";

const verbatim = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };

/** @param {string} label @param {import("./dom.js").Attributes} attributes */
const field = (label, attributes) => html("label", {}, label, html("input", { ...verbatim, ...attributes }));

/** @type {import("./types.js").View} */
export const explain = {
  title: "Explain",
  render({ query }) {
    const subject = query.get("subject") ?? "", user = query.get("user") ?? "";
    const answer = traceFrame({ id: "answer", name: "answer", title: "Where the message would go", hidden: true });
    const button = html("button", {}, "Explain");
    const form = /** @type {HTMLFormElement} */ (html("form", { id: "where", action: "where", method: "post", target: "answer" },
      field("Subject", { name: "subject", value: subject, required: true, placeholder: "orders.new" }),
      field("User", { name: "user", value: user, "data-focus": Boolean(subject && !user) }),
      field("Password or token", { name: "password", type: "password", "data-focus": Boolean(user) }),
      button,
      html("details", {}, html("summary", {}, "Use a credentials file"), html("label", {}, "Contents of the file", html("textarea", { name: "credentials", rows: 5, ...verbatim })))));
    const whole = html("div", { class: "stack", "data-keep": address("explain", { subject, user }) },
      panel("Where would this go?", "The message is only traced: nobody receives it, and no stream stores it", form), answer);
    form.addEventListener("submit", () => {
      // Record the query in the page's URL, but never the credentials.
      const values = new FormData(form), asked = address("explain", { subject: String(values.get("subject")), user: String(values.get("user")) });
      whole.setAttribute("data-keep", asked);
      history.replaceState(null, "", asked);
      button.textContent = "Tracing…";
      answer.addEventListener("load", () => {
        answer.hidden = false;
        button.textContent = "Explain";
      }, { once: true });
    });
    return [heading("Explain", "The path that a user's message would take, and the lines of the configuration that decide it."), whole];
  },
};
