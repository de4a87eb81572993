package inbox

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/logging"
)

// open returns an inbox, and a function that publishes responses in its account.
func open(t *testing.T, c Config) (in *Inbox, respond func(reply []byte, bodies ...string)) {
	t.Helper()
	broker := core.New(new(group.Group), logging.New(nil))
	c.Account, c.Prefix = broker.Account("A"), "_INBOX.test."
	in, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(in.Close)
	return in, func(reply []byte, bodies ...string) {
		p := broker.NewPublisher(core.KindSystem)
		for _, body := range bodies {
			p.PublishInternal(c.Account, reply, nil, nil, []byte(body))
		}
		p.EndBatch()
	}
}

func TestAwaitFirstReturnsFirstResponse(t *testing.T) {
	for ignoresEmpty, want := range map[bool]string{false: "", true: "a"} {
		in, respond := open(t, Config{IgnoresEmpty: ignoresEmpty})
		got, err := in.AwaitFirst(t.Context(), func(reply []byte) error {
			respond(in.Subject("other"), "wrong")
			respond(reply, "", "a", "b")
			return nil
		})
		if err != nil || string(got) != want {
			t.Errorf("IgnoresEmpty %v: got %q, %v; want %q", ignoresEmpty, got, err, want)
		}
	}
}

func TestAwaitFirstEndsWithoutResponse(t *testing.T) {
	errUnsent := errors.New("not sent")
	for _, want := range []error{errUnsent, context.Canceled, ErrClosed} {
		in, _ := open(t, Config{})
		ctx, cancel := context.WithCancel(t.Context())
		_, err := in.AwaitFirst(ctx, func([]byte) error {
			switch want {
			case errUnsent:
				return errUnsent
			case ErrClosed:
				in.Close()
			default:
				cancel()
			}
			return nil
		})
		cancel()
		if err != want || len(in.expected) > 0 {
			t.Errorf("got %v, want %v; %d requests are left", err, want, len(in.expected))
		}
	}
}

func TestResponsesGoToTheirRequestUntilItIsForgotten(t *testing.T) {
	var expected, others []string
	in, respond := open(t, Config{Receive: func(_ string, body []byte) bool {
		others = append(others, string(body))
		return true
	}})
	reply, forget := in.Expect(func(body []byte) bool {
		expected = append(expected, string(body))
		return true
	})
	respond(reply, "a", "b")
	respond(in.Subject("own"), "c")
	forget()
	respond(reply, "late")
	in.Close()
	respond(reply, "closed")
	if !slices.Equal(expected, []string{"a", "b"}) || !slices.Equal(others, []string{"c", "late"}) {
		t.Errorf("the request has got %q, and the inbox %q", expected, others)
	}
}
