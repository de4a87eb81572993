package system

import (
	"fmt"
	"net/http"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
)

// The types of the events on $SYS.SERVER.<id>.WATCH.START and $SYS.SERVER.<id>.WATCH.END. [D-24]
const (
	typeWatchStart = "io.midge.server.advisory.v1.watch_start"
	typeWatchEnd   = "io.midge.server.advisory.v1.watch_end"
)

// watchLeases holds the watches that clients have started. It is owned by the system's goroutine.
type watchLeases struct {
	byID       map[string]*watchLease
	nextExpiry <-chan time.Time // fires at or before the earliest lease expiry; nil if no check is scheduled
}

// watchLease is a watch that runs for as long as its client renews it.
type watchLease struct {
	request          watch.Request // only ID and Spec are set
	requester        watchRequester
	watch            *watchserver.Watch
	started, expires time.Time
	reply            string // reply subject of the latest request
	stopping         bool   // the client has stopped the watch, but some results are still pending
}

// applyWatchRequest starts, renews or stops a watch on this server.
func (s *System) applyWatchRequest(p *core.Publisher, r *watchRequest) (*watch.Status, *watchError) {
	l := s.leases.byID[r.ID]
	switch {
	case l == nil && r.Stop:
		return new(watch.Status), nil
	case l == nil && s.stopping.Load():
		return nil, &watchError{http.StatusServiceUnavailable, "the server is shutting down"}
	case l == nil && len(s.leases.byID) >= watch.MaxWatches:
		return nil, &watchError{http.StatusTooManyRequests, fmt.Sprintf("%d watches are already running, which is the limit", watch.MaxWatches)}
	case l == nil:
		l = s.startLease(p, r)
	// The user and the Spec were logged when the watch started, so a renewal must not change them. A renewal may come
	// from another connection.
	case l.requester.User != r.Requester.User, !r.Stop && (l.stopping || l.request.Spec != r.Spec):
		return nil, &watchError{http.StatusConflict, "a watch with this id is stopping, or running for another user or with other settings"}
	case r.Stop:
		l.watch.Stop()
		l.stopping = true
		if l.watch.Stats().Pending == 0 {
			return s.endLease(p, l, watch.EndStopped), nil
		}
	}
	l.expires, l.reply = time.Now().Add(watch.LeaseDuration), r.Reply
	status := s.leaseStatus(l)
	if r.ListPeers {
		status.Outages = s.listOutagesForWatch(l.request.Account)
	}
	if !status.HasAccount && r.ListPeers { // ListPeers marks the first request; renewals skip this linear search
		for acc := range s.broker.Accounts() {
			if acc.DisplayName() == l.request.Account {
				status.AccountKey = acc.Name()
			}
		}
	}
	return status, nil
}

// maxWatchOutages limits Status.Outages.
const maxWatchOutages = 8

// listOutagesForWatch describes the configured links that are down. A server that was never reached is not among the
// peers. [I-24]
func (s *System) listOutagesForWatch(account string) (texts []string) {
	for _, o := range s.server.ListOutages([]string{account}) {
		if o.IsConfigured {
			texts = append(texts, o.Text)
		}
	}
	kept := maxWatchOutages - 1
	if len(texts) > maxWatchOutages {
		texts = append(texts[:kept], fmt.Sprintf("has %d more links that are down", len(texts)-kept))
	}
	return texts
}

func (s *System) startLease(p *core.Publisher, r *watchRequest) *watchLease {
	config := watchserver.Config{Spec: r.Spec, Dest: watch.ResultPrefix + r.ID}
	if r.Follow {
		config.LifeDest = config.Dest
	}
	l := &watchLease{
		request: watch.Request{ID: r.ID, Spec: r.Spec}, requester: r.Requester, started: time.Now(),
		watch: s.watches.Start(config),
	}
	if s.leases.byID == nil {
		s.leases.byID = make(map[string]*watchLease)
	}
	s.leases.byID[r.ID] = l
	if s.leases.nextExpiry == nil {
		s.leases.nextExpiry = time.After(watch.LeaseDuration)
	}
	s.broker.Log().Noticef("Watch %s started for %v: account %q, at most %d a second", r.ID, l.requester, r.Account, r.Rate)
	s.broker.Log().Debugf("Watch %s selects %s", r.ID, r.Describe()) // the subject may be a key
	s.sendEvent(p, s.account, serverEventPrefix+s.id+watchSuffix+".START", s.leaseEvent(typeWatchStart, l))
	return l
}

func (s *System) leaseStatus(l *watchLease) *watch.Status {
	return &watch.Status{Started: l.started.UTC(), Stats: l.watch.Stats(), HasAccount: s.broker.LookupAccount(l.request.Account) != nil}
}

// endLease ends a watch, logs and announces the end, and returns the watch's final status.
func (s *System) endLease(p *core.Publisher, l *watchLease, reason string) *watch.Status {
	l.watch.End()
	delete(s.leases.byID, l.request.ID)
	status := s.leaseStatus(l)
	status.Ended = reason
	if l.stopping {
		status.Ended = watch.EndStopped
	}
	s.broker.Log().Noticef("Watch %s ended for %v: %s; %d reported, %d left out, %d discarded by its filter, %d pending",
		l.request.ID, l.requester, status.Ended, status.Reported, status.Skipped, status.Filtered, status.Pending)
	e := s.leaseEvent(typeWatchEnd, l)
	e["reason"], e["stats"] = status.Ended, status.Stats
	s.sendEvent(p, s.account, serverEventPrefix+s.id+watchSuffix+".END", e)
	return status
}

func (s *System) leaseEvent(typ string, l *watchLease) envelope {
	e := s.newEvent(typ)
	e["watch"], e["client"] = l.request, l.requester
	return e
}

// expireLeases ends the watches that were not renewed in time, and schedules the next check.
func (s *System) expireLeases(p *core.Publisher) {
	next := watch.LeaseDuration
	for _, l := range s.leases.byID {
		if left := time.Until(l.expires); left > 0 {
			next = min(next, left)
		} else {
			s.sendWatchResponse(p, l.reply, s.endLease(p, l, watch.EndExpired), nil)
		}
	}
	s.leases.nextExpiry = nil
	if len(s.leases.byID) > 0 {
		s.leases.nextExpiry = time.After(next)
	}
}

// endAllLeases ends the watches when the server shuts down.
func (s *System) endAllLeases(p *core.Publisher) {
	for _, l := range s.leases.byID {
		s.sendWatchResponse(p, l.reply, s.endLease(p, l, watch.EndShutdown), nil)
	}
}
