package mqtt

// This file removes expired sessions. Every server reads the records that have changed since its last sweep, so a
// session expires even if the server that it was connected to is gone.

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// sweepInterval is the time between two sweeps of an account.
const sweepInterval = 5 * time.Second

// removalGrace is how long a server may take to remove a session before another server takes over the work.
const removalGrace = 20 * time.Second

// outageGrace is how long a connection counts as open after its server has become unreachable. Only a link may have
// failed, and a change of the session's record would close the connection.
const outageGrace = 5 * time.Minute

// sessionSweeper is the state of an account's sweeps. The goroutine that has set running owns the other fields.
type sessionSweeper struct {
	running atomic.Bool

	sweptAt       time.Time
	lastSeq       uint64              // the stream's last sequence at the previous sweep
	maxExpiry     time.Duration       // MaxSessionExpiry when the candidates were collected
	candidates    map[string]*session // the sessions that may have to be removed, by client ID, without their filters
	wasCutOff     bool                // the stream has been unreachable since the last sweep
	legacyRemoved bool                // removeLegacyConsumers has succeeded
}

// SubscriptionChanged implements core.SubscriptionObserver.
func (s *Server) SubscriptionChanged(sub *core.Subscription, delta int32) {
	if delta > 0 {
		s.InterestAdded(sub.Account().Name(), sub.Subject())
	}
	if delta > 0 && sub.Conn() == nil && sub.Subject() == messagesPrefix+">" {
		s.deps.Broker.Go("mqtt consumer check", func() { s.account(sub.Account()).checkConsumersAfterReopening() })
	}
}

// InterestAdded tells the server of a new subscription in this cluster or another one. The sweeps of an account begin
// when a stream of sessions has subscribed in it, so that the accounts that do not use MQTT cost no periodic work.
func (s *Server) InterestAdded(account, subj string) {
	if strings.HasPrefix(subj, sessionsPrefix) {
		s.toSweep.Store(account, nil)
	}
}

func (s *Server) listAccountsToSweep() (list []*account) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.toSweep.Range {
		if a := s.accounts[s.deps.Broker.LookupAccount(name.(string))]; a != nil {
			list = append(list, a)
		}
	}
	return list
}

func (a *account) startSweepIfDue() {
	w := &a.sweeper
	if !a.mayHavePersistence() || !w.running.CompareAndSwap(false, true) {
		return
	}
	reachable := a.sessions.isReachable()
	w.wasCutOff = w.wasCutOff || !reachable
	if !reachable || time.Since(w.sweptAt) < sweepInterval {
		w.running.Store(false)
		return
	}
	a.server.deps.Broker.Go("mqtt sweep", func() {
		defer w.running.Store(false)
		err := a.sweepSessions()
		w.sweptAt, w.wasCutOff = time.Now(), isTemporary(err)
		if err != nil {
			a.server.log.Debugf("MQTT in account %q: removing expired sessions: %v", a.core.Name(), err)
		}
	})
}

func (a *account) sweepSessions() error {
	w := &a.sweeper
	if err := a.readChangedSessions(); err != nil {
		return err
	}
	a.closeConnsThatLackStreams()
	a.mu.Lock()
	discarded := maps.Clone(a.discarded)
	a.mu.Unlock()
	maps.DeleteFunc(discarded, func(_ string, by cleanConnect) bool { return !by.isLeftToSweeper() })
	ids := slices.Collect(maps.Keys(discarded))
	if err := a.server.runInParallel(len(ids), func(i int) error { return a.removeDiscardedSession(ids[i], discarded[ids[i]]) }); err != nil {
		return err
	}
	hasNATSServer := a.server.deps.HasNATSServer()
	due := slices.DeleteFunc(slices.Collect(maps.Values(w.candidates)), func(s *session) bool { return !a.needsSweep(s, hasNATSServer) })
	if err := a.server.runInParallel(len(due), func(i int) error { return a.sweepSession(due[i]) }); err != nil {
		return err
	}
	for _, s := range due {
		delete(w.candidates, s.ID) // a record that was rewritten is read again
	}
	if !w.legacyRemoved && !hasNATSServer && !a.server.settings.Load().IsSpoke {
		w.legacyRemoved = a.removeLegacyConsumers() == nil
	}
	return nil
}

