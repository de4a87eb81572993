package catalog

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A stream that cannot be opened is offline. Its data is left untouched for the operator to inspect. API requests
// about the stream fail with the reason, and publishers to its subjects get an error rather than no response. [J-68]

var (
	errNotClustered = errors.New("it has replicas on other servers: this one needs cluster_size to share streams with them")
	errNotAssigned  = errors.New("it has no assignment in the meta group: its files stay as they are, " +
		"and it comes back when all servers are up: start those that are missing, or empty ones in their place")
	errNotCaughtUp    = errors.New("this server has restarted, and opens it after catching up with the meta group")
	errStreamConflict = errors.New("another server of this system has a stream with the same name, or with a subject in common: " +
		"move this one's directory away, and restart this server")
)

const (
	// haltedDelay is how long an unreplicated stream stays halted after a panic. Without a pause, the cause of the
	// panic could recur immediately.
	haltedDelay = time.Second
	// ReopenInterval is how long to wait before reopening a failed replica, or a stream that could not be reopened. The
	// cause of the failure, such as a full disk, may take time to clear.
	ReopenInterval = 10 * time.Second
)

// journalFailedError is errNotAssigned on a server that has lost all assignments with its journal. Its text is that of
// the failure, because the other servers are not the cause.
type journalFailedError struct{ error }

func (journalFailedError) Is(target error) bool { return errors.Is(errNotAssigned, target) }

// explainMissingAssignment returns why a replica on disk has no assignment.
func (ch *Change) explainMissingAssignment() error {
	if ch.cl != nil {
		if failure := ch.cl.Node.State().JournalFailure; failure != nil {
			return journalFailedError{failure}
		}
	}
	return errNotAssigned
}

// recordHalt is stream.Env.OnHalt. The reconciler reopens the stream from disk, as a restart would.
func (c *Catalog) recordHalt(s *stream.Stream) {
	c.mu.Lock()
	if e := c.entries[s.Name]; e != nil {
		e.haltedAt = time.Now()
	}
	c.mu.Unlock()
	c.srv.Reconciler.Add(meta.Key{Account: c.account, Stream: s.Name})
}

// setOffline records why the stream in the entry's directory is not served.
func (ch *Change) setOffline(why error) {
	isNew := ch.why == nil || ch.why.Error() != why.Error()
	if isNew {
		ch.logf(ch.srv.log.Errorf, " is offline: %v", why)
	}
	ch.setState(offline, ch.dir, nil, why)
	// A refusal ends with a change of the assignment, but nothing tells when a failure of the disk has ended.
	if ch.wasOpen && !errors.Is(why, errStreamConflict) && !errors.Is(why, errNotAssigned) {
		ch.retryAt = time.Now().Add(ReopenInterval)
	}
	if isNew {
		ch.srv.Reconciler.Add(ch.key)
	}
}

// shadow records a further directory that has a stream of the entry's name.
func (ch *Change) shadow(dir string, why error) {
	ch.srv.log.Errorf("JetStream stream '%s > %s' is offline: %v", ch.key.Account, path.Base(dir), why)
	ch.update(func() {
		if ch.shadowed == nil {
			ch.shadowed = make(map[string]error)
		}
		ch.shadowed[dir] = why
	})
}

// OfflineError returns why a stream is offline, or nil if it is served or does not exist.
func (c *Catalog) OfflineError(name string) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if e := c.entries[name]; e != nil {
		return e.why
	}
	return nil
}

// OfflineStreams returns why each offline stream is not served, by name. A further stream of a name has that of its
// directory.
func (c *Catalog) OfflineStreams() map[string]error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	all := make(map[string]error)
	for e := range c.withOfflineDirs {
		for dir, why := range e.shadowed {
			all[path.Base(dir)] = why
		}
		if e.why != nil {
			all[e.name] = e.why
		}
	}
	return all
}

// MayBeServedElsewhere reports whether a stream is offline here only because this server is behind the meta group.
// After a power failure, a server may have a replica without knowing that its assignment was committed. The stream's
// other servers serve it meanwhile, so this one must not refuse its clients.
func (c *Catalog) MayBeServedElsewhere(name string) bool {
	why := c.OfflineError(name)
	if errors.Is(why, errNotCaughtUp) {
		return true
	}
	return errors.Is(why, errNotAssigned) && (c.srv.isBehindMetaGroup() || c.Assignment(name).IsLive())
}

// mayBeStoredElsewhere reports whether the stream that is assigned under the name listens on subj, and has replicas on
// other servers. A refusal could then contradict their acknowledgement, and make the publisher store its message twice.
// Even a subscription would make it time out while that stream has no leader.
func (c *Catalog) mayBeStoredElsewhere(name, subj string) bool {
	a := c.Assignment(name)
	return a.IsLive() && slices.ContainsFunc(a.Members, func(server string) bool { return server != c.srv.opt.Name }) &&
		slices.ContainsFunc(a.StreamConfig.Subjects, func(other string) bool { return subject.Overlaps(subj, other) })
}

// refusePublishes subscribes to the subjects of an offline stream, and replies to publishers with an error.
func (ch *Change) refusePublishes() {
	if ch.state != offline || len(ch.refusals) > 0 || ch.c.isStopped.Load() {
		return
	}
	c := ch.c
	name := ch.name
	account := ch.c.env.Account
	refusal := api.ErrStreamOfflineReason.With(ch.why.Error())
	body := refusal.AppendJSON([]byte(`{"error":`))
	body = fmt.Appendf(body, `,"stream":%s,"seq":0}`, api.QuoteJSON(name))
	for _, subj := range ch.listOfflineSubjects() {
		own := &api.StreamConfig{Name: name, Subjects: []string{subj}}
		if errors.Is(ch.why, errStreamConflict) {
			own.Name = "" // the name may belong to a different stream on another server, whose subjects count too
		}
		isTaken := func() bool { return c.OverlapsOtherStream(own) || c.mayBeStoredElsewhere(name, subj) }
		if isTaken() {
			continue // damage to the files may have turned the subject into another stream's
		}
		sub, err := account.AddOfflineStreamHandler(name, subj, func(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
			if isTaken() {
				c.env.Broker.Go("jetstream offline", func() { account.RemoveHandler(sub) })
				return false
			}
			// A server that is starting does not know yet whether another stream took the subject while it was away.
			if c.OfflineError(name) == nil || c.MayBeServedElsewhere(name) || c.srv.IsStarting() {
				return false
			}
			p.RecordStreamRefusal(m, name, refusal.Description)
			if len(m.Reply) > 0 && (m.Trace == nil || !m.Trace.Only()) {
				p.RespondForStream(core.IntentOfStream(name), account, bytes.Clone(m.Reply), nil, body)
			}
			return true
		})
		if err != nil {
			ch.logf(c.srv.log.Errorf, ": refuse publishers of %q: %v", subj, err)
			continue
		}
		ch.refusals = append(ch.refusals, sub)
	}
}

// listOfflineSubjects returns the subjects of the offline stream, as far as its damaged metadata or else its assignment
// tells them.
func (ch *Change) listOfflineSubjects() []string {
	subjects := layout.SalvageSubjects(ch.c.env.FS, ch.dir)
	if a := ch.assignment(); len(subjects) == 0 && a.IsLive() && a.HasMember(ch.srv.opt.Name) {
		return a.StreamConfig.Subjects
	}
	return subjects
}

func (ch *Change) stopRefusingPublishes() {
	for _, sub := range ch.refusals {
		ch.c.env.Account.RemoveHandler(sub)
	}
	ch.refusals = nil
}
