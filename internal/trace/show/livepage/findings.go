package livepage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/api"
)

// Finding is something that needs an operator's attention.
type Finding struct {
	Critical bool   `json:"critical"` // something is down or was cut off, rather than slow or refused
	Title    string `json:"title"`
	Detail   string `json:"detail"`
	Address  string `json:"address"` // of the view with the details, as addressOf returns it
}

const (
	maxFindings       = 50
	findingSpan       = time.Minute // how far back to look for drops, slow consumers and backlog growth
	minBacklogGrowth  = 100         // messages
	minCongestedPolls = 5           // in a row; a single poll may meet a burst, such as the responses to the page itself
)

// isUnintended reports whether drops for the named reason need attention. Beyond the losses, these are the messages
// that nobody subscribes to, which often have a misspelled subject.
func isUnintended(reason string) bool {
	return drops.IsLoss(reason) || reason == drops.NoInterest.String()
}

type findings []Finding

func (f *findings) add(critical bool, path, title, detail string) {
	*f = append(*f, Finding{critical, title, detail, addressOf(path)})
}

// findingsOf returns the findings for a view, the worst first: what is down, what loses messages, what stands still,
// and what is slow.
func findingsOf(v *View, t trends) []Finding {
	f := findings{}
	f.addOutages(v, t)
	f.addProblems(v)
	f.addStuckConsumers(v)
	f.addUnintendedDrops(v.Drops, time.UnixMilli(v.Time).Add(-findingSpan))
	f.addDelays(v, t)
	return f[:min(len(f), maxFindings)]
}

// addOutages adds the critical findings.
func (f *findings) addOutages(v *View, t trends) {
	for _, s := range v.Servers {
		if s.Silent > 0 {
			f.add(true, "servers/"+s.Name, "Server "+s.Name+" does not respond", fmt.Sprintf("Last heard %v ago", time.Duration(s.Silent)*time.Second))
		}
	}
	for _, name := range listUnseenServers(v) {
		f.add(true, "streams", "Server "+name+" does not respond", "The leaders of its streams report it offline")
	}
	for i := range v.Streams {
		if s := &v.Streams[i]; s.Server == "" {
			f.add(true, "streams/"+s.Key, "Stream "+s.Name+" has no leader", "It cannot store messages for account "+s.Account)
		}
	}
	*f = append(*f, v.UnlistedStreams...)
	for _, s := range v.Servers {
		if slow := int(t["server/"+s.Name].sum()); slow > 0 {
			f.add(true, "servers/"+s.Name, wording.Count(slow, "slow consumer")+" on "+s.Name, "Exceeded max_pending or write_deadline")
		}
	}
}

// listUnseenServers returns the servers with an offline replica that the page has not heard, because they were down
// before it opened.
func listUnseenServers(v *View) (names []string) {
	for i := range v.Streams {
		for _, r := range v.Streams[i].Replicas {
			isShown := func(s ServerView) bool { return s.Name == r.Server }
			if r.State == replicaOffline && !slices.Contains(names, r.Server) && !slices.ContainsFunc(v.Servers, isShown) {
				names = append(names, r.Server)
			}
		}
	}
	return names
}

// addDelays adds the replicas, clients, links and consumers that lag.
func (f *findings) addDelays(v *View, t trends) {
	for i := range v.Streams {
		s := &v.Streams[i]
		for _, r := range s.Replicas {
			if s.Server != "" && (r.State == replicaOffline || r.State == replicaBehind) {
				detail := s.Account + ": on " + r.Server
				if r.State == replicaBehind { // a new leader does not know what an offline replica has
					detail += fmt.Sprintf(", with a lag of %d", r.Lag)
				}
				f.add(false, "streams/"+s.Key, "A replica of "+s.Name+" is "+r.State, detail)
			}
		}
	}
	for _, s := range v.Servers {
		if s.numSlowReaders > 0 {
			f.add(false, "clients", wording.CountIrregular(s.numSlowReaders, "client reads", "clients read")+" too slowly", "Messages are piling up on "+s.Name)
		}
	}
	for _, l := range v.Links {
		if t["link/"+v.linkKey(l)].isLasting() {
			f.add(false, "links/"+v.linkKey(l), "A "+l.Kind+" is congested",
				fmt.Sprintf("%d KB pending between %s and %s", l.Pending>>10, v.Servers[l.From].Name, v.Servers[l.To].Name))
		}
	}
	// A server that reports causes knows better whether a backlog is a batch, a pause or a consumer that falls behind.
	for _, s := range v.Streams {
		if t["stream/"+s.Key].growth() >= minBacklogGrowth && len(s.Consumers) > 0 && !s.reportsCauses {
			c := slices.MaxFunc(s.Consumers, func(a, b ConsumerView) int { return cmp.Compare(a.backlog(), b.backlog()) })
			f.add(false, "streams/"+s.Key, "The backlog of "+s.Name+" is growing",
				fmt.Sprintf("%s: consumer %q is %d messages behind", s.Account, c.Name, c.backlog()))
		}
	}
}

