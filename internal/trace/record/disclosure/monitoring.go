package disclosure

// This file decides what the monitoring port shows. It has no login, so it gives counts. Records, which have subjects,
// keys and ids, are shown only if the operator has enabled the live page, and never to another website. The log follows
// the same rule: below the debug level, it has only the subjects that nats-server logs too. [I-34]

import (
	"crypto/tls"
	"strings"

	"github.com/midge-nats/midge/internal/base/netx"
)

// MonitoringPort describes the monitoring port of a server.
type MonitoringPort struct {
	Host        string // the host that it listens on
	HasLivePage bool
}

// HTTPRequest has those fields of an http.Request that matter here. Package core imports this one, and must not depend
// on net/http.
type HTTPRequest struct {
	Host   string
	Header interface{ Get(name string) string }
	TLS    *tls.ConnectionState
}

// ShowsRecords reports whether the response to r may have records, and not only counts.
func (p MonitoringPort) ShowsRecords(r HTTPRequest) bool {
	return p.HasLivePage && netx.IsRebindingSafeHost(r.Host, p.Host) && IsOwnOrigin(r)
}

// IsOwnOrigin reports whether a request comes from the live page itself, from a user navigating to the page, or from
// a client that is not a browser.
//
// A reverse proxy changes the host and the scheme, so the browser's own judgment in Sec-Fetch-Site comes first.
// Browsers send that header only over HTTPS and to localhost. Otherwise Origin must name the host that the browser
// asked for. Another site cannot forge X-Forwarded-Host, because that takes a CORS preflight, which is never granted.
func IsOwnOrigin(r HTTPRequest) bool {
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
