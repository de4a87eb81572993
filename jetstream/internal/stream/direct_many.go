package stream

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

const (
	// maxMultiLast is the maximum number of subjects that one multi_last request may match. [J-20]
	maxMultiLast = 1024
	// maxViewBytes limits the memory of a view, and so the size of a response. It equals the amount of data that a
	// server buffers for a slow client.
	maxViewBytes = 64 << 20
	// viewMessageBytes is the memory that a view takes for a message, apart from the subject, header and payload.
	viewMessageBytes = 48
	// maxViewAttempts is how often a view is read on the stream's goroutine if the commits that it waits for fail.
	maxViewAttempts = 3

	statusNoResults = "404 No Results"
)

// view is the result of a direct get of several messages: what the stream held at one moment. It is read completely
// before anything is sent, because a read that a removal has disturbed must be corrected. [J-20]
type view struct {
	status     string // the status line that is sent instead of any messages, or ""
	messages   []viewMessage
	bytes      int    // total size of the subjects, headers and payloads in messages
	numPending uint64 // number of matching messages after the last one in messages
	upTo       uint64 // the upper bound of a multi_last request
	nextSeq    uint64 // the sequence at which a batch request has stopped reading
	// isExact is set if the read is known to have missed nothing, even if messages were removed while it ran.
	isExact bool
}

// viewMessage is a compact copy of a store.Record.
type viewMessage struct {
	seq                   uint64
	time                  int64
	subjectEnd, headerEnd int32  // offsets in data
	data                  []byte // subject, header and payload
}

// sendMany responds to a batch or multi_last request with messages, followed by an end-of-batch status.
func (g *DirectGet) sendMany(p *core.Publisher, q *api.MsgGetRequest) {
	installs := g.Stream.SnapshotInstallCount()
	v, err := g.Stream.readConsistentView(q)
	if g.checkInterrupted() {
		return
	}
	if err != nil || installs != g.Stream.SnapshotInstallCount() {
		g.RespondNoCurrentReplica(p)
		return
	}
	if v.status != "" {
		g.sendStatus(p, v.status)
		return
	}
	last := uint64(0)
	var header []byte
	for i, m := range v.messages {
		rec := store.Record{Seq: m.seq, Time: m.time, Subject: m.data[:m.subjectEnd], Header: m.data[m.subjectEnd:m.headerEnd], Payload: m.data[m.headerEnd:]}
		pending := v.numPending + uint64(len(v.messages)-i-1)
		if !q.NoHeaders {
			header = appendBatchHeader(header[:0], g.Stream.Name, &rec, pending, last)
		}
		g.publish(p, header, rec.Payload)
		last = m.seq
	}
	end := fmt.Sprintf("204 EOB\r\nNats-Num-Pending: %d\r\nNats-Last-Sequence: %d", v.numPending, last)
	if len(q.MultiLast) > 0 {
		end += fmt.Sprintf("\r\nNats-UpTo-Sequence: %d", v.upTo)
	}
	g.sendStatus(p, end)
}

// appendBatchHeader is appendStoredHeader for one of several messages. lastSeq is the sequence of the one before.
func appendBatchHeader(b []byte, stream string, m *store.Record, numPending, lastSeq uint64) []byte {
	b = appendStoredHeader(b, stream, m)
	b = b[:len(b)-len("\r\n")]
	b = strconv.AppendUint(append(b, "Nats-Num-Pending: "...), numPending, 10)
	b = strconv.AppendUint(append(b, "\r\nNats-Last-Sequence: "...), lastSeq, 10)
	return append(b, "\r\n\r\n"...)
}

