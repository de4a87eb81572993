package drops

import (
	"os"
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

// Each reason has a unique name that is suitable as a metric label, and has a row in the manual.
func TestNames(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/drops.md")
	if err != nil {
		t.Fatal(err)
	}
	seen := make(map[string]bool)
	for r := range reasonCount {
		name := r.String()
		if seen[name] || name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_") != "" {
			t.Errorf("reason %d is called %q", r, name)
		}
		if !strings.Contains(string(manual), "\n| `"+name+"` |") {
			t.Errorf("docs/reference/drops.md does not explain %s", name)
		}
		if Explain(name) == "" {
			t.Errorf("nothing explains %s to people", name)
		}
		seen[name] = true
	}
}

// Each reason for non-delivery that a trace reports maps to the corresponding Reason in the ledger.
func TestReasonsOfTraces(t *testing.T) {
	for text, want := range map[string]Reason{
		trace.NotDeliveredNoSupport: NoTraceSupport, trace.NotDeliveredNoEcho: NoEcho, trace.NotDeliveredPublishDenied: PublishDenied,
		trace.NotDeliveredSubscriptionDenied: SubscriptionDenied, trace.NotDeliveredSubscriptionClosed: SubscriptionClosed,
		trace.NotDeliveredClientClosed: ClientClosed, trace.NotDeliveredAutoUnsubscribe: AutoUnsubscribe, trace.NotDeliveredFastProducer: SlowConsumer,
	} {
		if got := ReasonFromTrace(text); got != want {
			t.Errorf("%q is %s, want %s", text, got, want)
		}
	}
}

func TestDescribeGap(t *testing.T) {
	for server, want := range map[string]string{"n1": "server n1: away", "the disk of n1": "the disk of n1: away"} {
		if got := (Gap{Server: server, Why: "away"}).Describe(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
