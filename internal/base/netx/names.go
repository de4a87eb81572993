package netx

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// hostResolver is implemented by a Network that can resolve host names. If a Network does not implement it, the host
// name is passed to the Network's Dial method unresolved.
type hostResolver interface {
	Lookup(ctx context.Context, host string) (ips []string, err error)
}

// lookupTimeout limits the lookup of a host name. It is independent of the dial timeout, because a resolver waits five
// seconds for a name server before it asks the next one, and by default asks each of up to three twice.
// [resolv.conf(5)]
const lookupTimeout = 30 * time.Second

// Lookup returns the addresses of a host name.
func (Sockets) Lookup(ctx context.Context, host string) (ips []string, err error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}

// Dialer dials one host repeatedly and keeps state between the attempts. A host name may resolve to the addresses of
// many servers, including this server. Each address is dialed separately with the full timeout, so that an
// unresponsive address does not keep the others from being tried.
type Dialer struct {
	resolvedAddrs []string // addresses returned by the last lookup
	lastAddr      string   // address that was dialed last
	selfAddrs     []string // addresses at which this server has connected to itself

	// Addresses that led to this server are retried after a delay, because they may belong to a load balancer that
	// picks another server the next time.
	selfRetryAt    time.Time     // when to retry if all addresses are this server's own
	selfRetryDelay time.Duration // the delay before that retry
}

const (
	// minSelfRetryDelay is the first delay before an address that led to this server itself is dialed again.
	minSelfRetryDelay = 2 * time.Second
	// maxSelfRetryDelay is the longest delay before an address that led to this server itself is dialed again. A long
	// delay does no harm: if another server starts in the meantime, that server dials this one.
	maxSelfRetryDelay = time.Hour
)

// ErrOnlySelf is the error for a name whose addresses all lead to this server.
var ErrOnlySelf = errors.New("all addresses are this server's own")

// Dial resolves host and returns a connection to the first address that accepts one. The addresses are tried in
// random order, except that the most recently dialed address is tried last. If all attempts fail, Dial returns the
// error of the last attempt. ctx can cut the lookup short; timeout applies to each address.
func (d *Dialer) Dial(ctx context.Context, n Network, host string, port int, timeout time.Duration) (nc net.Conn, err error) {
	d.resolvedAddrs, err = ResolveAddresses(ctx, n, host, port)
	if err != nil {
		return nil, err
	}
	if !d.selfRetryAt.IsZero() && !time.Now().Before(d.selfRetryAt) &&
		!slices.ContainsFunc(d.resolvedAddrs, func(a string) bool { return !slices.Contains(d.selfAddrs, a) }) {
		d.selfAddrs = nil
	}
	err = ErrOnlySelf
	last := d.lastAddr
	for _, addr := range append(slices.DeleteFunc(slices.Clone(d.resolvedAddrs), func(a string) bool { return a == last }), last) {
		if !slices.Contains(d.resolvedAddrs, addr) || slices.Contains(d.selfAddrs, addr) {
			continue
		}
		d.lastAddr = addr
		nc, err = n.Dial(addr, timeout)
		if err == nil {
			return nc, nil
		}
	}
	return nil, err
}

// MarkLastAddressAsSelf records that the address dialed last leads to this server itself. It reports whether host is a
// DNS name, and so may have other addresses.
func (d *Dialer) MarkLastAddressAsSelf(host string) bool {
	d.selfAddrs = append(d.selfAddrs, d.lastAddr)
	d.selfRetryDelay = min(max(2*d.selfRetryDelay, minSelfRetryDelay), maxSelfRetryDelay)
	d.selfRetryAt = time.Now().Add(d.selfRetryDelay)
	return net.ParseIP(host) == nil
}

// FallbackAddresses returns the addresses from the last lookup, except the address dialed last and the addresses that
// lead to this server.
func (d *Dialer) FallbackAddresses() []string {
	return slices.DeleteFunc(slices.Clone(d.resolvedAddrs), func(a string) bool { return a == d.lastAddr || slices.Contains(d.selfAddrs, a) })
}

// ResolveAddresses returns the addresses of a host, in random order.
func ResolveAddresses(ctx context.Context, n Network, host string, port int) ([]string, error) {
	by, ok := n.(hostResolver)
	if !ok || net.ParseIP(host) != nil {
		return []string{JoinHostPort(host, port)}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := by.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	list := make([]string, len(ips))
	for i, at := range rand.Perm(len(ips)) {
		list[i] = JoinHostPort(ips[at], port)
	}
	return list, nil
}