// readConsistentView returns a view of committed messages. It first reads while the stream goes on writing. Appends
// cannot disturb that read, but removals can, such as that of a key's old value. It then corrects the view on the
// stream's goroutine, where nothing changes, and reads only the messages that it lacks. Repeating the concurrent read
// instead might never end on a busy stream.
func (s *Stream) readConsistentView(q *api.MsgGetRequest) (v view, err error) {
	f := viewFilter(q)
	before := s.Messages.State()
	v = readView(s.Messages, q, f, &before, &view{})
	after := s.Messages.State()
	nothingRemoved := after.LastSeq-after.Messages == before.LastSeq-before.Messages
	wasRemoving := s.isRemoving.Load() // the view may then have messages that a long removal had yet to reach
	isCommitted := s.AwaitCommitted() == nil
	if isCommitted && !wasRemoving && (v.isExact || nothingRemoved) {
		return v, nil
	}
	earlier := v
	if !isCommitted || v.status != "" {
		earlier = view{}
	}
	for range maxViewAttempts {
		err = s.RunAndAwaitCommit(func() { v = readView(s.Messages, q, f, new(s.Messages.State()), &earlier) }, nil)
		if err == nil {
			break
		}
		earlier = view{} // the commit has failed, so the view may hold messages that were rolled back
	}
	return v, err
}

// viewFilter returns the subject filter of a batch or multi_last request.
func viewFilter(q *api.MsgGetRequest) *store.Filter {
	if len(q.MultiLast) > 0 {
		// To a store, an empty subject means all subjects.
		return store.NewFilter(slices.DeleteFunc(slices.Clone(q.MultiLast), func(s string) bool { return s == "" })...)
	}
	if q.NextFor == "" {
		return store.NewFilter() // unlike nil, this lets the store read ahead
	}
	return store.NewFilter(q.NextFor)
}

// readView reads the messages that q asks for, whose filter is f. start is the state of the store at the start of the
// read. The messages of the earlier view, which may be empty, are not read again.
func readView(messages store.TimedStream, q *api.MsgGetRequest, f *store.Filter, start *store.State, earlier *view) (v view) {
	if len(q.MultiLast) > 0 {
		v.readLastMessages(messages, q, f, start, earlier)
	} else {
		v.readBatch(messages, q, f, start, earlier)
	}
	return v
}

// addUnlessRemoved adds the messages of an earlier view that the store still has.
func (v *view) addUnlessRemoved(messages store.TimedStream, earlier []viewMessage) {
	seqs := make([]uint64, len(earlier))
	for i := range earlier {
		seqs[i] = earlier[i].seq
	}
	seqs = messages.DropRemoved(seqs)
	v.messages = slices.Grow(v.messages, len(earlier))
	for _, m := range earlier {
		if len(seqs) > 0 && seqs[0] == m.seq {
			seqs = seqs[1:]
			v.addCopy(m)
		}
	}
}

// readBatch reads consecutive matching messages. It skips damaged ones.
func (v *view) readBatch(messages store.TimedStream, q *api.MsgGetRequest, f *store.Filter, start *store.State, earlier *view) {
	from := max(requestStartSeq(messages, q), start.FirstSeq)
	v.addUnlessRemoved(messages, earlier.messages)
	var rec store.Record
	next, atEnd := max(from, earlier.nextSeq), false
	for !atEnd && !v.isFull(q) {
		switch seq, err := messages.Next(f, next, &rec); {
		case err == nil:
			v.add(&rec)
			next = seq + 1
		case errors.Is(err, store.ErrLost):
			next = seq + 1
		case store.ReadFailure(err) != nil:
			v.status = "500 " + store.ErrUnreadable.Error()
			return
		default:
			atEnd = true
		}
	}
	if len(v.messages) == 0 {
		v.status = statusNotFound
		return
	}
	v.nextSeq = next
	if !atEnd {
		v.numPending = messages.NumPending(f, next)
	}
	// An unbroken run of the messages that existed at the start is exact. This spares a stream that removes its oldest
	// messages all the time.
	end := start.LastSeq + 1
	isUnbroken := next-from == uint64(len(v.messages))
	v.isExact = isUnbroken && (next == end || (next < end && !atEnd))
}

