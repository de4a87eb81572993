package simulation

import (
	"cmp"
	"fmt"
	"strconv"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/kvmodel"
)

var bucketKeys = []string{"a", "b", "c"}

// revisions holds the highest revision of each key, by the key's subject.
type revisions struct {
	mu      sync.Mutex
	highest map[string]uint64
}

// raise records a revision, and returns the highest.
func (r *revisions) raise(subject string, revision uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.highest == nil {
		r.highest = make(map[string]uint64)
	}
	r.highest[subject] = max(r.highest[subject], revision)
	return r.highest[subject]
}

func (r *revisions) get(subject string) uint64 { return r.raise(subject, 0) }

func (r *round) keySubject(key string) string { return fmt.Sprintf("$KV.B%d.%s", r.number, key) }

// useBucket carries out a step on a key, with the requests that a key-value client sends.
func (r *round) useBucket(p *process, s step) certainty {
	subject := r.keySubject(s.key)
	op, m := kvmodel.Operation{Key: s.key, Write: true, Value: s.token}, newMessage(subject, s)
	switch s.action {
	case getKeyDirectly:
		return r.checkDirectGet(p, subject)
	case getKey:
		op, m = kvmodel.Operation{Key: s.key}, apiRequest("STREAM.MSG.GET."+r.names[bucket], object{"last_by_subj": subject})
	case deleteKey:
		op.Value, m.Data = "", nil
		m.Header.Set("KV-Operation", "DEL")
	case updateKey:
		op.Last = r.seen.get(subject)
		if op.Last > 0 {
			m.Header.Set(nats.ExpectedLastSubjSeqHdr, fmt.Sprint(op.Last))
		}
	}
	return r.keys[s.key].record(p.name, op, op.Write, func() (any, certainty, string) {
		resp := r.send(p.app.Load(), m)
		out := kvmodel.Outcome{Unknown: resp.certainty != definite, Refused: resp.Error.Code == wrongLastSequence}
		out.Value, out.Revision = tokenOf(resp.Message.Data), cmp.Or(resp.Seq, resp.Message.Seq)
		isExpected := out.Unknown || out.Refused || resp.Error.Code == 0 || resp.Error.Code == messageNotFound
		if !isExpected {
			r.fail("%s of %s at %s: %s", s.action, subject, p.name, resp.problem)
		}
		if op.Value != "" || out.Value != "" { // the model does not learn the revision of a deletion from a read
			r.seen.raise(subject, out.Revision)
		}
		p.ownWrites.raise(subject, resp.Seq)
		return out, resp.certainty, cmp.Or(resp.problem, fmt.Sprintf("%+v", out.Entry))
	})
}

// checkDirectGet checks that a direct get sees the writes of its own connection. It is no part of the key's history,
// because it may miss those of other connections.
func (r *round) checkDirectGet(p *process, subject string) certainty {
	nc, written := p.app.Load(), p.ownWrites.get(subject)
	if nc == nil {
		return noEffect
	}
	m, err := nc.RequestMsg(apiRequest("DIRECT.GET."+r.names[bucket]+"."+subject, nil), requestTimeout)
	if err != nil {
		return noEffect
	}
	if status := m.Header.Get("Status"); status != "" && status != "404" {
		return noEffect
	}
	if got, _ := strconv.ParseUint(m.Header.Get(nats.JSSequence), 10, 64); got < written {
		r.fail("a direct get of %s at %s returns revision %d, after revision %d was acknowledged to its connection", subject, p.name, got, written)
	}
	return definite
}
