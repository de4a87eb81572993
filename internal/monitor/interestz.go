package monitor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Interestz reports, for each link, the interest that this server has announced to its peer and the interest that the
// peer has announced to this server. If two servers are in sync, what one has announced equals what the other has
// recorded. The page is a midge extension, used by "midge interest-audit".
type Interestz struct {
	ID      string         `json:"server_id"`
	Name    string         `json:"server_name"`
	Cluster string         `json:"cluster,omitempty"`
	Now     time.Time      `json:"now"`
	Links   []LinkInterest `json:"links"`
}

// LinkInterest is the interest exchanged over one link. All connections of a route pool count as one link.
type LinkInterest struct {
	Type string `json:"type"` // route, gateway or leafnode
	Peer string `json:"peer"` // the other server's name
	// Told is the interest that this server has announced to the peer. It is nil on an outbound gateway connection.
	Told InterestSet `json:"told"`
	// Held is the interest that this server has received from the peer. It is nil on an inbound gateway connection.
	Held InterestSet `json:"held"`
}

// InterestSet maps an account name to the interest in that account. The inner key is "subject" or "subject queue".
// The value is the number of members for a queue group, and 1 for plain interest.
type InterestSet map[string]map[string]int32

// Add records interest in a subject. For a queue group it adds n members; for plain interest n is ignored.
func (s InterestSet) Add(account, subject, queue string, n int32) {
	key := subject
	if queue != "" {
		key += " " + queue
	}
	if s[account] == nil {
		s[account] = make(map[string]int32)
	}
	if queue == "" {
		s[account][key] = 1
	} else {
		s[account][key] += n
	}
}

// Interestz returns the interest on all links.
func (m *Monitor) Interestz() *Interestz {
	i := m.Info()
	z := &Interestz{ID: i.ServerID, Name: i.ServerName, Cluster: i.Cluster, Now: time.Now().UTC(), Links: []LinkInterest{}}
	if m.Interest != nil {
		z.Links = append(z.Links, m.Interest()...)
	}
	return z
}

// InterestDifference describes a subject on which two connected servers disagree: one has announced a different
// interest than the other has recorded.
type InterestDifference struct {
	Type    string `json:"type"`  // route, gateway or leafnode
	Wants   string `json:"wants"` // name of the server that announced the interest
	Knows   string `json:"knows"` // name of the peer that should have recorded it
	Account string `json:"account,omitempty"`
	Subject string `json:"subject,omitempty"` // "subject" or "subject queue"
	Told    int32  `json:"told"`              // announced interest: 0 for none, 1 for plain, or the number of queue members
	Held    int32  `json:"held"`              // recorded interest: 0 for none, 1 for plain, or the number of queue members
	// Missing is set if the announcing server reports the link, but its peer does not.
	Missing bool `json:"missing,omitempty"`
	// NoRoute is set if both servers have a route to a third, but none to each other.
	NoRoute bool `json:"no_route,omitempty"`
}

// String returns the difference as a sentence.
func (d InterestDifference) String() string {
	switch {
	case d.NoRoute:
		return fmt.Sprintf("%s: %s and %s are in one cluster, but have no route to each other", d.Type, d.Wants, d.Knows)
	case d.Missing:
		return fmt.Sprintf("%s: %s has a link to %s, which knows of none", d.Type, d.Wants, d.Knows)
	case d.Held == 0:
		return fmt.Sprintf("%s: %s wants %q in account %s, %s does not know", d.Type, d.Wants, d.Subject, d.Account, d.Knows)
	case d.Told == 0:
		return fmt.Sprintf("%s: %s does not want %q in account %s any more, %s does not know", d.Type, d.Wants, d.Subject, d.Account, d.Knows)
	}
	return fmt.Sprintf("%s: %s wants %q in account %s %d times, %s knows of %d", d.Type, d.Wants, d.Subject, d.Account, d.Told, d.Knows, d.Held)
}

