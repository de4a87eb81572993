package netx

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// names is implemented by a Network that can resolve host names. Any other Network is given the host name itself to
// dial.
type names interface {
	Lookup(host string, timeout time.Duration) (ips []string, err error)
}

// Lookup returns the addresses of a host name.
func (Sockets) Lookup(host string, timeout time.Duration) (ips []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return net.DefaultResolver.LookupHost(ctx, host)
}

// Dialer dials one host repeatedly and keeps state between the attempts. A host name may resolve to the addresses of
// many servers, including this server. Each address is dialed separately with the full timeout, so that an
// unresponsive address does not keep the others from being tried.
type Dialer struct {
	found []string // addresses returned by the last lookup
	last  string   // address that was dialed last
	own   []string // addresses that have led to this server itself

	// Addresses that led to this server are retried after a delay, because they may belong to a load balancer that
	// picks another server the next time.
	again time.Time     // when to retry if all addresses are this server's own
	wait  time.Duration // the delay before that retry
}

const (
	ownPause = 2 * time.Second
	// The delay can grow this long because a server that starts later dials this server itself.
	maxOwnPause = time.Hour
)

// ErrOwn is the error for a name whose addresses all lead to this server.
var ErrOwn = errors.New("all addresses are this server's own")

// Dial resolves host and returns a connection to the first address that accepts one. The addresses are tried in
// random order, except that the most recently dialed address is tried last. If all attempts fail, Dial returns the
// error of the last attempt.
func (d *Dialer) Dial(n Network, host string, port int, timeout time.Duration) (nc net.Conn, err error) {
	if d.found, err = Addresses(n, host, port, timeout); err != nil {
		return nil, err
	}
	if !d.again.IsZero() && !time.Now().Before(d.again) && !slices.ContainsFunc(d.found, func(a string) bool { return !slices.Contains(d.own, a) }) {
		d.own = nil
	}
	err = ErrOwn
	last := d.last
	for _, addr := range append(slices.DeleteFunc(slices.Clone(d.found), func(a string) bool { return a == last }), last) {
		if !slices.Contains(d.found, addr) || slices.Contains(d.own, addr) {
			continue
		}
		d.last = addr
		if nc, err = n.Dial(addr, timeout); err == nil {
			return nc, nil
		}
	}
	return nil, err
}

// MarkOwn records that the address dialed last leads to this server itself. It reports whether host is a DNS name,
// and so may have other addresses.
func (d *Dialer) MarkOwn(host string) bool {
	d.own = append(d.own, d.last)
	d.wait = min(max(2*d.wait, ownPause), maxOwnPause)
	d.again = time.Now().Add(d.wait)
	return net.ParseIP(host) == nil
}

// Others returns the addresses from the last lookup, except the address dialed last and the addresses that lead to
// this server.
func (d *Dialer) Others() []string {
	return slices.DeleteFunc(slices.Clone(d.found), func(a string) bool { return a == d.last || slices.Contains(d.own, a) })
}

// Addresses returns the addresses of a host, in random order.
func Addresses(n Network, host string, port int, timeout time.Duration) ([]string, error) {
	by, ok := n.(names)
	if !ok || net.ParseIP(host) != nil {
		return []string{Join(host, port)}, nil
	}
	ips, err := by.Lookup(host, timeout)
	if err != nil {
		return nil, err
	}
	list := make([]string, len(ips))
	for i, at := range rand.Perm(len(ips)) {
		list[i] = Join(ips[at], port)
	}
	return list, nil
}
