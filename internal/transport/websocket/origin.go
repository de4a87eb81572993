package websocket

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// origin is the origin of a web page, normalized so that equivalent origins are equal under ==.
type origin struct{ scheme, host, port string }

// Origins are the origins of the pages that may connect.
type Origins map[origin]bool

// NewOrigins parses a list of origins, such as "https://example.com".
func NewOrigins(list []string) (Origins, error) {
	o := make(Origins)
	for _, text := range list {
		u, err := url.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("unable to parse allowed origin: %w", err)
		}
		o[originOf(u)] = true
	}
	return o, nil
}

func originOf(u *url.URL) origin {
	scheme := strings.ToLower(u.Scheme)
	port := u.Port()
	if port == "" {
		port = defaultPort(scheme == "https")
	}
	return origin{scheme, strings.ToLower(u.Hostname()), port}
}

func defaultPort(secure bool) string {
	if secure {
		return "443"
	}
	return "80"
}

var (
	errNotSameOrigin   = errors.New("not same origin")
	errOriginNotListed = errors.New("not in the allowed list")
)

// checkOrigin returns an error if the request's Origin header is not allowed. Requests without that header are
// allowed, because the check exists to protect browser users from malicious pages, and programs other than browsers
// do not send the header.
func (r *AcceptOptions) checkOrigin(req *http.Request) error {
	text := req.Header.Get("Origin")
	if text == "" || (!r.SameOrigin && len(r.Origins) == 0) {
		return nil
	}
	u, err := url.ParseRequestURI(text)
	if err != nil {
		return err
	}
	from := originOf(u)
	if r.SameOrigin {
		host, port, err := net.SplitHostPort(req.Host)
		if err != nil {
			host, port = strings.Trim(req.Host, "[]"), defaultPort(r.TLS != nil)
		}
		if from.host != strings.ToLower(host) || from.port != port {
			return errNotSameOrigin
		}
	}
	if len(r.Origins) > 0 && !r.Origins[from] {
		return errOriginNotListed
	}
	return nil
}