// readChangedSessions updates the candidates from the stream. It closes the local connections that have lost their
// session, which happens if this server was cut off while the session was taken over or expired.
func (a *account) readChangedSessions() error {
	w, maxExpiry := &a.sweeper, a.server.settings.Load().MaxSessionExpiry
	a.mu.Lock()
	owners := maps.Clone(a.conns)
	maps.DeleteFunc(owners, func(_ string, c *Conn) bool { return !c.ownsRecord })
	a.mu.Unlock()
	began := mono.Now()
	info, err := a.sessions.requestAPI(a.requestDeadline(), "STREAM.INFO", nil)
	if err != nil {
		return err
	}
	readsAll := w.candidates == nil || w.wasCutOff || w.maxExpiry != maxExpiry || info.State.LastSeq < w.lastSeq
	if readsAll {
		w.candidates = make(map[string]*session)
		w.lastSeq = 0
		w.maxExpiry = maxExpiry
	}
	errLost := packet.NewError(packet.UnspecifiedError, "the session has expired or was taken over")
	if info.State.LastSeq > w.lastSeq {
		// A narrower filter would make each request test all subjects of the stream.
		err = a.sessions.eachMsg(">", w.lastSeq+1, func(m *storedMsg) {
			w.lastSeq = m.Seq
			if !subject.Matches(m.Subject, a.sessions.prefix+"*") {
				return
			}
			s := a.decodeSession(m)
			if s == nil {
				return
			}
			if c := owners[s.ID]; c != nil && c.token != s.Midge.Owner {
				c.fail(errLost)
			}
			delete(owners, s.ID)
			delete(w.candidates, s.ID)
			if s.mayNeedRemoval() {
				a.sessionEnds.note(s)
				s.Subs = nil
				s.Consumers = nil
				s.Pubrel = nil
				s.Midge.Options = nil
				s.Midge.Groups = nil
				s.Midge.Open = nil
				s.log = nil
				w.candidates[s.ID] = s
			}
		})
	}
	if err != nil {
		return err
	}
	w.lastSeq = max(w.lastSeq, info.State.LastSeq)
	a.sessionEnds.finishSweep(began, w.lastSeq, w.candidates)
	if readsAll {
		for _, c := range owners {
			c.fail(errLost)
		}
	}
	return nil
}

// mayNeedRemoval reports whether the session can expire, or is being removed.
func (s *session) mayNeedRemoval() bool { return s.Clean || s.lifetime() < unlimitedLifetime }

// needsSweep reports whether the sweep must act on a session. That is the case if the session has ended and must be
// removed, or if its client is gone but its stored record does not show the disconnect.
func (a *account) needsSweep(s *session, hasNATSServer bool) bool {
	x, set := &s.Midge, a.server.settings.Load()
	switch {
	case x.Owner == "" && s.Clean: // a record of nats-server does not say whether the client is connected
		return s.Origin == a.server.origin
	case x.Owner == "":
		return s.Origin == a.server.origin || (!hasNATSServer && !set.IsSpoke)
	case s.Clean && a.isBusy(): // the removal is probably queued, and taking it over would make it start again
		return x.Ended.IsZero() || s.sinceEnd() > outageGrace
	case s.Clean:
		return x.Ended.IsZero() || s.sinceEnd() > removalGrace
	case x.Server == "":
		return !s.isResumable()
	case x.Server == a.server.instance:
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.conns[s.ID] == nil
	}
	if a.isServerRunning(x.Server) || (set.IsSpoke && x.Cluster != set.Cluster) {
		s.unreachableAt = 0
		return false
	}
	s.unreachableAt = cmp.Or(s.unreachableAt, mono.Now())
	hasRestarted := !set.HasLinks || s.Origin == a.server.origin
	return hasRestarted || mono.Since(s.unreachableAt) >= outageGrace
}

// sweepSession removes a session that has ended, or starts the expiry of one whose connection is gone. It does nothing
// if the record has changed since it was read.
func (a *account) sweepSession(seen *session) error {
	s, err := a.loadSession(seen.ID)
	switch token := a.server.newOwnerToken(); {
	case err != nil || s.seq != seen.seq:
	case s.isResumable():
		s.Midge.Owner = token
		s.Midge.Server = ""
		s.Midge.Cluster = ""
		s.Midge.Ended = time.Now().UTC()
		err = s.save()
	default:
		err = s.remove(token)
	}
	if errors.Is(err, errRecordChanged) || errors.Is(err, errIDCollision) {
		return nil
	}
	return err
}
