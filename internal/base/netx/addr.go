package netx

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// SplitHostPort splits an address of the form "host:port", "[v6]:port" or ":port". If defaultPort is not negative, a
// host without a port is accepted too. The returned host has no brackets and may be empty. The port must be between -1
// and 65535; -1 means any port.
func SplitHostPort(addr string, defaultPort int) (host string, port int, err error) {
	addr = strings.TrimSpace(addr)
	if defaultPort >= 0 {
		if bare, ok := parseBareHost(addr); ok {
			return bare, defaultPort, nil
		}
	}
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: %w", addr, err)
	}
	if strings.ContainsFunc(host, unicode.IsSpace) {
		return "", 0, fmt.Errorf("address %q: a host has no spaces", addr)
	}
	port, err = strconv.Atoi(strings.TrimSpace(text))
	if err != nil || port < -1 || port > 65535 {
		return "", 0, fmt.Errorf("address %q: could not parse port %q", addr, text)
	}
	return host, port, nil
}

// parseBareHost reports whether addr is a host without a port: a name, an IPv4 address, or an IPv6 address with or
// without brackets. It returns the host without brackets.
func parseBareHost(addr string) (string, bool) {
	if inner, ok := strings.CutPrefix(addr, "["); ok {
		inner, ok = strings.CutSuffix(inner, "]")
		if ok {
			addr = inner
			return addr, addr != "" && !strings.ContainsFunc(addr, unicode.IsSpace)
		}
		return "", false
	}
	if !strings.Contains(addr, ":") {
		return addr, addr != "" && !strings.ContainsFunc(addr, unicode.IsSpace)
	}
	_, err := netip.ParseAddr(addr)
	return addr, err == nil
}

// JoinHostPort returns "host:port", with brackets around an IPv6 host.
func JoinHostPort(host string, port int) string {
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// IsWildcard reports whether a listener on host accepts connections on every address of the machine.
func IsWildcard(host string) bool {
	if host == "" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsUnspecified()
}

// ReachableHosts returns the addresses at which other machines can reach a listener that is bound to the given host. If
// the host is not a wildcard, it is the only result. For a wildcard, the result is all addresses of the machine that
// are neither loopback nor link-local, IPv4 first; if there are none, it is the loopback addresses. [P-27]
func ReachableHosts(host string) []string {
	if !IsWildcard(host) {
		return []string{host}
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return []string{host}
	}
	return usableAddresses(host, addrs, false)
}

// TLSServerName returns the name to verify in the TLS certificate of the server at the given host. Normally this is the
// host itself. But a discovered server is often known only by its IP address. For an IP address, TLSServerName
// therefore returns the first DNS name, if any, in otherAddrs, which lists other addresses of the same cluster.
func TLSServerName(host string, otherAddrs []string) string {
	if net.ParseIP(host) == nil {
		return host
	}
	for _, o := range otherAddrs {
		if h, _, err := SplitHostPort(o, 1); err == nil && net.ParseIP(h) == nil {
			return h
		}
	}
	return host
}

// PublicAddress returns the host and port at which other machines can reach a listener. That is the advertise address
// if one is set. Otherwise it is the listener's own host or, for a wildcard host, the machine's first address.
func PublicAddress(host, advertise string, port int) (string, int) {
	if advertise != "" {
		if h, p, err := SplitHostPort(advertise, port); err == nil {
			return h, p
		}
	}
	if list := ReachableHosts(host); len(list) > 0 {
		host = list[0]
	}
	return host, port
}

// ExpandWildcardHost returns the addresses at which a listener on the given host accepts connections. For a wildcard,
// these are all addresses of the machine, including loopback addresses. The server lists them in the file that it
// writes to ports_file_dir. [C-13]
func ExpandWildcardHost(host string) []string {
	if !IsWildcard(host) {
		return []string{host}
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return []string{host}
	}
	return usableAddresses(host, addrs, true)
}

// usableAddresses filters the machine's addresses, dropping link-local, multicast and unspecified ones. It keeps
// loopback addresses only if includeLoopback is set or no other address remains. If nothing is left, it returns the
// host argument. It returns both IPv4 and IPv6 addresses, because a Go listener on 0.0.0.0 or :: accepts both, and
// nats-server lists both.
func usableAddresses(host string, addrs []net.Addr, includeLoopback bool) []string {
	var reachable, local []netip.Addr
	for _, a := range addrs {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		ip := prefix.Addr().Unmap()
		switch {
		case ip.IsLoopback():
			local = append(local, ip)
		case !ip.IsLinkLocalUnicast() && !ip.IsMulticast() && !ip.IsUnspecified():
			reachable = append(reachable, ip)
		}
	}
	if includeLoopback || len(reachable) == 0 {
		reachable = append(reachable, local...)
	}
	if len(reachable) == 0 {
		return []string{host}
	}
	slices.SortStableFunc(reachable, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	var list []string
	for _, ip := range slices.Compact(reachable) {
		list = append(list, ip.String())
	}
	return list
}
