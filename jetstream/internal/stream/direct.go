// Package direct answers direct gets, which read a stream's store outside its goroutine.
package stream

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// DirectQueueGroup makes a mirror share the requests for its origin, and copies those for their stream.
const DirectQueueGroup = "_sys_"

// maxMulti bounds the subjects that one request may have resolved. [J-20]
const maxMulti = 1024

// DirectRequest is a direct get as a client has sent it.
type DirectRequest struct {
	Last   []byte `json:"last,omitempty"` // from the subject: the last message of this one
	Reply  []byte `json:"reply"`
	Header []byte `json:"header,omitempty"`
	Body   []byte `json:"body,omitempty"`
	// Needs is how far the client's connection has written to the stream, zero if it has not.
	Needs core.Position `json:"needs"`
}

// DirectGet is a direct get on its way to a worker.
type DirectGet struct {
	DirectRequest
	Stream *Stream
	Caller rpc.Caller
	Held   bool // it has already waited for a replica that has what it needs

	snapshots uint32 // of the stream when Serve began
	refused   bool
}

// Serve answers one direct get. It returns false, and sends nothing, if the replica is behind what the
// get needs. [J-18] [JC-83] [jetstream-api.md 7]
func (g *DirectGet) Serve(p *core.Publisher) bool {
	if g.hasNeeds() {
		if g.snapshots = g.Stream.Snapshots(); !g.Stream.HasReached(g.Needs) {
			return false
		}
	}
	var q api.MsgGetRequest
	if why := g.parse(&q); why != "" {
		g.status(p, why)
		return true
	}
	switch {
	case len(q.MultiLast) > 0:
		g.sendLastOnes(p, &q)
	case q.Batch > 0:
		g.sendBatch(p, &q)
	default:
		g.sendOne(p, &q)
	}
	return true
}

func (g *DirectGet) hasNeeds() bool { return g.Needs != core.Position{} }

// parse reads the request and says what is wrong with it.
func (g *DirectGet) parse(q *api.MsgGetRequest) string {
	if api.CheckLevel(protocol.HeaderValue(g.Header, api.RequiredLevelHeader)) != nil {
		return "412 Required Api Level"
	}
	if len(g.Body) > 0 {
		if err := json.Unmarshal(g.Body, q); err != nil {
			return "408 Malformed Request"
		}
	}
	if len(g.Last) > 0 {
		if q.Selects() || q.Batch > 0 || q.UpToSeq > 0 || q.UpToTime != nil {
			return "408 Bad Request"
		}
		q.LastFor = string(g.Last)
		return ""
	}
	if len(g.Body) == 0 || !q.Selects() {
		return "408 Empty Request"
	}
	if q.Conflicts() {
		return "408 Bad Request"
	}
	return ""
}

// Fail answers with an error of the server.
func (g *DirectGet) Fail(p *core.Publisher, err error) { g.status(p, "500 "+err.Error()) }

// Refuse ends a get that no replica can answer now. Clients take the status for "no responders".
func (g *DirectGet) Refuse(p *core.Publisher) {
	if !g.refused {
		g.refused = true
		p.PublishAs(g.Stream.Env.Account, g.Reply, nil, nil, statusHeader("503 No Current Replica"), nil)
	}
}

func (g *DirectGet) status(p *core.Publisher, line string) { g.publish(p, statusHeader(line), nil) }

func statusHeader(line string) []byte { return []byte(api.HeaderVersion + " " + line + "\r\n\r\n") }

// publish sends a part of the response, unless a snapshot has begun to replace what it was read from.
func (g *DirectGet) publish(p *core.Publisher, header, payload []byte) {
	if g.hasNeeds() && g.snapshots != g.Stream.Snapshots() {
		g.Refuse(p)
		return
	}
	p.PublishAs(g.Stream.Env.Account, g.Reply, nil, nil, header, payload)
}

// sendOne sends one message.
func (g *DirectGet) sendOne(p *core.Publisher, q *api.MsgGetRequest) {
	var rec store.Record
	err := FindMessage(g.Stream.Messages, q, &rec)
	if g.Stream.AwaitCommitted() != nil { // it may have been taken back
		err = FindMessage(g.Stream.Messages, q, &rec)
	}
	if failure := store.ReadFailure(err); failure != nil {
		g.status(p, "500 "+failure.Error())
		return
	}
	if err != nil {
		g.status(p, "404 Message Not Found")
		return
	}
	g.send(p, q, &rec, "")
}

// send sends a message, with more headers behind those that all have.
func (g *DirectGet) send(p *core.Publisher, q *api.MsgGetRequest, rec *store.Record, more string) {
	var header []byte
	if !q.NoHeaders {
		header = AppendStoredHeader(nil, g.Stream.Name, rec)
		header = append(header[:len(header)-2], more+"\r\n"...)
	}
	g.publish(p, header, rec.Payload)
}

