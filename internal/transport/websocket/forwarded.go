package websocket

import (
	"net/http"
	"net/netip"
	"strings"
)

// maxForwardedAddrs is how many addresses of X-Forwarded-For are kept.
const maxForwardedAddrs = 4

// parseForwardedFor returns the addresses in the X-Forwarded-For headers, joined by slashes, or "" if there are none.
// Each proxy appends the address that it sees, while the client chooses what comes before. So a long list loses its
// beginning, and whatever is not an IP address is left out.
func parseForwardedFor(h http.Header) string {
	var addrs []string
	for _, value := range h.Values("X-Forwarded-For") {
		for entry := range strings.SplitSeq(value, ",") {
			if addr := formatForwardedAddr(strings.TrimSpace(entry)); addr != "" {
				addrs = append(addrs, addr)
			}
		}
	}
	return strings.Join(addrs[max(0, len(addrs)-maxForwardedAddrs):], "/")
}

// formatForwardedAddr returns the IP address in entry, without a port, or "" if there is none.
func formatForwardedAddr(entry string) string {
	addr, err := netip.ParseAddr(strings.Trim(entry, "[]"))
	if err != nil {
		withPort, err := netip.ParseAddrPort(entry)
		if err != nil {
			return ""
		}
		addr = withPort.Addr()
	}
	addr = addr.Unmap().WithZone("") // a zone can be any text
	if addr.Is6() {
		return "[" + addr.String() + "]"
	}
	return addr.String()
}

// ForwardedFor returns the addresses for which reverse proxies say that they forward the connection, or "". Anybody can
// claim them, so they are only for the log.
func (c *Conn) ForwardedFor() string { return c.forwardedFor }
