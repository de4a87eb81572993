package livepage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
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
		isRoutine := func(x DropExampleView) bool { return !outcome.NeedsAttention(&x.record.Entry) }
		// The rate counts the routine drops too, so it says nothing unless there are none.
		if !outcome.IsUnintended(d.Reason) || slices.ContainsFunc(d.Last, isRoutine) {
			d.Last, d.Rate = slices.DeleteFunc(slices.Clone(d.Last), isRoutine), 0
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
