package netx

import (
	"net"
	"net/netip"
	"os"
	"strings"
)

// IsRebindingSafeHost reports whether an HTTP Host header is safe from DNS rebinding. It is safe if it is an IP
// address, a name that is not in the public DNS, this machine's host name, or ownName, which the user has configured.
func IsRebindingSafeHost(host, ownName string) bool {
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		name = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	if name == "" {
		return false
	}
	machine, err := os.Hostname()
	return !strings.Contains(name, ".") || strings.HasSuffix(name, ".localhost") || strings.EqualFold(name, ownName) ||
		(err == nil && strings.EqualFold(name, machine))
}