// addUnintendedDrops adds the unintended drops since the given time, the most frequent first.
func (f *findings) addUnintendedDrops(all []DropView, since time.Time) {
	for _, d := range slices.SortedFunc(slices.Values(all), func(a, b DropView) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Reason, b.Reason))
	}) {
		if slices.ContainsFunc(d.Last, isHarmless) {
			// Remove the harmless drops from the examples. Ignore the rate too, because it
			// includes them.
			d.Last, d.Rate = slices.DeleteFunc(slices.Clone(d.Last), isHarmless), 0
		}
		if d.Reason == drops.Duplicate.String() { // only one that is no retry is lost
			d.Last, d.Rate = slices.DeleteFunc(slices.Clone(d.Last), func(x DropExampleView) bool { return !x.record.IsOtherMessage() }), 0
		} else if !isUnintended(d.Reason) {
			continue
		}
		if d.Rate <= 0 && d.latest().Before(since) {
			continue
		}
		title, text := "Messages are dropped", cmp.Or(d.Text, d.Reason)
		if len(d.Last) > 0 && d.Last[0].Subject != "" {
			title, text = "Drops on "+cmp.Or(d.Last[0].Stored, d.Last[0].Subject), d.Last[0].record.Explain()
		}
		f.add(false, "drops", title, d.Account+": "+text)
	}
}

// isHarmless reports whether it needs no attention that the message was dropped.
func isHarmless(x DropExampleView) bool {
	return isWatchRequest(x) || x.record.IsAskedForAgain() || x.record.IsConflict() || isPermitRequest(x) || isUnreadDelivery(x) ||
		isUnsentSystemMessage(x) || isOutdatedValue(x)
}

// isOutdatedValue reports whether a newer value or the message's own time to live has removed it, as was asked for.
// [I-15]
func isOutdatedValue(x DropExampleView) bool {
	isRemoval := x.record.Reason == drops.StreamLimits.String() || x.record.Reason == drops.Expired.String()
	return isRemoval && (x.record.RemovedBy() == api.RemovedByMaxMsgsPerSubject || x.record.RemovedBy() == api.RemovedByTTL)
}

// isUnsentSystemMessage reports whether a server's own request or event has met a link that was closing, as whenever
// another server stops, or two servers have dialed each other at once. A server that is missing has its own finding.
func isUnsentSystemMessage(x DropExampleView) bool {
	from := x.record.From
	isOwn := strings.HasPrefix(x.Subject, "$SYS.") && (from == nil || from.Kind != "Client")
	return x.record.Reason == drops.LinkDown.String() && (isOwn || x.record.IsOnSystemLink())
}

// isUnreadDelivery reports whether a consumer's delivery had no subscriber, as whenever a reader has just finished. The
// stream still has the message, and the consumer has a cause if its client is missed.
func isUnreadDelivery(x DropExampleView) bool {
	return x.record.Reason == drops.NoInterest.String() && x.record.StoredSubject != ""
}

// isPermitRequest reports whether midge explain or midge find has tried whether its user may read a stream's messages.
func isPermitRequest(x DropExampleView) bool {
	from := x.record.From
	return from != nil && strings.HasPrefix(from.Name, "midge ") && strings.Contains(x.Subject, ".STREAM.MSG.GET.")
}

// isWatchRequest reports whether the dropped message asked a server for a watch. A nats-server has no responder for
// that request, which is how midge trace watch learns that it must try another server.
func isWatchRequest(x DropExampleView) bool {
	prefix, suffix, _ := strings.Cut(watch.RequestSubject("*"), "*")
	return strings.HasPrefix(x.Subject, prefix) && strings.HasSuffix(x.Subject, suffix)
}
