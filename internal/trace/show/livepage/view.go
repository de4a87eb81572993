package livepage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace/link"
)

// Maximum lengths of the lists on the page. The page shows a note if a list is truncated.
const (
	maxShownServers   = 200
	maxShownLinks     = 400
	maxShownStreams   = 100
	maxShownDrops     = 100
	maxShownClients   = 300
	clientsPerServer  = 50 // the clients with the most pending bytes are shown
	maxShownConsumers = 20 // per stream, unless more are stuck; those furthest behind are shown
	maxShownExamples  = 5  // dropped messages per account and reason; the newest of each subject come first
)

// View is the content of the page at one moment. All untrusted strings in it have been sanitized with
// tracepage.SanitizeText.
type View struct {
	Time          int64        `json:"time"` // Unix milliseconds
	Clients       []ClientView `json:"clients"`
	SkippedTraces int          `json:"skippedTraces"` // traces that were left out because of a limit
	Servers       []ServerView `json:"servers"`
	Links         []LinkView   `json:"links"`
	Streams       []StreamView `json:"streams"`
	NumStuck      int          `json:"stuck"` // consumers that need attention, including those that Streams leaves out
	Drops         []DropView   `json:"drops"`
	Traces        []TraceView  `json:"traces"`
	Notes         []string     `json:"notes"` // remarks, such as that a list is not complete
	Drawings      []*Drawing   `json:"drawings"`

	// UnlistedStreams are missing from Streams; see findUnlistedStreams.
	UnlistedStreams []Finding `json:"unlistedStreams,omitempty"`
}

// ServerView is one server.
type ServerView struct {
	Name          string    `json:"name"`
	Cluster       string    `json:"cluster"`
	Version       string    `json:"version"` // of nats-server, whose protocol midge follows
	Build         string    `json:"build"`   // midge's own version, or ""
	In            float64   `json:"in"`      // messages received per second, or -1 if unknown
	Out           float64   `json:"out"`     // messages sent per second, or -1 if unknown
	Drops         float64   `json:"drops"`   // dropped messages per second, or -1 if unknown
	Behind        int       `json:"behind"`  // clients with more than toleratedPendingBytes
	Subscriptions int       `json:"subscriptions"`
	Start         time.Time `json:"start,omitzero"`
	Clients       int       `json:"clients"`
	Slow          int64     `json:"slow"`    // slow consumers since the server's start
	CPU           float64   `json:"cpu"`     // percent
	Memory        int64     `json:"memory"`  // bytes
	Silent        int       `json:"silent"`  // seconds since its last response, 0 if it is responding
	Outside       bool      `json:"outside"` // a leafnode server that does not respond in this system account
}

// LinkView is the link between two servers, identified by their indexes in View.Servers. Several connections between
// the same servers are merged into one link.
type LinkView struct {
	From    int     `json:"from"`
	To      int     `json:"to"`
	Kind    string  `json:"kind"`    // route, gateway or leafnode
	RTT     float64 `json:"rtt"`     // highest round-trip time among the connections, in milliseconds; 0 if unknown
	Pending int64   `json:"pending"` // pending bytes, summed over both ends
	Forward float64 `json:"forward"` // messages per second from From to To, or -1 if unknown
	Back    float64 `json:"back"`    // messages per second in the opposite direction, or -1 if unknown
}

// view returns the state of the system for the page.
func (k *systemState) view(now time.Time) *View {
	all := make([]*server, 0, len(k.servers))
	for _, s := range k.servers {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *server) int {
		return cmp.Or(compareNames(a.cluster(), b.cluster()), compareNames(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	v := &View{
		Time: now.UnixMilli(), Servers: []ServerView{}, Streams: streamsOf(all), Clients: clientsOf(all),
		Drops: dropsOf(all), NumStuck: countStuck(all), Notes: []string{},
	}
	v.UnlistedStreams = findUnlistedStreams(all, v.Streams)
	shown := all[:min(len(all), maxShownServers)]
	for _, s := range shown {
		v.Servers = append(v.Servers, s.view())
	}
	v.Links = v.linksOf(shown)
	v.Notes = truncateList(v.Notes, &v.Links, maxShownLinks, "links")
	if len(v.Streams) > maxShownStreams || slices.ContainsFunc(all, (*server).isStreamListTruncated) {
		v.Streams = v.Streams[:min(len(v.Streams), maxShownStreams)]
		v.Notes = append(v.Notes,
			fmt.Sprintf("%d streams are shown: those with stuck consumers or problems, and those with the largest backlogs.", len(v.Streams)))
	}
	v.Notes = truncateList(v.Notes, &v.Drops, maxShownDrops, "accounts and reasons with lost messages")
	for i := range v.Drops {
		for j := range v.Drops[i].Last {
			x := &v.Drops[i].Last[j]
			k.recentDrops.add(x.Key, x.record)
		}
	}
	if len(all) > len(shown) {
		v.Notes = append(v.Notes, fmt.Sprintf("%d of %d servers are shown.", len(shown), len(all)))
	}
	v.draw()
	return v
}

// truncateList shortens *list to the given maximum length. It returns the notes argument, with a note appended if
// elements were removed.
func truncateList[T any](notes []string, list *[]T, limit int, what string) []string {
	if n := len(*list); n > limit {
		*list = (*list)[:limit]
		return append(notes, fmt.Sprintf("%d of %d %s are shown.", limit, n, what))
	}
	return notes
}

// cluster returns the server's cluster name. It returns "" for a standalone server that reports its own name as its
// cluster name.
func (s *server) cluster() string {
	if s.Cluster == s.Name {
		return ""
	}
	return s.Cluster
}

func (s *server) view() ServerView {
	stats := &s.statsz.latest
	v := ServerView{
		Name: serverName(s.Name), Cluster: tracepage.SanitizeText(s.cluster()), Version: tracepage.SanitizeText(s.Version), Start: stats.Start.UTC(),
		Clients: stats.Connections, Subscriptions: stats.Subscriptions, Slow: stats.Slow, CPU: stats.CPU, Memory: stats.Memory,
		In: unknown, Out: unknown, Drops: unknown, Silent: int(s.silence.Seconds()), Build: tracepage.SanitizeText(s.varz.latest.Build),
	}
	if s.silence > 0 {
		return v
	}
	in, out := stats.clientTraffic()
	wasIn, wasOut := s.statsz.previous.clientTraffic()
	v.In, v.Out = s.statsz.rate(wasIn.Msgs, in.Msgs), s.statsz.rate(wasOut.Msgs, out.Msgs)
	v.Drops = s.dropz.rate(s.dropz.previous.total(), s.dropz.latest.total())
	for _, c := range s.connz.latest.Conns {
		if c.Pending > toleratedPendingBytes {
			v.Behind++
		}
	}
	return v
}

// serverName returns the name by which the page shows a server.
func serverName(name string) string { return tracepage.SanitizeText(link.ShortName(name)) }

// milliseconds converts a round-trip time such as "1.5ms". It returns 0 if the text is not a duration.
func milliseconds(rtt string) float64 {
	d, _ := time.ParseDuration(rtt) // 0 on error
	return float64(d) / float64(time.Millisecond)
}
