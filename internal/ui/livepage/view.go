package livepage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/ui/tracepage"
)

// Limits of the lists on a page. A note says if there is more.
const (
	maxShownServers = 200
	maxShownLinks   = 400
	maxShownStreams = 100
	maxShownSlow    = 20
	maxShownDrops   = 100
	slowPerServer   = 5
	mostConsumers   = 3 // of a stream, those that are furthest behind
	mostExamples    = 3 // of an account's lost messages of one reason, the latest
)

// View is what the page shows at one moment. All texts are cleaned.
type View struct {
	Servers  []ServerView `json:"servers"`
	Links    []LinkView   `json:"links"`
	Streams  []StreamView `json:"streams"`
	Slow     []SlowView   `json:"slow"`
	Drops    []DropView   `json:"drops"`
	Traces   []TraceView  `json:"traces"`
	Notes    []string     `json:"notes"` // remarks, such as that a list is not complete
	Drawings []*Drawing   `json:"drawings"`
}

// ServerView is one server.
type ServerView struct {
	Name    string  `json:"name"`
	Cluster string  `json:"cluster"`
	Version string  `json:"version"`
	In      float64 `json:"in"` // messages a second, -1 if that is not known
	Out     float64 `json:"out"`
	Clients int     `json:"clients"`
	Slow    int64   `json:"slow"` // slow consumers since the server's start
	CPU     float64 `json:"cpu"`
	Memory  int64   `json:"memory"`
	Silent  int     `json:"silent"`  // seconds since its last response, 0 if it is responding
	Outside bool    `json:"outside"` // it belongs to another system account: only its link is known
}

// LinkView is the link between two servers, given by their indexes in the list. Several
// connections between them are one link.
type LinkView struct {
	From    int     `json:"from"`
	To      int     `json:"to"`
	Kind    string  `json:"kind"`    // route, gateway or leafnode
	RTT     float64 `json:"rtt"`     // milliseconds, the longest; 0 if it is not known
	Pending int64   `json:"pending"` // bytes that wait on both sides
}

// StreamView is one stream.
type StreamView struct {
	Account   string         `json:"account"`
	Name      string         `json:"name"`
	Server    string         `json:"server"`
	Messages  uint64         `json:"messages"`
	Bytes     uint64         `json:"bytes"`
	Waiting   uint64         `json:"waiting"` // messages that all consumers together still have to get or to acknowledge
	Consumers []ConsumerView `json:"consumers"`
	More      int            `json:"more"` // consumers that are not listed
}

// ConsumerView is what a consumer still has to do.
type ConsumerView struct {
	Name    string `json:"name"`
	Pending uint64 `json:"pending"`
	Unacked int    `json:"unacked"`
}

// SlowView is a client that messages wait for.
type SlowView struct {
	Server  string `json:"server"`
	Client  string `json:"client"`
	Pending int64  `json:"pending"` // bytes
}

