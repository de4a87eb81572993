package process_test

import (
	"errors"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"
)

// judgeContents compares a settled stream with its ledger.
func (w *world) judgeContents(s *stream) {
	switch s.kind {
	case plain:
		has := w.readMessages(s)
		w.judgeMessages(s, s.ledger, has)
		for seq := range has {
			if s.ledger.isGone(seq) {
				w.fail("%v has message %d, whose removal was acknowledged", s, seq)
			}
		}
		w.judgeConsumers(s, has)
	case mirror:
		w.judgeMessages(s, s.origin.ledger, w.readMessages(s))
	case bucket:
		w.judgeValues(s)
	case objects:
		w.judgeObjects(s)
	}
}

// msgGetResponse is the response to STREAM.MSG.GET.
type msgGetResponse struct {
	Message struct {
		Seq  uint64
		Data []byte
	}
}

// getMessage asks the leader for a message. Its sequence is 0 if there is none.
func (a attempt) getMessage(stream string, request fields) (seq uint64, data string, err error) {
	var res msgGetResponse
	err = a.request(a.ctx, "STREAM.MSG.GET."+stream, request, &res)
	if code(err) == 10037 {
		err = nil
	}
	return res.Message.Seq, string(res.Message.Data), err
}

// readMessages returns all payloads by sequence. It asks for many at once, since each read waits for the replicas.
func (w *world) readMessages(s *stream) map[uint64]string {
	const width = 64
	var info streamInfo
	w.requestAPI(s, "STREAM.INFO."+s.name, nil, &info)
	has := map[uint64]string{}
	for from := max(info.State.FirstSeq, 1); from <= info.State.LastSeq; from += width {
		payloads := make([]string, min(width, info.State.LastSeq-from+1))
		w.retryRequest(s.account, s, "read "+s.name, func(a attempt) error {
			var readers errgroup.Group
			for i := range payloads {
				readers.Go(func() (err error) {
					_, payloads[i], err = a.getMessage(s.name, fields{"seq": from + uint64(i)})
					return err
				})
			}
			return readers.Wait()
		})
		for i, data := range payloads {
			if data != "" {
				has[from+uint64(i)] = data
			}
		}
	}
	return has
}

// judgeMessages expects each acknowledged message once. Publishes without a response may be stored too.
func (w *world) judgeMessages(s *stream, l *ledger, has map[uint64]string) {
	if l.reused != "" {
		w.fail("%v: %s", s, l.reused)
	}
	for _, seq := range l.present() {
		if has[seq] != l.stored[seq] {
			w.fail("%v has lost message %d: it has %.30q, acknowledged was %.30q", s, seq, has[seq], l.stored[seq])
		}
	}
	seen := map[string]uint64{}
	for seq, data := range has {
		if other, ok := seen[data]; ok {
			w.fail("%v has one message ID at %d and %d", s, other, seq)
		}
		seen[data] = seq
	}
}

// judgeConsumers expects that each consumer has exactly its unacknowledged messages left to deliver.
func (w *world) judgeConsumers(s *stream, has map[uint64]string) {
	var list struct{ Consumers []jetstream.ConsumerInfo }
	w.requestAPI(s, "CONSUMER.LIST."+s.name, nil, &list)
	var names []string
	for _, c := range list.Consumers {
		names = append(names, c.Name)
		open := 0
		for seq := range has {
			if !s.ledger.consumed[c.Name][seq] {
				open++
			}
		}
		if got := int(c.NumPending) + c.NumAckPending; got != open {
			w.fail("consumer %s of %v has %d pending and %d unacknowledged, want %d in all", c.Name, s, c.NumPending, c.NumAckPending, open)
		}
	}
	slices.Sort(names)
	if !slices.Equal(names, slices.Sorted(slices.Values(s.consumers))) {
		w.fail("%v has the consumers %q, want %q", s, names, s.consumers)
	}
}

func (w *world) judgeValues(s *stream) {
	for key, want := range s.ledger.values {
		var seq uint64
		var data string
		w.retryRequest(s.account, s, "read "+s.name, func(a attempt) (err error) {
			seq, data, err = a.getMessage(s.name, fields{"last_by_subj": "$KV." + s.bucketName() + "." + key})
			return err
		})
		if data != want.data && !(want.repeated && seq > want.revision) {
			w.fail("%v has lost %s: it has %.30q at %d, acknowledged was %.30q at %d", s, key, data, seq, want.data, want.revision)
		}
	}
}

func (w *world) judgeObjects(s *stream) {
	for name, want := range s.ledger.values {
		w.retryRequest(s.account, s, "get from "+s.name, func(a attempt) error {
			store, err := a.ObjectStore(a.ctx, s.bucketName())
			if err != nil {
				return err
			}
			data, err := store.GetString(a.ctx, name)
			if errors.Is(err, jetstream.ErrObjectNotFound) || (err == nil && data != want.data) {
				w.fail("%v has lost object %s: %d of %d bytes, %v", s, name, len(data), len(want.data), err)
			}
			return err
		})
	}
}
