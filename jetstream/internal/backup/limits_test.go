package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// The tests in this file hold the limits of Read against what Write can produce. [J-121]

const testMaxPayload = 1 << 20

// roundTrip writes an archive and reads it, and fails the test unless it has the same consumers. It returns the
// messages.
func roundTrip(t *testing.T, c *Contents) (messages []store.Record) {
	t.Helper()
	c.APIState = &api.StreamState{Messages: c.State.Messages}
	var archive bytes.Buffer
	if err := errors.Join(c.CheckRestorable(), Write(&archive, c)); err != nil {
		t.Fatal(err)
	}
	var consumers []Consumer
	_, err := Read(&archive, new(MemoryPool).NewReservation(), &Visitor{
		MaxPayload:        testMaxPayload,
		Message:           func(m *store.Record) error { messages = append(messages, *m); return nil },
		CountStored:       func() uint64 { return uint64(len(messages)) },
		CheckMessageCount: func(uint64) error { return nil },
		Consumer:          func(c *Consumer) error { consumers = append(consumers, *c); return nil },
		Config: func(text []byte, _ string) (*api.ConsumerConfig, error) {
			var cfg struct {
				Filters []string `json:"filter_subjects"`
			}
			err := json.Unmarshal(text, &cfg)
			return &api.ConsumerConfig{FilterSubjects: cfg.Filters}, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	isSame := func(a, b Consumer) bool {
		isSameStart := a.Created.Equal(b.Created) && a.StartSeq == b.StartSeq && a.ResumeSeq == b.ResumeSeq
		return a.Name == b.Name && isSameStart && slices.Equal(a.Config.Filters(), b.Config.Filters()) && a.State.Equal(b.State)
	}
	if !slices.EqualFunc(consumers, c.Consumers, isSame) {
		t.Error("the consumers differ")
	}
	return messages
}

// stateWithPending returns a state with n pending messages, whose numbers have as many digits as possible. Some are
// redelivered.
func stateWithPending(n uint64) *store.ConsumerState {
	s := new(store.ConsumerState)
	for i := range n {
		d := store.Delivery{ConsumerSeq: math.MaxUint64 - n + i, StreamSeq: MaxSeq - n + i, Time: math.MinInt64, Count: 1}
		if i%1000 == 0 {
			d.Count = math.MaxUint64
		}
		s.Deliver(d, false)
	}
	return s
}

// contentsOf returns the contents of a stream that claims a number of messages, and has none.
func contentsOf(messages uint64, consumers ...Consumer) *Contents {
	c := &Contents{Consumers: consumers, View: memory.Open(store.Limits{}, 1).OpenView(0)}
	c.State.Messages = messages
	return c
}

func TestConsumerMayBeLargerThanAMessage(t *testing.T) {
	const pending = store.MaxRecordBytes / 85
	roundTrip(t, contentsOf(pending, Consumer{
		Name: strings.Repeat("n", 255), Created: time.Unix(1, 2), StartSeq: 3, ResumeSeq: 4, Config: new(api.ConsumerConfig), State: stateWithPending(pending),
	}))
}

func TestLargestConfigurationIsRead(t *testing.T) {
	// A request has one byte for this character, and an archive six.
	filters := slices.Repeat([]string{strings.Repeat("<", 1024)}, testMaxPayload/1024)
	roundTrip(t, contentsOf(0, Consumer{Name: "C", Config: &api.ConsumerConfig{FilterSubjects: filters}, State: new(store.ConsumerState)}))
}

func TestLargestMessagesAreRead(t *testing.T) {
	c := contentsOf(0)
	subject := []byte(consumerEntryPrefix + strings.Repeat("s", math.MaxUint16-len(consumerEntryPrefix)))
	body := make([]byte, store.MaxRecordBytes-len(subject))
	want := []store.Record{{Subject: subject, Payload: body, Time: 1}, {Subject: subject, Header: body, Time: 1}, {Time: math.MaxInt64}}
	messages := memory.Open(store.Limits{}, 1)
	if _, err := messages.Append(want, false); err != nil {
		t.Fatal(err)
	}
	c.State, c.View = messages.State(), messages.OpenView(0)
	if got := roundTrip(t, c); !slices.EqualFunc(got, want, func(a, b store.Record) bool { return a.Equal(&b) }) {
		t.Errorf("the %d messages differ from the %d that were written", len(got), len(want))
	}
}

func TestBackupThatCouldNotBeRestoredIsRefused(t *testing.T) {
	const pending = 1000
	one := []Consumer{{State: stateWithPending(pending)}}
	perConsumer := int(countEntries(one[0].State))
	for _, c := range []struct {
		messages  uint64
		consumers int
		want      error
	}{
		{pending, maxStateEntries / perConsumer, nil},
		{pending, maxStateEntries/perConsumer + 1, errTooManyPending},
		{0, memoryAllowance / natsstore.PendingBytes / perConsumer, nil},
		{0, memoryAllowance/natsstore.PendingBytes/perConsumer + 1, errPendingRemoved},
	} {
		if err := contentsOf(c.messages, slices.Repeat(one, c.consumers)...).CheckRestorable(); !errors.Is(err, c.want) {
			t.Errorf("%d consumers of %d messages: got %v, want %v", c.consumers, c.messages, err, c.want)
		}
	}
	if need := maxStateEntries*natsstore.PendingBytes + decompressorBytes + store.MaxRecordBytes; need > PoolBytes {
		t.Errorf("the largest backup needs %d bytes, and the pool has %d", need, PoolBytes)
	}
}

// Whatever decodeConsumer accepts is a whole JSON value.
func FuzzDecodeConsumer(f *testing.F) {
	text, err := json.Marshal((&Consumer{Config: new(api.ConsumerConfig), State: stateWithPending(2)}).toArchived())
	if err != nil {
		f.Fatal(err)
	}
	for _, seed := range []string{
		string(text), string(text[:len(text)-1]), string(text) + "{}", `{"state":{"pending":null,"other":[1]},"other":{}}`,
		`{"state":{"pending":{"x":{}}}}`, `{"state":{"redelivered":[]}}`, `{"state":{"pending":{"1":{},}}}`, `{"state":`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		budget := newLimitedDecompressor(nil, new(MemoryPool).NewReservation(), func() uint64 { return 0 })
		if _, _, err := decodeConsumer(bytes.NewReader(text), int64(len(text)), 1<<10, budget); err == nil && !json.Valid(text) {
			t.Errorf("%q is accepted", text)
		}
	})
}
