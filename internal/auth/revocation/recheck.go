package revocation

// This file checks the certificates of open connections again. [V-7]

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/conf"
)

const (
	// recheckInterval is the longest time between two walks over the open connections. It is also how long a peer is
	// left alone after a check that has brought no current response.
	recheckInterval = time.Minute
	// minRecheckPause is the shortest time between two walks, in case a revoked peer keeps connecting.
	minRecheckPause = 250 * time.Millisecond
	// maxConcurrentRechecks limits the requests that rechecks send to the responders at once.
	maxConcurrentRechecks = 32
)

var (
	errPeerRevoked  = errors.New("its certificate is revoked")
	errPeerNotValid = errors.New("its certificate is not OCSP valid")
)

// OpenPeer is the peer of an open connection, which has presented a certificate.
type OpenPeer struct {
	Kind  string
	State tls.ConnectionState
	Block *conf.TLS // the tls block that applies to the connection now; may be nil
	Close func(why error)
}

// admissionKey identifies a peer's certificate, and those options of ocsp_peer with which it has passed the check.
type admissionKey struct {
	cert                                  fingerprint
	unknownIsGood, allowWhenCAUnreachable bool
}

func newAdmissionKey(p *peerPolicy, s tls.ConnectionState) admissionKey {
	return admissionKey{fingerprintOf(s.PeerCertificates[0]), p.UnknownIsGood, p.AllowWhenCAUnreachable}
}

// admission says when a peer has passed the check, and when the first of the responses for its chains expires.
type admission struct{ at, due time.Time }

// rechecker holds what tells which of the open connections need a check.
type rechecker struct {
	wake chan struct{}

	// Guarded by mu.
	mu       sync.Mutex
	admitted map[admissionKey]admission
	revoked  map[fingerprint]bool // the certificates that were found revoked since the last walk
	walkAt   time.Time            // of the next walk
}

// scheduleLocked makes the next walk begin no later than at.
func (r *rechecker) scheduleLocked(at time.Time) {
	if !at.Before(r.walkAt) {
		return
	}
	r.walkAt = at
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// RecheckPeers checks the open connections that have not passed the ocsp_peer check of their tls block, and closes
// those that fail. Call it after a reload. It does not wait for the result.
func (m *Manager) RecheckPeers() {
	r := &m.rechecker
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scheduleLocked(time.Now())
}

// noteRevoked has the open connections that rely on cert closed.
func (m *Manager) noteRevoked(cert *x509.Certificate) {
	r := &m.rechecker
	r.mu.Lock()
	defer r.mu.Unlock()
	r.revoked[fingerprintOf(cert)] = true
	r.scheduleLocked(time.Now())
}

// noteAdmitted records that a peer has passed the check, with the responses that the lookups have found.
func (m *Manager) noteAdmitted(p *peerPolicy, s tls.ConnectionState, lookups map[fingerprint]*statusLookup) {
	now := time.Now()
	due := now.AddDate(1, 0, 0)
	for _, l := range lookups {
		end := now.Add(recheckInterval)
		if response := l.result(); response.isFresh(p.window) {
			end = response.expiresAt(p.window)
		}
		if end.Before(due) {
			due = end
		}
	}
	r, key := &m.rechecker, newAdmissionKey(p, s)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.admitted[key] = admission{at: now, due: due}
	r.scheduleLocked(due)
}

// runRechecks walks over the open connections whenever one of them may need a check, until Stop.
func (m *Manager) runRechecks() {
	r := &m.rechecker
	for m.ctx.Err() == nil {
		r.mu.Lock()
		wait := min(time.Until(r.walkAt), recheckInterval)
		r.mu.Unlock()
		select {
		case <-m.ctx.Done():
		case <-r.wake:
		case <-time.After(wait):
			pause := m.walkPeers()
			select {
			case <-m.ctx.Done():
			case <-time.After(pause):
			}
		}
	}
}

// walkPeers starts the checks that are due, and forgets the peers that have left. It returns how long to pause so that
// walks take no more than a tenth of a core.
func (m *Manager) walkPeers() (pause time.Duration) {
	r, start := &m.rechecker, time.Now()
	r.mu.Lock()
	revoked := r.revoked
	r.revoked, r.walkAt = make(map[fingerprint]bool), start.Add(recheckInterval)
	r.mu.Unlock()
	due, open := make(map[admissionKey][]OpenPeer), make(map[admissionKey]bool)
	for peer := range m.deps.OpenPeers {
		isAffected := len(revoked) > 0 && slices.ContainsFunc(slices.Concat(peer.State.VerifiedChains...), func(c *x509.Certificate) bool {
			return revoked[fingerprintOf(c)]
		})
		isLink := peer.Kind == KindRouter || peer.Kind == KindGateway
		if isAffected && isLink && m.plan.Load().staplingKinds[peer.Kind] && revoked[fingerprintOf(peer.State.PeerCertificates[0])] {
			peer.Close(errPeerRevoked)
			continue
		}
		p := newPeerPolicy(peer.Block)
		if p == nil || p.WarnOnly {
			continue
		}
		key := newAdmissionKey(p, peer.State)
		open[key] = true
		if r.isDue(key, start) || isAffected {
			due[key] = append(due[key], peer)
		}
	}
	r.mu.Lock()
	maps.DeleteFunc(r.admitted, func(key admissionKey, a admission) bool { return !open[key] && start.Sub(a.at) > recheckInterval })
	r.mu.Unlock()
	pause = max(minRecheckPause, 10*time.Since(start))
	m.recheckAll(due)
	return pause
}

// isDue reports whether a peer needs a check now. If it needs one later, a walk is scheduled for that.
func (r *rechecker) isDue(key admissionKey, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := r.admitted[key].due
	if due.After(now) {
		r.scheduleLocked(due)
		return false
	}
	return true
}

// recheckAll checks each group of connections that share a certificate, and closes those that fail.
func (m *Manager) recheckAll(groups map[admissionKey][]OpenPeer) {
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, maxConcurrentRechecks)
	for key, peers := range groups {
		if m.ctx.Err() != nil {
			return
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if err := m.recheck(key, peers[0]); err != nil && m.ctx.Err() == nil {
				for _, peer := range peers {
					peer.Close(err)
				}
			}
		})
	}
}

// recheck returns an error if a peer has to go. One that has never passed the check takes that of a handshake. Any
// other goes only if it is revoked, or an outage of the responder would close all connections.
func (m *Manager) recheck(key admissionKey, peer OpenPeer) error {
	r, p := &m.rechecker, newPeerPolicy(peer.Block)
	r.mu.Lock()
	_, hasPassed := r.admitted[key]
	r.mu.Unlock()
	if !hasPassed {
		return m.verifyPeer(p, peer.Kind, peer.State, errPeerNotValid)
	}
	lookups := m.startChainLookups(p, peer.State.VerifiedChains)
	isRevoked := func(cert *x509.Certificate) bool {
		l := lookups[fingerprintOf(cert)]
		if l == nil {
			return false
		}
		response, err := l.wait(false)
		if err != nil {
			response = l.cached
		}
		if response.revoked() {
			m.deps.OnInvalidCert(peer.State.PeerCertificates[0], cert, reasonBadStatusPrefix+statusName(response.status))
		}
		return response.revoked()
	}
	for _, chain := range peer.State.VerifiedChains {
		if !slices.ContainsFunc(chain, isRevoked) {
			m.noteAdmitted(p, peer.State, lookups)
			return nil
		}
	}
	return errPeerRevoked
}
