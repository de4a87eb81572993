package livepage

import (
	"net/http"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
)

// contentSecurityPolicy is the Content-Security-Policy of the live page. The page may load only its own files, and may
// not be embedded in a frame.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'self'; frame-src 'self'; frame-ancestors 'none'"

// requestGuard wraps a handler and rejects requests that other web sites make through a user's browser.
type requestGuard struct {
	host     string // the host that the server listens on
	postOnly bool   // accept only POST, instead of only GET and HEAD
	next     http.Handler

	// anyOrigin disables the origin check. It is set for scripts, which contain no data about the system. Browsers send
	// an Origin header when they load a JavaScript module, and behind some proxies that header cannot be verified.
	anyOrigin bool
}

// ServeHTTP sets security headers, and passes the request on if it comes from the live page itself or from a user
// navigating to the page.
func (g *requestGuard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	switch {
	case !netx.IsRebindingSafeHost(r.Host, g.host):
		http.Error(w, "This page is served only to requests that name the server by its address, by localhost or by the name of its machine. "+
			"A reverse proxy must send one of these as Host.", http.StatusForbidden)
	case !g.anyOrigin && !disclosure.IsOwnOrigin(disclosure.HTTPRequest{Host: r.Host, Header: r.Header, TLS: r.TLS}):
		h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'self'") // lets the form's iframe show the error
		http.Error(w, "Other pages may not use this one. A reverse proxy must send the browser's Host as X-Forwarded-Host.", http.StatusForbidden)
	case g.postOnly && r.Method != http.MethodPost:
		h.Set("Allow", "POST")
		http.Error(w, "This address accepts only the form of the live page.", http.StatusMethodNotAllowed)
	case !g.postOnly && r.Method != http.MethodGet && r.Method != http.MethodHead:
		h.Set("Allow", "GET, HEAD")
		http.Error(w, "This page only reads.", http.StatusMethodNotAllowed)
	default:
		g.next.ServeHTTP(w, r)
	}
}
