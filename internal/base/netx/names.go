package netx

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"
)

// names is a network that can look up host names. Other networks dial names directly.
type names interface {
	Lookup(host string, timeout time.Duration) (ips []string, err error)
}

// Lookup returns the addresses of a host name.
func (Sockets) Lookup(host string, timeout time.Duration) (ips []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return net.DefaultResolver.LookupHost(ctx, host)
}

// Dialer dials a host repeatedly. A name may have the addresses of many servers, this one
// included. Each address is dialed separately with the full timeout, so that one that
// does not answer does not hide the others.
type Dialer struct {
	found []string // by the last lookup
	last  string   // that was dialed
	own   []string // that have led to this server itself

	// An address may belong to a load balancer, which leads to another server the next time.
	again time.Time     // when to retry if all addresses are this server's own
	wait  time.Duration // the delay before that retry
}

const (
	ownPause    = 2 * time.Second
	maxOwnPause = time.Hour // servers that start later dial on their own
)

// ErrOwn is the error for a name whose addresses all lead to this server.
var ErrOwn = errors.New("all addresses are this server's own")

// Dial connects to the first address that answers: in random order, but the one that
// was tried last comes last. The error is that of the last attempt.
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

// MarkOwn records that the address dialed last is this server's own. It reports whether the
// host may have other addresses, because it is a name.
func (d *Dialer) MarkOwn(host string) bool {
	d.own = append(d.own, d.last)
	d.wait = min(max(2*d.wait, ownPause), maxOwnPause)
	d.again = time.Now().Add(d.wait)
	return net.ParseIP(host) == nil
}

// Others returns the other addresses of the host that was dialed last.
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
