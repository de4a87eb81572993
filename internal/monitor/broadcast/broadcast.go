// Package broadcast sends a client's request that any number of servers may answer, and gathers the responses.
package broadcast

import (
	"errors"
	"iter"
	"time"

	"github.com/nats-io/nats.go"
)

// Request is a request to several servers.
type Request struct {
	Subject string
	Body    []byte
	// Wait returns how long to wait for the next response.
	Wait func(isFirst bool) time.Duration
	// ChecksPermissions spends a round trip so that a violation of the permissions need not be waited out. It fails for
	// an earlier error of the connection too.
	ChecksPermissions bool
}

// UntilSilence returns a Request.Wait that allows timeout for the first response, which may be slow, and maxGap for
// each further one.
func UntilSilence(timeout, maxGap time.Duration) func(isFirst bool) time.Duration {
	return func(isFirst bool) time.Duration {
		if isFirst {
			return timeout
		}
		return maxGap
	}
}

// Gather sends the request, and yields the payload of each response until a wait expires. An error ends the sequence.
// It is nats.ErrTimeout or nats.ErrNoResponders if nobody has responded.
func (r Request) Gather(nc *nats.Conn) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		responses, err := nc.SubscribeSync(nc.NewInbox())
		if err != nil {
			yield(nil, err)
			return
		}
		defer func() { _ = responses.Unsubscribe() }() // fails only if the connection is closed
		if err := r.send(nc, responses.Subject); err != nil {
			yield(nil, err)
			return
		}
		for isFirst := true; ; isFirst = false {
			m, err := responses.NextMsg(r.Wait(isFirst))
			if err != nil {
				if isFirst || !errors.Is(err, nats.ErrTimeout) {
					yield(nil, err)
				}
				return
			}
			if !yield(m.Data, nil) {
				return
			}
		}
	}
}

func (r Request) send(nc *nats.Conn, reply string) error {
	err := nc.PublishRequest(r.Subject, reply, r.Body)
	if err != nil || !r.ChecksPermissions {
		return err
	}
	if err := nc.FlushTimeout(r.Wait(true)); err != nil {
		return err
	}
	return nc.LastError()
}
