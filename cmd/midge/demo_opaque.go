package main

import (
	"fmt"
	"strings"
)

// demoDomain holds the trace options that make the demo's two clusters one opaque tracing domain: a group of servers that
// traces show as a single hop.
const demoDomain = `domain: "acme-hub", view: opaque, insiders: ["SHOP/engineer"]`

// withDemoInsiderUser adds the insider named in demoDomain to a demo server's configuration. An insider is a user whose
// traces may show the servers inside an opaque tracing domain.
func withDemoInsiderUser(config string) string {
	const shopUser = "{ user: shop, password: demo }"
	return strings.Replace(config, shopUser, shopUser+", { user: engineer, password: demo }", 1)
}

// withoutDemoImports comments out the imports in a demo server's configuration. It is for the leafnode, which plays a
// customer's server and so would not share the hub's imports.
func withoutDemoImports(config string) string {
	return strings.ReplaceAll(config, "imports:", "# imports:")
}

// traceOpaqueDemo traces the demo's message twice: as an ordinary user, from whom the tracing domain hides its servers,
// and as an insider, who sees them. The --html and --svg files show the ordinary user's trace.
func (p *program) traceOpaqueDemo(f *traceFlags, s *demoSystem) error {
	fmt.Fprintf(p.stdout, "The clusters EAST and WEST are a hub, and EDGE is a customer's leafnode. The hub's servers have:\n\n    trace { %s }\n", demoDomain)
	for _, viewer := range []struct{ role, user string }{{"outsider", "shop"}, {"insider", "engineer"}} {
		fmt.Fprintf(p.stdout, "\nWhat an %s sees (user %q):\n\n", viewer.role, viewer.user)
		f.connect = connectFlags{server: s.startOrder[0].ClientURL(), user: viewer.user, password: "demo"}
		if _, err := p.trace(f, demoMessage); err != nil {
			return err
		}
		f.pages = pageOutputFlags{}
	}
	return nil
}
