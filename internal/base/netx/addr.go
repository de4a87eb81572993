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

// HostPort splits "host:port", "[v6]:port", ":port" or, when defaultPort is
// not negative, a host alone. The host comes without brackets and may be
// empty. A port is -1 (any) to 65535.
func HostPort(addr string, defaultPort int) (host string, port int, err error) {
	addr = strings.TrimSpace(addr)
	if defaultPort >= 0 {
		if bare, ok := bareHost(addr); ok {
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

// bareHost reports whether addr is a host without a port: a name, an IPv4 or a
// whole IPv6 address with or without brackets.
func bareHost(addr string) (string, bool) {
	if inner, ok := strings.CutPrefix(addr, "["); ok {
		if inner, ok = strings.CutSuffix(inner, "]"); ok {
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

// Join returns "host:port", with brackets around an IPv6 host.
func Join(host string, port int) string {
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// Wildcard reports whether a listener on host takes connections on every
// address of the machine.
func Wildcard(host string) bool {
	if host == "" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsUnspecified()
}

// NonLocal lists the hosts under which others reach a listener on host: itself,
// or for a wildcard all addresses of the machine that are neither loopback nor
// link-local, IPv4 first. When the machine has none, loopback addresses are
// better than nothing. [P-27]
func NonLocal(host string) []string {
	if !Wildcard(host) {
		return []string{host}
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return []string{host}
	}
	return pick(host, addrs, false)
}

// HostName returns the name to verify in a server's certificate: its host, or if that is an
// IP address, as for servers that others announce, the first name among the others.
func HostName(host string, others []string) string {
	if net.ParseIP(host) == nil {
		return host
	}
	for _, o := range others {
		if h, _, err := HostPort(o, 1); err == nil && net.ParseIP(h) == nil {
			return h
		}
	}
	return host
}

// Public returns the address under which others reach a listener: the advertised one, else
// its host, or the machine's first address for a wildcard.
func Public(host, advertise string, port int) (string, int) {
	if advertise != "" {
		if h, p, err := HostPort(advertise, port); err == nil {
			return h, p
		}
	}
	if list := NonLocal(host); len(list) > 0 {
		host = list[0]
	}
	return host, port
}

// AllLocal lists all addresses of the machine, loopback included, for a wildcard host; any other host alone.
// The ports file needs that. [C-13]
func AllLocal(host string) []string {
	if !Wildcard(host) {
		return []string{host}
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return []string{host}
	}
	return pick(host, addrs, true)
}

// pick chooses from the machine's addresses, of both families: a Go listener on either wildcard accepts both,
// and nats-server lists both.
func pick(host string, addrs []net.Addr, loopback bool) []string {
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
		case ip.IsLinkLocalUnicast(), ip.IsMulticast(), ip.IsUnspecified():
		default:
			reachable = append(reachable, ip)
		}
	}
	if loopback || len(reachable) == 0 {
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
