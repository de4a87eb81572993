package subject

import (
	"errors"
	"fmt"
	"math/rand/v2"
)

// Mapping is one of an account's subject mappings, as configured. Each message published on the Source subject is
// redirected to one of the destinations, chosen at random by weight.
type Mapping struct {
	Source string
	Dests  []MappingDest
}

// MappingDest is one destination of a mapping. A destination may be limited to a cluster. In that cluster, such
// destinations replace the general ones.
type MappingDest struct {
	Subject string
	Percent int
	Cluster string
}

// Check returns the first mistake in the destinations, whatever their cluster, in the order of nats-server's checks.
func (m Mapping) Check() error {
	seen := make(map[MappingDest]bool)
	total := make(map[string]int)
	for _, d := range m.Dests {
		key := MappingDest{Subject: d.Subject, Cluster: d.Cluster}
		if seen[key] {
			return fmt.Errorf("duplicate entry for %q", d.Subject)
		}
		seen[key] = true
		total[d.Cluster] += d.Percent
		if total[d.Cluster] > 100 {
			return errors.New("total weight needs to be <= 100")
		}
		if _, err := NewTransform(m.Source, d.Subject); err != nil {
			return err
		}
	}
	return nil
}

// Mappings are an account's compiled subject mappings. They are immutable.
type Mappings struct {
	list     []Mapping // the mappings as configured
	rules    []mappingRule
	literals map[string]int // index in rules, by source subject, for sources without wildcards
	patterns []int          // indexes of the rules whose source has wildcards, in ascending order
}

// mappingRule is a compiled Mapping. If the weights add up to less than 100%, the remaining messages keep their
// subject. But if the rule lists its own source as a destination, the remaining messages are dropped.
type mappingRule struct {
	source         string
	dests          []weightedDest
	dropsRemainder bool
}

// weightedDest is a compiled destination. cumulativePercent is its own weight plus the weights of all earlier
// destinations.
type weightedDest struct {
	cumulativePercent int
	transform         *Transform
}

// NewMappings compiles the given mappings for a server in the named cluster; cluster is "" if the server is not in one.
// A message is mapped by the first rule that matches, and the result is not mapped again.
func NewMappings(list []Mapping, cluster string) (*Mappings, error) {
	if len(list) == 0 {
		return nil, nil
	}
	m := &Mappings{list: list, literals: make(map[string]int)}
	for _, entry := range list {
		r, err := newMappingRule(entry, cluster)
		if err != nil {
			return nil, err
		}
		i := len(m.rules)
		m.rules = append(m.rules, r)
		if HasWildcard(r.source) {
			m.patterns = append(m.patterns, i)
		} else if _, there := m.literals[r.source]; !there {
			m.literals[r.source] = i
		}
	}
	return m, nil
}

func newMappingRule(entry Mapping, cluster string) (mappingRule, error) {
	r := mappingRule{source: entry.Source}
	dests := destsOfCluster(entry.Dests, cluster)
	if len(dests) == 0 {
		dests = destsOfCluster(entry.Dests, "")
	}
	total := 0
	for _, d := range dests {
		t, err := NewTransform(entry.Source, d.Subject)
		if err != nil {
			return r, fmt.Errorf("mapping %q to %q: %w", entry.Source, d.Subject, err)
		}
		if d.Subject == entry.Source {
			r.dropsRemainder = true
		}
		total += d.Percent
		if total > 100 {
			return r, fmt.Errorf("mapping %q: total weight needs to be <= 100", entry.Source)
		}
		r.dests = append(r.dests, weightedDest{cumulativePercent: total, transform: t})
	}
	return r, nil
}

// destsOfCluster returns the destinations whose Cluster field equals cluster.
func destsOfCluster(dests []MappingDest, cluster string) []MappingDest {
	var list []MappingDest
	for _, d := range dests {
		if d.Cluster == cluster {
			list = append(list, d)
		}
	}
	return list
}

// List returns the mappings as they were configured, or nil if m is nil.
func (m *Mappings) List() []Mapping {
	if m == nil {
		return nil
	}
	return m.list
}

// Map applies the mappings to subj. It returns the new subject appended to dst, or subj itself if the subject is not
// rewritten. The second result reports whether a rule matched subj, and the third reports whether that rule drops the
// message.
func (m *Mappings) Map(dst, subj []byte) (to []byte, matched, lost bool) {
	r := m.find(subj)
	if r == nil {
		return subj, false, false
	}
	draw := 0
	if len(r.dests) != 1 || r.dests[0].cumulativePercent < 100 {
		draw = rand.IntN(100)
	}
	for _, d := range r.dests {
		if draw < d.cumulativePercent {
			return d.transform.Append(dst, subj), true, false
		}
	}
	return subj, true, r.dropsRemainder
}

// FindSource returns the source of the mapping that applies to subj, or "". m may be nil.
func (m *Mappings) FindSource(subj []byte) string {
	if m == nil {
		return ""
	}
	if r := m.find(subj); r != nil {
		return r.source
	}
	return ""
}

// FindRule returns the source of the mapping that applies to subj, or "", and the percentage of the messages that it
// maps to the given result. m may be nil.
func (m *Mappings) FindRule(subj, result []byte) (source string, percent int) {
	if m == nil {
		return "", 0
	}
	r := m.find(subj)
	if r == nil {
		return "", 0
	}
	before := 0
	for _, d := range r.dests {
		if string(d.transform.Append(nil, subj)) == string(result) {
			percent += d.cumulativePercent - before
		}
		before = d.cumulativePercent
	}
	return r.source, percent
}

// FindTransform returns the destination of a mapping that maps subj to result, or nil if there is none. m may be nil.
func (m *Mappings) FindTransform(subj, result []byte) *Transform {
	if m == nil {
		return nil
	}
	if r := m.find(subj); r != nil {
		for _, d := range r.dests {
			if string(d.transform.Append(nil, subj)) == string(result) {
				return d.transform
			}
		}
	}
	return nil
}

func (m *Mappings) find(subj []byte) *mappingRule {
	at, found := m.literals[string(subj)]
	for _, i := range m.patterns {
		if found && i > at {
			break
		}
		if Matches(subj, m.rules[i].source) {
			return &m.rules[i]
		}
	}
	if found {
		return &m.rules[at]
	}
	return nil
}