// readLastMessages reads the last message of each subject that matches q.MultiLast.
func (v *view) readLastMessages(messages store.TimedStream, q *api.MsgGetRequest, f *store.Filter, start *store.State, earlier *view) {
	// A time and the sequences below it are looked up in two steps, between which a message may be replaced.
	v.isExact = q.UpToTime == nil
	var seqs []uint64
	seqs, v.upTo, v.status = findLastSeqs(messages, q, f, start)
	if v.status != "" {
		return
	}
	first, _ := slices.BinarySearch(seqs, q.Seq)
	var rec store.Record
	for seqs = seqs[first:]; len(seqs) > 0 && !v.isFull(q); seqs = seqs[1:] {
		if i, ok := slices.BinarySearchFunc(earlier.messages, seqs[0], func(m viewMessage, seq uint64) int { return cmp.Compare(m.seq, seq) }); ok {
			v.addCopy(earlier.messages[i])
			continue
		}
		err := messages.Load(seqs[0], &rec)
		if failure := store.ReadFailure(err); failure != nil {
			// Without the message, the subject would seem not to exist.
			v.status = "500 " + failure.Error()
			return
		}
		if err != nil {
			v.isExact = false
			continue
		}
		v.add(&rec)
	}
	v.numPending = uint64(len(seqs))
}

// findLastSeqs returns the sequences that a multi_last request selects and their upper bound, or else a status line.
func findLastSeqs(messages store.TimedStream, q *api.MsgGetRequest, f *store.Filter, start *store.State) (seqs []uint64, upTo uint64, status string) {
	if len(f.Subjects()) == 0 || q.UpToSeq > start.LastSeq {
		return nil, 0, statusNoResults
	}
	upTo = q.UpToSeq
	if q.UpToTime != nil {
		upTo = messages.SeqAfterTime(store.Nanos(*q.UpToTime))
		if upTo <= max(start.FirstSeq, 1) {
			return nil, 0, statusNoResults
		}
		upTo--
	}
	// A request without a bound is not bounded by start.LastSeq, because a subject's only message may be newer by now.
	seqs, ok := messages.LastSeqs(f, upTo, maxMultiLast)
	switch {
	case !ok:
		return nil, 0, "413 Too Many Results"
	case hasLostLastMessage(messages, f, upTo):
		return nil, 0, "500 " + store.ErrLost.Error()
	case len(seqs) == 0:
		return nil, 0, statusNoResults
	case upTo == 0:
		upTo = max(start.LastSeq, seqs[len(seqs)-1])
	}
	return seqs, upTo, ""
}

// hasLostLastMessage reports whether the last message of a subject that matches f was lost to damage.
func hasLostLastMessage(messages store.TimedStream, f *store.Filter, upTo uint64) bool {
	files, ok := messages.(*file.Store)
	return ok && files.HasLostLastMessage(f, upTo)
}

// add appends a copy of a message to the view.
func (v *view) add(rec *store.Record) {
	data := slices.Concat(rec.Subject, rec.Header, rec.Payload)
	v.addCopy(viewMessage{
		seq: rec.Seq, time: rec.Time, subjectEnd: int32(len(rec.Subject)), headerEnd: int32(len(data) - len(rec.Payload)), data: data,
	})
}

func (v *view) addCopy(m viewMessage) {
	v.messages = append(v.messages, m)
	v.bytes += len(m.data)
}

// isFull reports whether the view has reached a limit of the request or of the server.
func (v *view) isFull(q *api.MsgGetRequest) bool {
	hasBatch := q.Batch > 0 && len(v.messages) >= q.Batch
	hasMaxBytes := q.MaxBytes > 0 && v.bytes >= q.MaxBytes
	return hasBatch || hasMaxBytes || v.bytes+len(v.messages)*viewMessageBytes >= memlimit.Cap(maxViewBytes, 16)
}
