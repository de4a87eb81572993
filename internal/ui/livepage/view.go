package livepage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/ui/tracepage"
)

// Maximum lengths of the lists on the page. The page shows a note if a list is truncated.
const (
	maxShownServers      = 200
	maxShownLinks        = 400
	maxShownStreams      = 100
	maxShownSlowClients  = 20
	maxShownDrops        = 100
	slowClientsPerServer = 5
	maxShownConsumers    = 3 // per stream; those furthest behind are shown
	maxShownExamples     = 3 // dropped messages per account and reason; the newest are shown
)

// View is the content of the page at one moment. All untrusted strings in it have been sanitized with
// tracepage.Clean.
type View struct {
	Servers  []ServerView     `json:"servers"`
	Links    []LinkView       `json:"links"`
	Streams  []StreamView     `json:"streams"`
	Slow     []SlowClientView `json:"slow"` // clients with pending outbound data
	Drops    []DropView       `json:"drops"`
	Traces   []TraceView      `json:"traces"`
	Notes    []string         `json:"notes"` // remarks, such as that a list is not complete
	Drawings []*Drawing       `json:"drawings"`
}

// ServerView is one server.
type ServerView struct {
	Name    string  `json:"name"`
	Cluster string  `json:"cluster"`
	Version string  `json:"version"`
	In      float64 `json:"in"`  // messages received per second, or -1 if unknown
	Out     float64 `json:"out"` // messages sent per second, or -1 if unknown
	Clients int     `json:"clients"`
	Slow    int64   `json:"slow"`    // slow consumers since the server's start
	CPU     float64 `json:"cpu"`     // percent
	Memory  int64   `json:"memory"`  // bytes
	Silent  int     `json:"silent"`  // seconds since its last response, 0 if it is responding
	Outside bool    `json:"outside"` // a leafnode server that does not respond in this system account
}

// LinkView is the link between two servers, identified by their indexes in View.Servers. Several connections between
// the same servers are merged into one link.
type LinkView struct {
	From    int     `json:"from"`
	To      int     `json:"to"`
	Kind    string  `json:"kind"`    // route, gateway or leafnode
	RTT     float64 `json:"rtt"`     // highest round-trip time among the connections, in milliseconds; 0 if unknown
	Pending int64   `json:"pending"` // pending bytes, summed over both ends
}

// StreamView is one stream.
type StreamView struct {
	Account   string         `json:"account"`
	Name      string         `json:"name"`
	Server    string         `json:"server"`
	Messages  uint64         `json:"messages"`
	Bytes     uint64         `json:"bytes"`
	Waiting   uint64         `json:"waiting"` // undelivered and unacknowledged messages of all consumers
	Consumers []ConsumerView `json:"consumers"`
	More      int            `json:"more"` // number of consumers omitted from Consumers
}

// ConsumerView is the backlog of one consumer.
type ConsumerView struct {
	Name    string `json:"name"`
	Pending uint64 `json:"pending"` // messages not yet delivered
	Unacked int    `json:"unacked"`
}

// SlowClientView is a client for which the server has pending outbound data.
type SlowClientView struct {
	Server  string `json:"server"`
	Client  string `json:"client"`
	Pending int64  `json:"pending"` // bytes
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
	v := &View{Servers: []ServerView{}, Streams: streamsOf(all), Slow: slowClientsOf(all), Drops: dropsOf(all), Notes: []string{}}
	shown := all[:min(len(all), maxShownServers)]
	for _, s := range shown {
		v.Servers = append(v.Servers, s.view(now))
	}
	v.Links = v.linksOf(shown)
	v.Notes = truncateList(v.Notes, &v.Links, maxShownLinks, "links")
	if len(v.Streams) > maxShownStreams || slices.ContainsFunc(all, (*server).hasMoreStreams) {
		v.Streams = v.Streams[:min(len(v.Streams), maxShownStreams)]
		v.Notes = append(v.Notes, fmt.Sprintf("Of the streams those %d are shown whose consumers have most to do.", len(v.Streams)))
	}
	v.Notes = truncateList(v.Notes, &v.Drops, maxShownDrops, "accounts and reasons with lost messages")
	v.Notes = truncateList(v.Notes, &v.Slow, maxShownSlowClients, "clients that messages wait for")
	if len(all) > len(shown) {
		v.Notes = append(v.Notes, fmt.Sprintf("%d of %d servers are shown.", len(shown), len(all)))
	}
	v.draw()
	return v
}

// truncateList shortens *list to the given maximum length. It returns the notes argument, with a note appended if
// elements were removed.
func truncateList[T any](notes []string, list *[]T, most int, what string) []string {
	if n := len(*list); n > most {
		*list = (*list)[:most]
		return append(notes, fmt.Sprintf("%d of %d %s are shown.", most, n, what))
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

func (s *server) view(now time.Time) ServerView {
	v := ServerView{
		Name: tracepage.Clean(s.Name), Cluster: tracepage.Clean(s.cluster()), Version: tracepage.Clean(s.Version), In: s.inRate, Out: s.outRate,
		Clients: s.Connections, Slow: s.Slow, CPU: s.CPU, Memory: s.Memory,
	}
	if quiet := now.Sub(s.lastHeard); quiet > maxInterval+defaultInterval {
		v.Silent = int(quiet.Seconds())
	}
	return v
}

// slowClientsOf returns the clients that have pending outbound data, those with the most bytes first.
func slowClientsOf(all []*server) []SlowClientView {
	list := []SlowClientView{}
	for _, s := range all {
		for _, c := range s.connz.Conns {
			if c.Pending > 0 {
				list = append(list, SlowClientView{tracepage.Clean(s.Name), tracepage.Clean(cmp.Or(c.Name, fmt.Sprintf("client %d from %s", c.ID, c.IP))), c.Pending})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b SlowClientView) int { return cmp.Compare(b.Pending, a.Pending) })
	return list
}

// streamsOf returns the streams of all servers, those with the largest consumer backlog first. For a replicated
// stream it uses only the leader's report.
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
	v.Consumers = v.Consumers[:min(len(v.Consumers), maxShownConsumers)]
	v.More -= len(v.Consumers)
	if t.Waiting != nil {
		v.Waiting = *t.Waiting
	}
	return v
}

// plural formats n followed by the singular or plural form of a noun.
func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
