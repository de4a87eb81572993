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

// sourcePositions records how far a stream has read each of its sources. A key identifies a source as the
// Nats-Stream-Source header does: by the origin's name, the subject filters and the destinations of the subject
// transforms.
type sourcePositions map[string]sourcePosition

type sourcePosition struct {
	Seq           uint64 `json:"seq"`  // the origin's sequence of the last message that was sourced
	RecordedAtSeq uint64 `json:"from"` // this stream's own sequence when Seq was recorded; earlier messages leave Seq unchanged
}

// Limits on the number of source positions and on the total size of their keys, which come from message headers.
const (
	maxSourcePositions = 10_000
	maxSourceKeyBytes  = 16 << 20
)

// addFromNATSSourcesFile adds the source positions that nats-server 2.15 and later save in a file. That file is the only record of
// a position once the sourced messages have been removed, as happens in a work queue.
func (p *sourcePositions) addFromNATSSourcesFile(s *natsstore.Stream) {
	for _, src := range s.Sources {
		p.set(src.Name, sourcePosition{src.Seq, s.SourcesUntil})
	}
}

func (p *sourcePositions) set(name string, at sourcePosition) {
	if *p == nil {
		*p = make(sourcePositions)
	}
	fits := len(*p) < maxSourcePositions && len(*p)*len(name) < maxSourceKeyBytes
	if old, ok := (*p)[name]; (ok && at.RecordedAtSeq >= old.RecordedAtSeq) || (!ok && fits) {
		// Clone the name, so that the key does not keep the whole header in memory.
		(*p)[strings.Clone(name)] = at
	}
}

// addFromMessage records the position in a message's Nats-Stream-Source header, if it has one. The header's fields are
// separated by spaces: the origin's name and sequence; since nats-server 2.10 also the filter and destination; since
// 2.15 also the subject and the origin's identity. Multiple filters or destinations are separated by form feeds.
// [jetstream-api.md 9]
func (p *sourcePositions) addFromMessage(m *store.Record) {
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

// resumeState returns the position at which the source described by cfg resumes, in the form of a consumer state.
// Several external origins may have the same stream name, and their positions cannot be told apart. resumeState then
// uses the lowest position, because duplicate messages are better than lost ones.
func (p sourcePositions) resumeState(cfg *api.StreamSource) store.ConsumerState {
	filters, dests := cmp.Or(cfg.FilterSubject, ">"), ">"
	if len(cfg.SubjectTransforms) > 0 {
		var from, to []string
		for _, t := range cfg.SubjectTransforms {
			from, to = append(from, cmp.Or(t.Source, ">")), append(to, cmp.Or(t.Destination, ">"))
		}
		filters, dests = strings.Join(from, "\f"), strings.Join(to, "\f")
	}
	lowest := uint64(0)
	// Try the key with filters and destinations first, and then the bare name that nats-server 2.9 writes.
	for _, rest := range []string{" " + filters + " " + dests, ""} {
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
