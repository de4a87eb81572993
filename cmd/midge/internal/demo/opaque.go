package demo

import (
	"fmt"
	"strings"
)

// domainOptions holds the trace options that make the demo's two clusters one opaque tracing domain: a group of servers
// that traces show as a single hop.
const domainOptions = `domain: "acme-hub", view: opaque, insiders: ["SHOP/engineer"]`

// withInsiderUser adds the insider named in domainOptions to a demo server's configuration. An insider is a user whose
// traces may show the servers inside an opaque tracing domain.
func withInsiderUser(config string) string {
	const shopUser = "{ user: shop, password: demo }"
	return strings.Replace(config, shopUser, shopUser+", { user: engineer, password: demo }", 1)
}

// withoutImports comments out the imports in a demo server's configuration. It is for the leafnode, which plays a
// customer's server and so would not share the hub's imports.
func withoutImports(config string) string {
	return strings.ReplaceAll(config, "imports:", "# imports:")
}

// showOpaqueDomain traces the demo's message twice: as an ordinary user, from whom the tracing domain hides its
// servers, and as an insider, who sees them. The --html and --svg files show the ordinary user's trace.
func (d *Demo) showOpaqueDomain() error {
	fmt.Fprintf(d.Stdout,
		"The clusters EAST and WEST are a hub, and EDGE is a customer's leafnode. The hub's servers have:\n\n    trace { %s }\n", domainOptions)
	for i, viewer := range []struct{ role, user string }{{"outsider", "shop"}, {"insider", "engineer"}} {
		fmt.Fprintf(d.Stdout, "\nWhat an %s sees (user %q):\n\n", viewer.role, viewer.user)
		t := d.newTraceCommand(viewer.user, message)
		if i > 0 {
			t.Pages = Pages{}
		}
		if _, err := d.Trace(t); err != nil {
			return err
		}
	}
	return nil
}
