package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/reference/samples"
)

const (
	// shortPayloadBytes is the longest payload that is kept as text. Longer ones are kept as a checksum.
	shortPayloadBytes = 80

	// requestTimeout limits each request, because a Raft group without a leader never responds.
	requestTimeout = 2 * time.Second
)

// expectation is expect.json: what a nats-server reports of the sample.
type expectation struct {
	Release  string              `json:"release"`
	Kind     samples.Kind        `json:"kind"`
	Note     string              `json:"note"`
	Key      string              `json:"key,omitempty"`
	Cipher   string              `json:"cipher,omitempty"`
	Accounts map[string][]stream `json:"accounts"`
}

type stream struct {
	Name      string          `json:"name"`
	Created   time.Time       `json:"created"`
	Config    json.RawMessage `json:"config"`
	State     json.RawMessage `json:"state"`
	Messages  []message       `json:"messages"`
	Consumers []consumer      `json:"consumers"`
}

type message struct {
	Seq     uint64    `json:"seq"`
	Subject string    `json:"subject"`
	Time    time.Time `json:"time"`
	Headers string    `json:"headers,omitempty"` // the raw header block
	Size    int       `json:"size"`
	Data    string    `json:"data,omitempty"`
	SHA256  string    `json:"sha256,omitempty"`
}

type consumer struct {
	Name           string            `json:"name"`
	Created        time.Time         `json:"created"`
	Config         json.RawMessage   `json:"config"`
	Delivered      json.RawMessage   `json:"delivered"`
	AckFloor       json.RawMessage   `json:"ack_floor"`
	NumAckPending  int               `json:"num_ack_pending"`
	NumRedelivered int               `json:"num_redelivered"`
	NumPending     uint64            `json:"num_pending"`
	Outstanding    map[uint64]uint64 `json:"outstanding,omitempty"` // delivery counts of unacknowledged messages, as the client saw them
}

func (e expectation) write(file string) {
	check(os.WriteFile(file, append(must(json.MarshalIndent(e, "", " ")), '\n'), 0o600))
}

var errNotFound = errors.New("not found")

// request sends one request to the JetStream API. into may be nil.
func request(nc *nats.Conn, subject, body string, into any, timeout time.Duration) error {
	response, err := nc.Request("$JS.API."+subject, []byte(body), timeout)
	if err != nil {
		return fmt.Errorf("%s: %w", subject, err)
	}
	var status struct{ Error struct{ Code int } }
	check(json.Unmarshal(response.Data, &status))
	switch {
	case status.Error.Code == http.StatusNotFound:
		return fmt.Errorf("%s %s: %w", subject, body, errNotFound)
	case status.Error.Code != 0:
		return fmt.Errorf("%s %s: %s", subject, body, response.Data)
	case into == nil:
		return nil
	}
	return json.Unmarshal(response.Data, into)
}

// requestWithRetry repeats a read-only request until it succeeds or fails with errNotFound.
func requestWithRetry(nc *nats.Conn, subject, body string, into any) (err error) {
	await(func() error {
		err = request(nc, subject, body, into, requestTimeout)
		if errors.Is(err, errNotFound) {
			return nil
		}
		return err
	})
	return err
}

func streamNames(nc *nats.Conn) []string {
	var response struct{ Streams []string }
	check(requestWithRetry(nc, "STREAM.NAMES", "", &response))
	slices.Sort(response.Streams)
	return response.Streams
}

// readStreams returns all streams of an account, with their contents.
func readStreams(nc *nats.Conn, pending unackedDeliveries) (streams []stream) {
	for _, name := range streamNames(nc) {
		s := stream{Name: name, Messages: []message{}}
		check(requestWithRetry(nc, "STREAM.INFO."+name, `{"deleted_details":true}`, &s))
		var state struct {
			First     uint64 `json:"first_seq"`
			Last      uint64 `json:"last_seq"`
			Consumers int    `json:"consumer_count"`
		}
		check(json.Unmarshal(s.State, &state))
		for seq := max(state.First, 1); seq <= state.Last; seq++ {
			if m, ok := readMessage(nc, name, seq); ok {
				s.Messages = append(s.Messages, m)
			}
		}
		s.Consumers = readConsumers(nc, name, state.Consumers)
		for i, c := range s.Consumers {
			s.Consumers[i].Outstanding = pending[name+"/"+c.Name]
		}
		streams = append(streams, s)
	}
	return streams
}

func readMessage(nc *nats.Conn, stream string, seq uint64) (m message, found bool) {
	var response struct {
		Message struct {
			Subject    string
			Hdrs, Data []byte
			Time       time.Time
		}
	}
	if requestWithRetry(nc, "STREAM.MSG.GET."+stream, fmt.Sprintf(`{"seq":%d}`, seq), &response) != nil {
		return m, false
	}
	got := response.Message
	m = message{Seq: seq, Subject: got.Subject, Time: got.Time, Headers: string(got.Hdrs), Size: len(got.Data)}
	if len(got.Data) <= shortPayloadBytes && utf8.Valid(got.Data) {
		m.Data = string(got.Data)
	} else {
		m.SHA256 = fmt.Sprintf("%x", sha256.Sum256(got.Data))
	}
	return m, true
}

// readConsumers returns a stream's n consumers. It waits until all are listed, because in a cluster each needs a leader
// first.
func readConsumers(nc *nats.Conn, stream string, n int) []consumer {
	var list struct{ Consumers []consumer }
	await(func() error {
		list.Consumers = nil
		check(requestWithRetry(nc, "CONSUMER.LIST."+stream, "{}", &list))
		if len(list.Consumers) != n {
			return fmt.Errorf("%s lists %d of %d consumers", stream, len(list.Consumers), n)
		}
		return nil
	})
	slices.SortFunc(list.Consumers, func(a, b consumer) int { return cmp.Compare(a.Name, b.Name) })
	return list.Consumers
}
