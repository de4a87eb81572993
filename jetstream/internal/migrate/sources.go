package migrate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/source"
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

// addFromNATSSourcesFile adds the source positions that nats-server 2.15 and later save in a file. That file is the
// only record of a position once the sourced messages have been removed, as happens in a work queue.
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
	old, isKnown := (*p)[name]
	isUpdate := isKnown && at.RecordedAtSeq >= old.RecordedAtSeq
	if isUpdate || (!isKnown && fits) {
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
func (p sourcePositions) resumeState(cfg *api.StreamSource) store.ConsumerState {
	name, transforms := headers.QualifyName(cfg), source.NormalTransforms(cfg)
	var ofAll, ofOne sourcePosition
	for key, at := range p {
		switch listed := parseTransforms(key, name); {
		case slices.Equal(listed, transforms):
			ofAll = laterPosition(ofAll, at)
		case len(listed) == 1 && slices.Contains(transforms, listed[0]): // midge names only the filter that has matched
			ofOne = laterPosition(ofOne, at)
		}
	}
	// nats-server 2.9 writes only the name.
	at := store.SeqPair{Stream: cmp.Or(ofAll.Seq, ofOne.Seq, p[name].Seq, p[cfg.Name].Seq)}
	return store.ConsumerState{Delivered: at, AckFloor: at}
}

// resumeRestored is resumeState for one of the sources of a restored stream. Earlier releases have written the plain
// name of an external origin. Such a position is the source's own unless another source has that name too.
func (p sourcePositions) resumeRestored(cfg *api.StreamSource, all []*api.StreamSource) store.ConsumerState {
	state := p.resumeState(cfg)
	hasNamesake := slices.ContainsFunc(all, func(other *api.StreamSource) bool {
		isOtherOrigin := other.Name == cfg.Name && headers.QualifyName(other) != headers.QualifyName(cfg)
		return isOtherOrigin && slices.ContainsFunc(source.NormalTransforms(other), func(t api.SubjectTransform) bool {
			return slices.Contains(source.NormalTransforms(cfg), t)
		})
	})
	if state.Delivered.Stream > 0 || hasNamesake {
		return state
	}
	plain := *cfg
	plain.External = nil
	return p.resumeState(&plain)
}

// laterPosition returns the position that was recorded later. It may be the lower one, if the origin was recreated.
func laterPosition(a, b sourcePosition) sourcePosition {
	if cmp.Or(cmp.Compare(a.RecordedAtSeq, b.RecordedAtSeq), cmp.Compare(a.Seq, b.Seq)) > 0 {
		return a
	}
	return b
}

// parseTransforms returns the filters and destinations in a key of sourcePositions, as source.NormalTransforms does. It
// returns nil if the key has none, or is not about the named origin.
func parseTransforms(key, name string) []api.SubjectTransform {
	f := strings.Split(key, " ")
	if len(f) != 3 || f[0] != name {
		return nil
	}
	filters, dests := strings.Split(f[1], "\f"), strings.Split(f[2], "\f")
	if len(filters) != len(dests) {
		return nil
	}
	var cfg api.StreamSource
	for i, filter := range filters {
		t := api.SubjectTransform{Source: filter, Destination: dests[i]}
		if t.Destination == ">" {
			t.Destination = ""
		}
		cfg.SubjectTransforms = append(cfg.SubjectTransforms, t)
	}
	return source.NormalTransforms(&cfg)
}
