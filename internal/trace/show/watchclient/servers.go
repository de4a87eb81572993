package watchclient

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace/link"
)

// This file tracks which servers take part in a watch, and tells the user when that changes. [D-24]

// serverWatchState is the state of the watch on one server, according to that server's latest response.
type serverWatchState struct {
	name     string
	place    string // cluster and JetStream domain; with the name, it identifies a server across restarts
	status   watch.Status
	refusal  string // why the server refuses the watch, or ""
	lastSeen time.Time
	watching bool

	countsCurrent bool // status includes all messages that the server has matched
	countsLost    bool // an earlier lease on this server ended, and its final counts never arrived
}

// watchResponse is a server's response to a watch request.
type watchResponse struct {
	Server struct{ ID, Name, Cluster, Domain string }
	Data   watch.Status
	Error  struct {
		Code        int
		Description string
	}
}

// serverLabel names a server in the summary.
func serverLabel(name string) string { return fmt.Sprintf("server %q", name) }

// reportNotWatching warns that the named server has not been watching since the given time, and records the start of a
// gap in the watch's coverage.
func (l *Lease) reportNotWatching(name, cause string, since time.Time) {
	l.opts.Log.Warnf("Server %q %s. Messages that enter there are not shown", name, cause)
	l.gaps.begin(serverLabel(name), cause, since)
}

// reportAbsentPeers warns about the servers that have not responded to the first request.
func (l *Lease) reportAbsentPeers() {
	slices.SortFunc(l.peers, func(a, b watch.Peer) int { return cmp.Compare(a.Name, b.Name) })
	for _, p := range l.peers {
		cause := "cannot watch: it is not midge"
		switch {
		case l.servers[p.ID] != nil:
			continue
		case p.CanWatch:
			cause = "is connected, but does not respond"
		case p.Offline:
			cause = "is offline"
		}
		l.reportNotWatching(link.ShortName(p.Name), cause, time.Now())
	}
}

// reportOutages warns about a server's links that are down, unless another server has reported the same.
func (l *Lease) reportOutages(server string, outages []string) {
	for _, text := range outages {
		if len(l.outages) < maxOutageWarnings && !slices.Contains(l.outages, text) {
			l.outages = append(l.outages, text)
			l.opts.Log.Warnf("Server %q %s. Messages behind a link that is down may not be shown", server, wording.Text(text))
			if len(l.outages) == maxOutageWarnings {
				l.opts.Log.Warnf("Further links that are down are not listed")
			}
		}
	}
}

const maxOutageWarnings = 16

// reportSilentServers warns about the servers that have stopped responding to renewals.
func (l *Lease) reportSilentServers() {
	for _, s := range l.servers {
		if s.watching && time.Since(s.lastSeen) > watch.LeaseDuration && !l.wasRecentlyDisconnected() {
			s.watching = false
			l.reportNotWatching(s.name, "no longer responds", s.lastSeen)
		}
	}
}

// wasRecentlyDisconnected reports whether this command was recently suspended or disconnected. If so, a missing
// response or an expired lease does not indicate a problem with the server.
func (l *Lease) wasRecentlyDisconnected() bool {
	return time.Since(l.lastAway) < watch.LeaseDuration
}

// recordGapIfSuspended checks whether this process was suspended long enough for its watch to expire on the servers. If
// so, it warns the user and records a gap in the watch's coverage.
func (l *Lease) recordGapIfSuspended() {
	now := time.Now().Round(0) // use the wall clock, because the monotonic clock stops while the computer sleeps
	if away := now.Sub(l.lastActive); l.running && away > watch.LeaseDuration-watch.RenewInterval {
		l.opts.Log.Warnf("This command was suspended for %v, and may have missed messages", away.Round(time.Second))
		l.gaps.begin("this command", "was suspended", l.lastActive)
		l.gaps.end("this command")
		l.lastAway = time.Now()
	}
	l.lastActive = now
}

// updateServer records a server's response. afterStop is set if the server has received the request to stop.
func (l *Lease) updateServer(r *watchResponse, afterStop bool) {
	s := l.servers[r.Server.ID]
	if s == nil {
		if len(l.servers) >= maxWatchServers {
			return
		}
		s = &serverWatchState{name: link.ShortName(r.Server.Name), place: r.Server.Cluster + " " + r.Server.Domain, countsCurrent: true}
		l.detectRestart(s)
		l.servers[r.Server.ID] = s
	}
	if !afterStop {
		l.reportJoinOrLeave(s, r)
		l.reportOutages(s.name, r.Data.Outages)
	}
	hasLease := !r.Data.Started.IsZero()
	s.refusal = r.Error.Description
	s.lastSeen = time.Now()
	s.watching = hasLease && r.Data.Ended == ""
	if hasLease {
		l.recordStatus(s, r.Data)
		s.countsCurrent = afterStop || r.Data.Ended != ""
	}
}

// detectRestart checks whether s, a server with a new id, is a restarted instance of a server that was watching. If so,
// it tells the user and records a gap in the watch's coverage.
func (l *Lease) detectRestart(s *serverWatchState) {
	if !l.running {
		return
	}
	for _, old := range l.servers {
		if old.watching && old.name == s.name && old.place == s.place {
			old.watching = false
			l.opts.Log.Noticef("Server %q has restarted", s.name)
			l.gaps.begin(serverLabel(s.name), "has restarted", old.lastSeen)
		}
	}
}

// reportJoinOrLeave tells the user if the response r shows that the server s has joined or left the watch.
func (l *Lease) reportJoinOrLeave(s *serverWatchState, r *watchResponse) {
	switch refusal := r.Error.Description; {
	case refusal != "":
		if refusal != s.refusal && s.status.Ended != watch.EndShutdown {
			l.reportNotWatching(s.name, "does not watch: "+wording.Text(refusal), time.Now())
		}
	case r.Data.Ended == watch.EndShutdown:
		l.reportNotWatching(s.name, "has shut down", time.Now())
	case r.Data.Ended != "":
		if s.watching && !l.wasRecentlyDisconnected() {
			l.reportNotWatching(s.name, "has ended the watch: "+wording.Text(r.Data.Ended), s.lastSeen)
		}
	case !s.watching:
		l.gaps.end(serverLabel(s.name))
		if l.running {
			l.opts.Log.Noticef("Server %q has joined the watch", s.name)
		}
	}
}

// recordStatus stores a server's status, and updates the totals by the difference from its previous status.
func (l *Lease) recordStatus(s *serverWatchState, status watch.Status) {
	var before watch.Stats // a server counts from zero if its lease has expired in between
	if status.Started.Equal(s.status.Started) {
		before = s.status.Stats
	} else if !s.countsCurrent {
		s.countsLost = true
	}
	l.totals.Reported += status.Reported - before.Reported
	l.totals.Filtered += status.Filtered - before.Filtered
	l.totals.Skipped += status.Skipped - before.Skipped
	l.totals.Pending = l.totals.Pending - before.Pending + status.Pending
	if status.Peers != nil {
		l.peers, status.Peers = status.Peers, nil
	}
	s.status = status
}

// describeCaveats returns the summary's lines about incomplete counts and gaps. Call it after the watch has stopped.
func (l *Lease) describeCaveats() (lines []string) {
	var stale []string
	for _, s := range l.servers {
		if s.countsLost || !s.countsCurrent {
			stale = append(stale, serverLabel(s.name))
		}
	}
	slices.Sort(stale)
	if len(stale) > 0 {
		lines = append(lines, "These counts may be too low: no final counts arrived from "+strings.Join(slices.Compact(stale), ", "))
	}
	return append(lines, l.gaps.describe()...)
}
