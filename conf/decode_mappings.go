package conf

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// parsePercent parses a percentage such as "50" or "50%".
func parsePercent(s string) (int, error) {
	return strconv.Atoi(strings.TrimSuffix(strings.TrimSpace(s), "%"))
}

// decodeMappings decodes subject mappings.
func (d *decoder) decodeMappings(f *field) []*Mapping {
	t, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "Expected account mappings to be a map/struct, got %v", f.Node.PlainValue())
		return nil
	}
	var list []*Mapping
	for _, e := range t.EffectiveFields() {
		if !subject.Valid(e.Key) {
			d.fail(e.Pos, "Subject %q is not a valid subject", e.Key)
			continue
		}
		m := &Mapping{Source: e.Key, Pos: Pos(e.Pos)}
		switch v := e.Node.Value.(type) {
		case string:
			m.Destinations = []MapDest{{Subject: v, Weight: 100}}
		case []*node:
			for _, n := range v {
				t, ok := n.Value.(*tree)
				if !ok {
					d.fail(n.ErrorPos(), "Expected an entry for the mapping destination")
					continue
				}
				d.decodeMapDest(m, t, e)
			}
		case *tree:
			d.decodeMapDest(m, v, e)
		default:
			d.fail(e.Pos, "Expected an entry for the mapping destination")
			continue
		}
		d.checkMapping(m, e.Pos)
		list = append(list, m)
	}
	return list
}

// decodeMapDest decodes a mapping destination that is written as a map, and adds it to m. The map must include a
// weight.
func (d *decoder) decodeMapDest(m *Mapping, t *tree, e *field) {
	dest, weighted := MapDest{}, false
	decodeBlock(d, optionDecoders[MapDest]{
		"destination": stringOption(func(m *MapDest) *string { return &m.Subject }),
		"dest":        stringOption(func(m *MapDest) *string { return &m.Subject }),
		"cluster":     stringOption(func(m *MapDest) *string { return &m.Cluster }),
		"weight": func(d *decoder, m *MapDest, f *field) {
			weighted = true
			w, err := parseWeight(f.Node.Value)
			if err != nil {
				d.fail(f.Pos, "Invalid weight %v for mapping destination", err)
			}
			m.Weight = w
		},
	}, &dest, t, "Unknown field %q for mapping destination")
	if !weighted {
		d.fail(e.Pos, "Missing weight for mapping destination %q", dest.Subject)
		return
	}
	m.Destinations = append(m.Destinations, dest)
}

// parseWeight parses the weight of a mapping destination, a percentage from 0 to 100. The error text consists only of
// the invalid value or its type, for the caller to insert into a message.
func parseWeight(v any) (uint8, error) {
	var n int64
	switch v := v.(type) {
	case int64:
		n = v
	case string:
		p, err := parsePercent(v)
		if err != nil {
			return 0, fmt.Errorf("%q", v)
		}
		n = int64(p)
	default:
		return 0, errors.New(typeName(v))
	}
	if n < 0 || n > 100 {
		return 0, fmt.Errorf("%d", n)
	}
	return uint8(n), nil
}

// checkMapping reports the first invalid destination of m.
func (d *decoder) checkMapping(m *Mapping, at position) {
	rule := subject.Mapping{Source: m.Source}
	for _, dest := range m.Destinations {
		expanded, err := subject.ExpandAccountHashes(dest.Subject, "account", "")
		if err != nil {
			return // runFinalChecks reports it
		}
		rule.Dests = append(rule.Dests, subject.MappingDest{Subject: expanded, Percent: int(dest.Weight), Cluster: dest.Cluster})
	}
	if err := rule.Check(); err != nil {
		to := ""
		if len(m.Destinations) == 1 {
			to = fmt.Sprintf(" to %q", m.Destinations[0].Subject)
		}
		d.fail(at, "Error adding mapping for %q%s : %v", m.Source, to, err)
	}
}
