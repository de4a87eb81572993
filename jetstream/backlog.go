package jetstream

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A route cannot wait for a stream, so the server of a publisher asks the stream's leader how far it is
// behind, and slows the publisher down itself (jetstream/internal/stream). [J-30]

// callBacklog asks a server for the ingress.Backlog of the stream with a meta.Key.
const callBacklog = "backlog"

// routeTimeout bounds the wait for what was forwarded to arrive at a leader.
const routeTimeout = time.Second

// indexSubjects updates the index of subjects after a stream has changed in the meta group.
func (sh *sharing) indexSubjects(k meta.Key) {
	if l := sh.streams.Live(k.Account, k.Stream); l != nil {
		sh.subjects.Set(k.Account, k.Stream, l.Settings.Subjects, func() bool { return sh.lacksLeader(k.Account, k.Stream) })
	} else {
		sh.subjects.Remove(k.Account, k.Stream)
	}
}

// lacksLeader reports whether a stream has no leader: its replica here knows of none or, without one, too few
// of its servers are online. It runs on publishers' goroutines.
func (sh *sharing) lacksLeader(account, name string) bool {
	l := sh.streams.Live(account, name)
	if l == nil {
		return false
	}
	if m := sh.copies.OfGroup(l.Group); m != nil {
		return m.Leadership().Leader == ""
	}
	online, st := 0, sh.site.State()
	for _, server := range l.Members {
		if st.IsPresent(server) {
			online++
		}
	}
	return 2*online <= len(l.Members)
}

// newThrottle returns the throttle for what this server forwards to a stream.
func (sh *sharing) newThrottle(account, name string) *stream.Throttle {
	leader := "" // that responded last; one goroutine at a time asks
	return stream.NewThrottle(sh.engine.broker, sh.engine.opts.MaxBufferedBytes, func() (stream.Backlog, error) {
		b, err := sh.findBacklog(meta.Key{Account: account, Stream: name}, leader)
		leader = b.Server
		return b, err
	})
}

// findBacklog returns the backlog of a stream's leader. If leader is "", all replicas are asked.
func (sh *sharing) findBacklog(k meta.Key, leader string) (stream.Backlog, error) {
	l := sh.streams.Live(k.Account, k.Stream)
	if l == nil || sh.hasLeft() {
		return stream.Backlog{}, stream.ErrNoBacklog
	}
	if b, err := sh.reportBacklog(&k); err == nil {
		return *b.(*stream.Backlog), nil
	}
	if leader != "" {
		sh.engine.broker.AwaitRoutesTo(leader, routeTimeout) // the call takes another connection, and would overtake the messages
		return sh.askBacklog(k, []string{leader})
	}
	servers := slices.Clone(l.Members)
	if l.Origin != nil { // it may still be led where it moves from
		servers = append(servers, l.Origin.Members...)
	}
	slices.Sort(servers)
	return sh.askBacklog(k, slices.DeleteFunc(slices.Compact(servers), func(s string) bool { return s == sh.engine.opts.ServerName }))
}

// askBacklog asks servers at the same time, until one responds as the leader.
func (sh *sharing) askBacklog(k meta.Key, servers []string) (stream.Backlog, error) {
	var found atomic.Pointer[stream.Backlog]
	var older atomic.Bool // a server does not know the call
	var wg sync.WaitGroup
	for _, server := range servers {
		wg.Go(func() {
			b := new(stream.Backlog)
			err := sh.peers.Ask(server, callBacklog, &k, b, func() bool {
				return found.Load() != nil || sh.hasLeft() || !sh.site.State().IsPresent(server)
			})
			if err == nil {
				found.Store(b)
			} else if errors.Is(err, api.ErrBadRequest) {
				older.Store(true)
			}
		})
	}
	wg.Wait()
	if b := found.Load(); b != nil {
		return *b, nil
	}
	if older.Load() {
		return stream.Backlog{}, stream.ErrNoBacklog
	}
	return stream.Backlog{}, api.ErrClusterNotAvail
}

// reportBacklog responds to callBacklog, with an error unless this server leads the stream.
func (sh *sharing) reportBacklog(k *meta.Key) (any, *api.Error) {
	t := sh.engine.tenant(k.Account)
	if t == nil {
		return nil, api.ErrStreamNotFound
	}
	s := t.stream(k.Stream)
	if s == nil {
		return nil, api.ErrStreamNotFound
	}
	b, err := s.InboxBacklog()
	if m := t.member(s); err != nil || m != nil && !m.Leadership().Leads {
		return nil, api.ErrClusterNotAvail
	}
	b.Server = sh.engine.opts.ServerName
	return &b, nil
}

// hasLeft reports whether this server has stopped sharing streams.
func (sh *sharing) hasLeft() bool {
	select {
	case <-sh.stop:
		return true
	default:
		return false
	}
}
