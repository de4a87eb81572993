package natsstore

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/test/reference/samples"
)

// expectedSample is a sample's expect.json.
type expectedSample struct {
	Key      string
	Accounts map[string][]expectedStream
}

type expectedStream struct {
	Name     string
	Messages []struct {
		Seq                   uint64
		Subject               string
		Time                  time.Time
		Headers, Data, SHA256 string
		Size                  int
	}
	State struct {
		LastSeq uint64 `json:"last_seq"`
	}
	Consumers []struct {
		Name          string
		Delivered     position
		AckFloor      position `json:"ack_floor"`
		NumAckPending int      `json:"num_ack_pending"`
		Outstanding   map[uint64]uint64
	}
}

type position struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// eachStore runs a subtest for each store that a single real server wrote.
func eachStore(t *testing.T, test func(t *testing.T, sample samples.Sample, want *expectedSample)) {
	samples.Each(t, func(t *testing.T, sample samples.Sample) {
		var want expectedSample
		sample.DecodeExpectation(t, &want)
		test(t, sample, &want)
	}, samples.Store)
}

// message is a message that was read from a sample stream.
type message struct {
	subject, header, payload string
	time                     int64
}

// readAll collects the messages of a stream and its last sequence.
func readAll(t *testing.T, s *Stream) (map[uint64]message, uint64) {
	t.Helper()
	return readFrom(t, s, 0)
}

func readFrom(t *testing.T, s *Stream, block int) (map[uint64]message, uint64) {
	t.Helper()
	all, last := map[uint64]message{}, uint64(0)
	err := s.Visit(block, &Visitor{
		Message: func(m *store.Record) error {
			all[m.Seq] = message{string(m.Subject), string(m.Header), string(m.Payload), m.Time}
			return nil
		},
		Deleted: func(seq uint64) error { delete(all, seq); return nil },
		Block:   func(_ int, seq uint64, _ int64) error { last = seq; return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return all, last
}

func compareStream(t *testing.T, want *expectedStream, all map[uint64]message, last uint64, more bool) {
	t.Helper()
	for _, w := range want.Messages {
		got, ok := all[w.Seq]
		if !ok {
			t.Errorf("%s: message %d is missing", want.Name, w.Seq)
			continue
		}
		data := got.payload
		if w.SHA256 != "" {
			w.Data, data = w.SHA256, fmt.Sprintf("%x", sha256.Sum256([]byte(data)))
		}
		if got.subject != w.Subject || got.header != w.Headers || data != w.Data || got.time != w.Time.UnixNano() {
			t.Errorf("%s: message %d is %+v, want %+v", want.Name, w.Seq, got, w)
		}
	}
	if extra := len(all) - len(want.Messages); extra > 0 {
		if !more {
			t.Errorf("%s: %d messages too many", want.Name, extra)
		} else {
			t.Logf("%s: %d messages more than the server has", want.Name, extra)
		}
	}
	if last < want.State.LastSeq {
		t.Errorf("%s: last sequence %d, want %d", want.Name, last, want.State.LastSeq)
	}
}

// Each sample has the contents that its server reported.
func TestSamples(t *testing.T) {
	eachStore(t, func(t *testing.T, sample samples.Sample, want *expectedSample) {
		root := os.DirFS(filepath.Join(sample.Dir, "jetstream"))
		for account, streams := range want.Accounts {
			for i := range streams {
				w := &streams[i]
				s, err := OpenStream(root, Ref{account, w.Name}, Keys{want.Key})
				if err != nil {
					t.Errorf("%s: %v", w.Name, err)
					continue
				}
				if s.ConfigErr != nil && !strings.Contains(sample.Name, "lostkey") {
					t.Errorf("%s: %v", w.Name, s.ConfigErr)
				}
				all, last := readAll(t, s)
				compareStream(t, w, all, last, strings.Contains(sample.Name, "killed") || strings.Contains(sample.Name, "torn"))
				for _, n := range s.Notes {
					t.Logf("%s: %s", w.Name, n)
				}
				compareConsumers(t, w, s)
			}
		}
	})
}

func compareConsumers(t *testing.T, want *expectedStream, s *Stream) {
	t.Helper()
	got := map[string]Consumer{}
	for _, c := range s.Consumers {
		got[c.Name] = c
	}
	for _, w := range want.Consumers {
		c, ok := got[w.Name]
		if !ok || c.Err != nil {
			t.Errorf("%s > %s: %v", want.Name, w.Name, c.Err)
			continue
		}
		st := c.State
		if st == nil {
			st = new(store.ConsumerState)
		}
		if position(st.Delivered) != w.Delivered || position(st.AckFloor) != w.AckFloor || st.NumPending() != w.NumAckPending {
			t.Errorf("%s > %s: delivered %v, floor %v, %d pending, want %v, %v, %d",
				want.Name, w.Name, st.Delivered, st.AckFloor, st.NumPending(), w.Delivered, w.AckFloor, w.NumAckPending)
		}
		for seq, n := range w.Outstanding {
			if _, ok := st.GetPending(seq); !ok || max(st.Redelivered[seq], 1) != n {
				t.Errorf("%s > %s: message %d is pending: %v, delivered %d times, want %d", want.Name, w.Name, seq, ok, st.Redelivered[seq], n)
			}
		}
	}
}

// List finds the streams that the server reported.
func TestListFindsStreamsOfEachAccount(t *testing.T) {
	eachStore(t, func(t *testing.T, sample samples.Sample, want *expectedSample) {
		list, err := List(os.DirFS(filepath.Join(sample.Dir, "jetstream")))
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for _, streams := range want.Accounts {
			n += len(streams)
		}
		if len(list) != n {
			t.Errorf("%d streams are listed, want %d: %v", len(list), n, list)
		}
	})
	if list, err := List(os.DirFS(t.TempDir())); err != nil || len(list) != 0 {
		t.Errorf("an empty directory has %v, %v", list, err)
	}
	if _, err := fs.ReadDir(os.DirFS(t.TempDir()), "missing"); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}