// linkEnd identifies one end of a link: the kind of link, the server that reports it, and that server's peer.
type linkEnd struct{ kind, server, peer string }

// CompareInterest compares the interest pages of several servers. It returns the differences, in a stable order, and
// the number of links compared. A link is compared only if the servers at both ends are in the servers argument.
func CompareInterest(servers []*Interestz) (all []InterestDifference, compared int) {
	told, held := make(map[linkEnd]InterestSet), make(map[linkEnd]InterestSet)
	responded := make(map[string]bool)
	for _, z := range servers {
		responded[z.Name] = true
		for _, l := range z.Links {
			e := linkEnd{l.Type, z.Name, l.Peer}
			mergeInterest(told, e, l.Told)
			mergeInterest(held, e, l.Held)
		}
	}
	for e, t := range told {
		if !responded[e.peer] {
			continue
		}
		compared++
		h, linked := held[linkEnd{e.kind, e.peer, e.server}]
		if !linked {
			all = append(all, InterestDifference{Type: e.kind, Wants: e.server, Knows: e.peer, Missing: true})
			continue
		}
		all = append(all, diffInterest(e, t, h)...)
	}
	for e := range held {
		if _, linked := told[linkEnd{e.kind, e.peer, e.server}]; responded[e.peer] && !linked {
			all = append(all, InterestDifference{Type: e.kind, Wants: e.server, Knows: e.peer, Missing: true})
		}
	}
	all = append(all, findMissingRoutes(servers)...)
	slices.SortFunc(all, func(a, b InterestDifference) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Wants, b.Wants), cmp.Compare(a.Knows, b.Knows),
			cmp.Compare(a.Account, b.Account), cmp.Compare(a.Subject, b.Subject))
	})
	return slices.Compact(all), compared
}

// findMissingRoutes returns the pairs of servers that have a route to a common server, but none to each other. No
// messages pass between them, because servers do not relay from route to route. One of the two must have responded.
func findMissingRoutes(servers []*Interestz) []InterestDifference {
	routes := make(map[string]map[string]bool) // the peers of each server that has responded
	for _, z := range servers {
		routes[z.Name] = make(map[string]bool)
		for _, l := range z.Links {
			if l.Type == "route" && l.Peer != "" {
				routes[z.Name][l.Peer] = true
			}
		}
	}
	missing := make(map[InterestDifference]bool)
	for a, peers := range routes {
		for common := range peers {
			for b := range routes[common] {
				if a != b && !peers[b] && !routes[b][a] {
					missing[InterestDifference{Type: "route", Wants: min(a, b), Knows: max(a, b), NoRoute: true}] = true
				}
			}
		}
	}
	return slices.Collect(maps.Keys(missing))
}

// mergeInterest adds the interest s to into[e]. Two servers can have several links between them, because leafnodes use
// one connection per account.
func mergeInterest(into map[linkEnd]InterestSet, e linkEnd, s InterestSet) {
	if s == nil {
		return
	}
	if into[e] == nil {
		into[e] = make(InterestSet)
	}
	for account, all := range s {
		if into[e][account] == nil {
			into[e][account] = make(map[string]int32)
		}
		maps.Copy(into[e][account], all)
	}
}

// diffInterest compares what one server has announced with what the other one has recorded.
func diffInterest(e linkEnd, told, held InterestSet) (list []InterestDifference) {
	accounts := maps.Clone(told)
	maps.Copy(accounts, held)
	for account := range accounts {
		keys := make(map[string]struct{})
		for key := range told[account] {
			keys[key] = struct{}{}
		}
		for key := range held[account] {
			keys[key] = struct{}{}
		}
		for key := range keys {
			if t, h := told[account][key], held[account][key]; t != h {
				list = append(list, InterestDifference{Type: e.kind, Wants: e.server, Knows: e.peer, Account: account, Subject: key, Told: t, Held: h})
			}
		}
	}
	return list
}
