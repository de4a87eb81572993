package migrate

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// sourcePositions record how far other streams have been sourced into this one, keyed as in the headers of
// sourced messages: stream, filters and destinations.
type sourcePositions map[string]sourcePosition

type sourcePosition struct {
	Seq  uint64 `json:"seq"`
	From uint64 `json:"from"` // headers of messages before this sequence are older
}

// Limits on the positions that headers can add: their number, and the size of their keys.
const (
	maxSourcePositions = 10_000
	maxSourceKeyBytes  = 16 << 20
)

// addSaved adds the positions that nats-server saves since 2.15. They are all that is left when the sourced
// messages have been removed, as in a work queue.
func (p *sourcePositions) addSaved(s *natsstore.Stream) {
	for _, src := range s.Sources {
		p.set(src.Name, sourcePosition{src.Seq, s.SourcesUntil})
	}
}

func (p *sourcePositions) set(name string, at sourcePosition) {
	if *p == nil {
		*p = make(sourcePositions)
	}
	fits := len(*p) < maxSourcePositions && len(*p)*len(name) < maxSourceKeyBytes
	if old, ok := (*p)[name]; ok && at.From >= old.From || !ok && fits {
		(*p)[strings.Clone(name)] = at // do not retain the whole header
	}
}

// noteMessage reads a message's source header: stream and sequence, since 2.10 also filter and
// destination, since 2.15 subject and origin, separated by blanks. Several filters or destinations
// are separated by form feeds. [jetstream-api.md 9]
func (p *sourcePositions) noteMessage(m *store.Record) {
	v := protocol.HeaderValue(m.Header, "Nats-Stream-Source")
	if v == nil {
		return
	}
	f := strings.Split(string(v), " ")
	if len(f) < 2 {
		return
	}
	seq, err := strconv.ParseUint(f[1], 10, 64)
	if err != nil {
		return
	}
	name := f[0]
	if len(f) >= 4 {
		name = strings.Join([]string{f[0], f[2], f[3]}, " ")
	}
	p.set(name, sourcePosition{seq, m.Seq})
}

// state returns the position from which a source resumes. If two servers both have a stream of that name,
// their positions cannot be told apart and the lower one is used: a duplicate is better than a gap.
func (p sourcePositions) state(cfg *api.StreamSource) store.ConsumerState {
	filters, dests := cmp.Or(cfg.FilterSubject, ">"), ">"
	if len(cfg.SubjectTransforms) > 0 {
		var from, to []string
		for _, t := range cfg.SubjectTransforms {
			from, to = append(from, cmp.Or(t.Source, ">")), append(to, cmp.Or(t.Destination, ">"))
		}
		filters, dests = strings.Join(from, "\f"), strings.Join(to, "\f")
	}
	lowest := uint64(0)
	for _, rest := range []string{" " + filters + " " + dests, ""} { // the second is that of 2.9
		for key, at := range p {
			name, ok := strings.CutSuffix(key, rest)
			name, _, external := strings.Cut(name, ":")
			if ok && name == cfg.Name && external == (cfg.External != nil && rest != "") && (lowest == 0 || at.Seq < lowest) {
				lowest = at.Seq
			}
		}
		if lowest > 0 {
			break
		}
	}
	at := store.SeqPair{Stream: lowest}
	return store.ConsumerState{Delivered: at, AckFloor: at}
}
