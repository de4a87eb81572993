package security_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// recorder is a test whose errors are collected, and do not fail it.
type recorder struct {
	testing.TB
	errors *strings.Builder
}

func (r recorder) Errorf(format string, args ...any) { fmt.Fprintf(r.errors, format+"\n", args...) }

// If a test's subject is not denied, the bystander does all that it promises from each seat, and reports the canary.
func TestBystanderActsAndReports(t *testing.T) {
	t.Parallel()
	var errors strings.Builder
	t.Run("careless test", func(t *testing.T) {
		s := startCluster(t, accounts)
		s.audience = bystander.Join(recorder{t, &errors}, s.servers...)
		nc, _ := s.connect(t, 0, "app")
		copies, answers := harness.Subscribe(t, nc, "open.request"), harness.Subscribe(t, nc, "open.answer")
		s.settle(t)
		testutil.Must(0, nc.PublishRequest("open.request", "open.answer", []byte(secret(0))))
		harness.Publish(t, nc, "$NEW.feature", "")
		admin, _ := s.connect(t, 0, "sys")
		harness.Publish(t, admin, "open.event", base64.StdEncoding.EncodeToString([]byte(secret(0))))
		s.audience.AwaitSeen(t, "open.event")
		harness.Flush(t, harness.Connect(t, s.server(1), nats.UserInfo("app", "app"), nats.Name(secret(0))))
		_, err := harness.Dial(s.server(1), nats.UserInfo(secret(0), "wrong"))
		expectEqual(t, "refused", err != nil, true)
		harness.AwaitLog(t, s.server(1), secret(0))
		s.settle(t)
		harness.Flush(t, nc)
		const seats = 4
		pending := func(sub *nats.Subscription) int { n, _, err := sub.Pending(); return testutil.Must(n, err) }
		expectEqual(t, "the request and its copies", pending(copies), 1+seats)
		expectEqual(t, "the answers and their copies", pending(answers), 2*seats)
	})
	for _, want := range []string{
		"on another server sees the canary on open.request", "behind a leafnode of another server sees the canary on open.request",
		"on the same server sees the canary on open.request", "behind a leafnode of the same server sees the canary on open.request",
		"in the system account sees the canary on open.event", "sees the canary in /connz", "sees the canary in the log",
		"sees $NEW.feature, which the table of reserved subjects lacks",
	} {
		if !strings.Contains(errors.String(), want) {
			t.Errorf("no error says that the bystander %s:\n%s", want, &errors)
		}
	}
}

// One line puts a bystander beside a server that has neither accounts nor links.
func TestBystanderBesideAPlainServer(t *testing.T) {
	t.Parallel()
	nc := harness.Connect(t, harness.Bystander{Denied: []string{"secret"}}.Beside(harness.Start)(t, ""))
	harness.Respond(t, nc, "secret", func(m *nats.Msg) []byte { return m.Data })
	expectEqual(t, "response", string(harness.Request(t, nc, "secret", secret(0)).Data), secret(0))
	answers := harness.Subscribe(t, nc, "answer")
	testutil.Must(0, nc.PublishRequest("open", answers.Subject, nil))
	harness.Expect(t, answers, "answer", harness.BystanderAnswer)
}

func TestCanaryIsFoundInBase64(t *testing.T) {
	t.Parallel()
	for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.RawURLEncoding} {
		for offset := range 4 {
			text, other := harness.Canary, strings.ToUpper(harness.Canary)
			wrap := func(s string) string {
				return strings.Repeat("x", offset) + encoding.EncodeToString([]byte(strings.Repeat("\xff", offset)+s)) + "."
			}
			for layers := range 4 {
				if !harness.HasCanary(text) || harness.HasCanary(other) {
					t.Errorf("%d layers: wrong result for %q or %q", layers, text, other)
				}
				text, other = wrap(text), wrap(other)
			}
		}
	}
}
