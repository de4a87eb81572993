package catchup

import (
	"bytes"
	"errors"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// A damaged message is read from any replica that has it. It counts as lost only if all replicas say so. [JC-114]
// [J-66]
func TestFetchAsksEveryReplica(t *testing.T) {
	intact := openStore(t)
	payloads := [][]byte{[]byte("small"), bytes.Repeat([]byte("1234567"), fetchPieceBytes/3)}
	commitMessages(t, intact, payloads...)
	send := func(server string, q *Request, a *Response) error {
		switch server {
		case "intact":
			*a = *ServeMessageRequest(intact, q)
		case "damaged":
			a.Lost = true
		case "offline":
			return errors.New("no response")
		}
		return nil
	}
	for _, c := range []struct {
		servers []string
		want    error
	}{
		{[]string{"damaged", "intact"}, nil},
		{[]string{"offline", "intact"}, nil},
		{[]string{"damaged", "damaged"}, store.ErrLost},
		{[]string{"damaged", "offline"}, store.ErrReplicasUnavailable},
		{[]string{"damaged", "busy"}, store.ErrReplicasUnavailable},
	} {
		f := MessageFetcher{Servers: func() ([]string, error) { return c.servers, nil }, SendRequest: send}
		for i, payload := range payloads {
			var got store.Record
			if err := f.Fetch(uint64(i+1), &got); !errors.Is(err, c.want) || (err == nil && !bytes.Equal(got.Payload, payload)) {
				t.Errorf("message %d from %q: %d bytes and error %v, want %v", i+1, c.servers, len(got.Payload), err, c.want)
			}
		}
	}
}
