package monitor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Interestz is the page of interest: for each link, what this server has announced to the
// other one, and what the other one has announced. Two servers that agree have the same
// lists. Only midge has this page, for midge interest-audit.
type Interestz struct {
	ID      string         `json:"server_id"`
	Name    string         `json:"server_name"`
	Cluster string         `json:"cluster,omitempty"`
	Now     time.Time      `json:"now"`
	Links   []LinkInterest `json:"links"`
}

// LinkInterest is the interest on one link, with all connections of a pool.
type LinkInterest struct {
	Type string `json:"type"` // route, gateway or leafnode
	Peer string `json:"peer"` // the other server's name
	// Told is what was announced to the other server, Held what it has announced. A
	// gateway connection has only one of them, and the other is nil.
	Told InterestSet `json:"told"`
	Held InterestSet `json:"held"`
}

// InterestSet is interest by account, as "subject" or "subject queue", with the
// number of the queue group's members, and 1 for plain interest.
type InterestSet map[string]map[string]int32

// Add counts an interest.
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

// InterestDifference is an interest on which two servers do not agree: server Wants has
// announced the number Told, and server Knows has recorded Held.
type InterestDifference struct {
	Type    string `json:"type"`
	Wants   string `json:"wants"`
	Knows   string `json:"knows"`
	Account string `json:"account,omitempty"`
	Subject string `json:"subject,omitempty"` // with a queue group's name behind it
	Told    int32  `json:"told"`
	Held    int32  `json:"held"`
	// Missing is set if Wants has a link to Knows, and Knows none to Wants.
	Missing bool `json:"missing,omitempty"`
}

// String returns the difference as a sentence.
func (d InterestDifference) String() string {
	switch {
	case d.Missing:
		return fmt.Sprintf("%s: %s has a link to %s, which knows of none", d.Type, d.Wants, d.Knows)
	case d.Held == 0:
		return fmt.Sprintf("%s: %s wants %q in account %s, %s does not know", d.Type, d.Wants, d.Subject, d.Account, d.Knows)
	case d.Told == 0:
		return fmt.Sprintf("%s: %s does not want %q in account %s any more, %s does not know", d.Type, d.Wants, d.Subject, d.Account, d.Knows)
	}
	return fmt.Sprintf("%s: %s wants %q in account %s %d times, %s knows of %d", d.Type, d.Wants, d.Subject, d.Account, d.Told, d.Knows, d.Held)
}

// end is one end of a link: what a server reports about its link to another one.
type end struct{ kind, server, peer string }

// CompareInterest returns the differences between servers, in a stable order, and the number of links that it
// has compared: those between two servers that have responded.
func CompareInterest(servers []*Interestz) (all []InterestDifference, compared int) {
	told, held := make(map[end]InterestSet), make(map[end]InterestSet)
	answered := make(map[string]bool)
	for _, z := range servers {
		answered[z.Name] = true
		for _, l := range z.Links {
			e := end{l.Type, z.Name, l.Peer}
			merge(told, e, l.Told)
			merge(held, e, l.Held)
		}
	}
	for e, t := range told {
		if !answered[e.peer] {
			continue
		}
		compared++
		h, linked := held[end{e.kind, e.peer, e.server}]
		if !linked {
			all = append(all, InterestDifference{Type: e.kind, Wants: e.server, Knows: e.peer, Missing: true})
			continue
		}
		all = append(all, differences(e, t, h)...)
	}
	for e := range held {
		if _, linked := told[end{e.kind, e.peer, e.server}]; answered[e.peer] && !linked {
			all = append(all, InterestDifference{Type: e.kind, Wants: e.server, Knows: e.peer, Missing: true})
		}
	}
	slices.SortFunc(all, func(a, b InterestDifference) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Wants, b.Wants), cmp.Compare(a.Knows, b.Knows),
			cmp.Compare(a.Account, b.Account), cmp.Compare(a.Subject, b.Subject))
	})
	return slices.Compact(all), compared
}

// merge adds a link to those between the same servers: leafnodes have one for
// each account.
func merge(into map[end]InterestSet, e end, s InterestSet) {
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

// differences compares what one server has announced with what the other one has recorded.
func differences(e end, told, held InterestSet) (list []InterestDifference) {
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