// byteBudget returns what one request may be sent.
func byteBudget(q *api.MsgGetRequest) int {
	if q.MaxBytes > 0 {
		return q.MaxBytes
	}
	return defaultDirectBytes
}

// defaultDirectBytes is what may be pending for a client.
const defaultDirectBytes = 64 << 20

// sendBatch sends messages in a row. [J-20]
func (g *DirectGet) sendBatch(p *core.Publisher, q *api.MsgGetRequest) {
	s, f := g.Stream, filterOf(q)
	var rec store.Record
	last, left, room := uint64(0), q.Batch, byteBudget(q)
	from := startSeq(s.Messages, q)
	for left > 0 && room > 0 {
		seq, err := s.Messages.Next(f, from, &rec)
		if errors.Is(err, store.ErrLost) {
			from = seq + 1
			continue
		}
		if g.endUnreadable(p, err) {
			return
		}
		if err != nil {
			break
		}
		g.send(p, q, &rec, fmt.Sprintf("Nats-Num-Pending: %d\r\nNats-Last-Sequence: %d\r\n", s.Messages.NumPending(f, seq+1), last))
		last, from = seq, seq+1
		left--
		room -= len(rec.Subject) + len(rec.Header) + len(rec.Payload)
	}
	if last == 0 {
		g.status(p, "404 Message Not Found")
		return
	}
	g.status(p, fmt.Sprintf("204 EOB\r\nNats-Num-Pending: %d\r\nNats-Last-Sequence: %d", s.Messages.NumPending(f, from), last))
}

// endUnreadable ends an answer of several messages with an error if one cannot be read at the moment,
// and reports whether it has.
func (g *DirectGet) endUnreadable(p *core.Publisher, err error) bool {
	unreadable := errors.Is(store.ReadFailure(err), store.ErrUnreadable)
	if unreadable {
		g.status(p, "500 "+store.ErrUnreadable.Error())
	}
	return unreadable
}

// sendLastOnes sends the last message of each subject.
func (g *DirectGet) sendLastOnes(p *core.Publisher, q *api.MsgGetRequest) {
	s := g.Stream
	upTo := q.UpToSeq
	if q.UpToTime != nil {
		upTo = s.Messages.SeqByTime(store.Nanos(*q.UpToTime))
		if upTo <= max(s.Messages.State().FirstSeq, 1) {
			g.status(p, "404 No Results")
			return
		}
		upTo--
	}
	last := s.Messages.State().LastSeq
	if upTo > last { // a copy that has not got there yet
		g.status(p, "404 No Results")
		return
	}
	if upTo == 0 {
		upTo = last
	}
	seqs, ok := s.Messages.LastSeqs(store.NewFilter(q.MultiLast...), upTo, maxMulti)
	if !ok {
		g.status(p, "413 Too Many Results")
		return
	}
	if len(seqs) == 0 {
		g.status(p, "404 No Results")
		return
	}
	for len(seqs) > 0 && seqs[0] < q.Seq {
		seqs = seqs[1:]
	}
	if q.Batch > 0 && len(seqs) > q.Batch {
		g.sendAll(p, q, seqs, q.Batch, upTo)
		return
	}
	g.sendAll(p, q, seqs, len(seqs), upTo)
}

func (g *DirectGet) sendAll(p *core.Publisher, q *api.MsgGetRequest, seqs []uint64, n int, upTo uint64) {
	s := g.Stream
	var rec store.Record
	last, room, sent := uint64(0), byteBudget(q), 0
	for i, seq := range seqs {
		if sent >= n || room <= 0 {
			break
		}
		sent++
		if err := s.Messages.Load(seq, &rec); g.endUnreadable(p, err) {
			return
		} else if err != nil {
			continue // removed meanwhile, or damaged
		}
		g.send(p, q, &rec, fmt.Sprintf("Nats-Num-Pending: %d\r\nNats-Last-Sequence: %d\r\n", len(seqs)-i-1, last))
		last = seq
		room -= len(rec.Subject) + len(rec.Header) + len(rec.Payload)
	}
	g.status(p, fmt.Sprintf("204 EOB\r\nNats-Num-Pending: %d\r\nNats-Last-Sequence: %d\r\nNats-UpTo-Sequence: %d", len(seqs)-sent, last, upTo))
}

// HaveSame reports whether a mirror has the messages of its origin and no others.
func HaveSame(mirror, origin *Stream) bool {
	a, b := mirror.Messages.State(), origin.Messages.State()
	return a.Messages == b.Messages && a.Bytes == b.Bytes && a.Subjects == b.Subjects && a.FirstSeq == b.FirstSeq && a.LastSeq == b.LastSeq
}
