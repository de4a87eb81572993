// The Explain view: a form that traces a message as a user, without delivering it.
import { address } from "./address.js";
import { html } from "./dom.js";
import { field, loginForm } from "./login.js";
import { heading, panel } from "./widgets.js";

/** @type {import("./types.js").View} */
export const explain = {
  title: "Explain",
  render({ query }) {
    const subject = query.get("subject") ?? "", user = query.get("user") ?? "";
    const { form, answer } = loginForm({ id: "where", action: "where", label: "Explain", user, focus: Boolean(subject) },
      field("Subject", { name: "subject", value: subject, required: true, placeholder: "orders.new" }));
    const whole = html("div", { class: "stack", "data-keep": address("explain", { subject, user }) },
      panel("Where would this go?", "The message is only traced: nobody receives it, and no stream stores it", form), answer);
    form.addEventListener("submit", () => {
      // Record the query in the page's URL, but never the credentials.
      const values = new FormData(form), asked = address("explain", { subject: String(values.get("subject")), user: String(values.get("user")) });
      whole.setAttribute("data-keep", asked);
      history.replaceState(null, "", asked);
    });
    return [heading("Explain", "The path that a user's message would take, and the lines of the configuration that decide it."), whole];
  },
};
