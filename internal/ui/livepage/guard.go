package livepage

import (
	"net/http"
	"strings"

	"github.com/midge-nats/midge/internal/base/netx"
)

// contentSecurityPolicy is the Content-Security-Policy of the live page. The page may load only its own files, and may
// not be embedded in a frame.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-src 'self'; frame-ancestors 'none'"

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
	case !g.anyOrigin && !isOwnOrigin(r):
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

// isOwnOrigin reports whether a request comes from the live page itself, from a user navigating to the page, or from
// a client that is not a browser.
//
// A reverse proxy changes the host and the scheme, so the browser's own judgment in Sec-Fetch-Site comes first.
// Browsers send that header only over HTTPS and to localhost. Otherwise Origin must name the host that the browser
// asked for. Another site cannot forge X-Forwarded-Host, because that takes a CORS preflight, which is never granted.
func isOwnOrigin(r *http.Request) bool {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	switch {
	case site == "same-origin":
		return true
	case origin == "":
		followsLink := r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
		return site == "" || site == "none" || followsLink
	case site != "":
		return false
	}
	scheme, host, _ := strings.Cut(origin, "://")
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",") // each further proxy appends a name
	isOwnHost := strings.EqualFold(host, r.Host) && (r.TLS == nil || scheme == "https")
	return host != "" && (isOwnHost || strings.EqualFold(host, strings.TrimSpace(forwarded)))
}