// view returns the state of the system for the page.
func (k *known) view(now time.Time) *View {
	all := make([]*server, 0, len(k.servers))
	for _, s := range k.servers {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *server) int {
		return cmp.Or(compareNames(a.cluster(), b.cluster()), compareNames(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	v := &View{Servers: []ServerView{}, Streams: streamsOf(all), Slow: slowOf(all), Drops: dropsOf(all), Notes: []string{}}
	shown := all[:min(len(all), maxShownServers)]
	for _, s := range shown {
		v.Servers = append(v.Servers, s.view(now))
	}
	v.Links = v.linksOf(shown)
	v.Notes = limit(v.Notes, &v.Links, maxShownLinks, "links")
	if len(v.Streams) > maxShownStreams || slices.ContainsFunc(all, (*server).hasMoreStreams) {
		v.Streams = v.Streams[:min(len(v.Streams), maxShownStreams)]
		v.Notes = append(v.Notes, fmt.Sprintf("Of the streams those %d are shown whose consumers have most to do.", len(v.Streams)))
	}
	v.Notes = limit(v.Notes, &v.Drops, maxShownDrops, "accounts and reasons with lost messages")
	v.Notes = limit(v.Notes, &v.Slow, maxShownSlow, "clients that messages wait for")
	if len(all) > len(shown) {
		v.Notes = append(v.Notes, fmt.Sprintf("%d of %d servers are shown.", len(shown), len(all)))
	}
	v.draw()
	return v
}

// limit cuts a list, and adds a note if it was longer.
func limit[T any](notes []string, list *[]T, most int, what string) []string {
	if n := len(*list); n > most {
		*list = (*list)[:most]
		return append(notes, fmt.Sprintf("%d of %d %s are shown.", most, n, what))
	}
	return notes
}

// cluster returns the server's cluster, "" for a single server that reports its own name as the
// cluster.
func (s *server) cluster() string {
	if s.Cluster == s.Name {
		return ""
	}
	return s.Cluster
}

func (s *server) view(now time.Time) ServerView {
	v := ServerView{
		Name: tracepage.Clean(s.Name), Cluster: tracepage.Clean(s.cluster()), Version: tracepage.Clean(s.Version), In: s.in, Out: s.out,
		Clients: s.Connections, Slow: s.Slow, CPU: s.CPU, Memory: s.Memory,
	}
	if quiet := now.Sub(s.heard); quiet > longInterval+usualInterval {
		v.Silent = int(quiet.Seconds())
	}
	return v
}

// slowOf returns the clients that messages wait for, the worst first.
func slowOf(all []*server) []SlowView {
	list := []SlowView{}
	for _, s := range all {
		for _, c := range s.connz.Conns {
			if c.Pending > 0 {
				list = append(list, SlowView{tracepage.Clean(s.Name), tracepage.Clean(cmp.Or(c.Name, fmt.Sprintf("client %d from %s", c.ID, c.IP))), c.Pending})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b SlowView) int { return cmp.Compare(b.Pending, a.Pending) })
	return list
}

// streamsOf returns the streams of all servers, sorted by what their consumers still have to do. A
// replicated stream is reported by its leader.
func streamsOf(all []*server) []StreamView {
	list := []StreamView{}
	for _, s := range all {
		for _, a := range s.jsz.Accounts {
			for _, t := range a.Streams {
				if t.Cluster == nil || t.Cluster.Leader == "" || t.Cluster.Leader == s.Name {
					list = append(list, t.view(a.Name, s.Name))
				}
			}
		}
	}
	slices.SortStableFunc(list, func(a, b StreamView) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), compareNames(a.Account, b.Account), compareNames(a.Name, b.Name))
	})
	return list
}

// hasMoreStreams reports whether the server's list of streams is incomplete.
func (s *server) hasMoreStreams() bool {
	listed := 0
	for _, a := range s.jsz.Accounts {
		listed += len(a.Streams)
	}
	return listed == maxShownStreams && s.jsz.Streams > listed
}

func (t *stream) view(account, server string) StreamView {
	v := StreamView{
		Account: tracepage.Clean(account), Name: tracepage.Clean(t.Name), Server: tracepage.Clean(server),
		Messages: t.State.Messages, Bytes: t.State.Bytes, Consumers: []ConsumerView{},
	}
	for _, c := range t.Consumers {
		v.Waiting += c.Pending + uint64(max(0, c.AckPending))
		v.Consumers = append(v.Consumers, ConsumerView{tracepage.Clean(c.Name), c.Pending, c.AckPending})
	}
	slices.SortStableFunc(v.Consumers, func(a, b ConsumerView) int {
		return cmp.Or(cmp.Compare(b.Pending, a.Pending), cmp.Compare(b.Unacked, a.Unacked), compareNames(a.Name, b.Name))
	})
	v.More = max(len(v.Consumers), t.State.Consumers)
	v.Consumers = v.Consumers[:min(len(v.Consumers), mostConsumers)]
	v.More -= len(v.Consumers)
	if t.Waiting != nil {
		v.Waiting = *t.Waiting
	}
	return v
}

// plural writes a number of things.
func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
