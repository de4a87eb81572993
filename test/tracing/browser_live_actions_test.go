package tracing_test

import "fmt"

// overflowingTextsScript is a JavaScript expression that lists the texts in the visible drawing that overflow their
// server's card.
const overflowingTextsScript = `[...document.querySelectorAll(".drawing .card text")].filter(text => text.getBoundingClientRect().width > 0 &&
	text.getBoundingClientRect().right > text.parentElement.querySelector("rect").getBoundingClientRect().right - 5).map(text => text.textContent)`

// layoutFaultsScript is a JavaScript expression that lists what is too wide, and the words that are broken across
// lines, on the page and in its iframe.
const layoutFaultsScript = `[document, document.querySelector("iframe.panel")?.contentDocument].filter(Boolean).flatMap(page => {
	const faults = [...page.querySelectorAll("html, .panel, .table")].filter(e => e.scrollWidth > e.clientWidth).map(e => "too wide: " + e.innerText.slice(0, 40));
	const texts = page.createTreeWalker(page.body, NodeFilter.SHOW_TEXT), range = page.createRange();
	while (texts.nextNode()) {
		for (const word of texts.currentNode.data.matchAll(/\S+/g)) {
			if (word[0].length > 40 && texts.currentNode.parentElement.closest("pre, .statements, .entries, .verdict")) continue; // a name that is wider than a phone
			range.setStart(texts.currentNode, word.index);
			range.setEnd(texts.currentNode, word.index + word[0].length);
			if (new Set([...range.getClientRects()].map(r => r.top)).size > 1) faults.push("broken: " + word[0]);
		}
	}
	return faults;
})`

// checkLayout checks that the current view fits the screen without breaking a word, and takes a screenshot.
func (b *browser) checkLayout(name string) {
	b.t.Helper()
	if faults := eval[[]string](b, layoutFaultsScript+".concat("+overflowingTextsScript+")"); len(faults) > 0 {
		b.t.Errorf("%s: %q", name, faults)
	}
	b.screenshot("live-" + name)
}

// openLive loads the live page afresh, at the given address within the page.
func (b *browser) openLive(page, address string, s screen) {
	b.t.Helper()
	b.visit("about:blank", s) // a change of the fragment alone would load nothing
	b.allowedURLPrefix = page
	b.visit(page+address, s)
}

// await waits until a JavaScript expression is true. It may use one, all and text with a selector, and framed for a
// text in the iframe.
func (b *browser) await(condition string) {
	b.t.Helper()
	eval[any](b, `(async () => {
		const one = s => document.querySelector(s), all = s => [...document.querySelectorAll(s)], text = s => one(s)?.innerText ?? "";
		const framed = s => one("iframe.panel:not([hidden])")?.contentDocument?.querySelector(s)?.innerText ?? "";
		for (const end = Date.now() + 60e3; !(`+condition+`);) {
			if (Date.now() > end) throw Error("timeout; the page says:\n" + text("body").slice(0, 3000) + framed("body"));
			await new Promise(done => setTimeout(done, 30));
		}
	})()`)
}

// awaitFrameHeight waits until the iframe, if the view has one, is as high as its content. Only "iframe.panel" is
// shown. The page loads updates in another iframe, which is hidden, and has no document for a moment.
func (b *browser) awaitFrameHeight() {
	b.t.Helper()
	b.await(`all("iframe.panel").every(f => Math.abs(f.clientHeight - f.contentDocument?.documentElement?.offsetHeight) < 5)`)
}

// awaitChartPoints waits until the first chart has n points.
func (b *browser) awaitChartPoints(n int) {
	b.t.Helper()
	for i := range n {
		b.await(fmt.Sprintf(`one(".curve")?.getAttribute("d").split("L").length > %d`, i))
	}
}

// click waits for an element and clicks it.
func (b *browser) click(selector string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`one(%q)?.dispatchEvent(new MouseEvent("click", {bubbles: true}))`, selector))
}

// fill enters values into the fields of a form. Names and values alternate.
func (b *browser) fill(form string, fields ...string) {
	b.t.Helper()
	for i := 0; i < len(fields); i += 2 {
		b.await(fmt.Sprintf(`all("%s [name=%s]").some(f => (f.value = %q, f.dispatchEvent(new Event("input", {bubbles: true}))))`,
			form, fields[i], fields[i+1]))
	}
}

// explain submits the form of the Explain view, and returns the verdict.
func (b *browser) explain() string {
	b.t.Helper()
	b.click("#where button")
	b.await(`framed(".verdict") && one("iframe.panel").offsetHeight >= one("iframe.panel").contentDocument.body.scrollHeight && !one("iframe.panel").hidden`)
	return eval[string](b, `document.querySelector("iframe.panel").contentDocument.querySelector(".verdict").innerText`)
}
