package drops

import (
	"os"
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

// Each reason has a unique name that is suitable as a metric label, and has a row in the manual.
func TestNames(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/reference/drops.md")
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
		if Explain(name) == "" || r.Remedy() == "" || ParseReason(name) != r {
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
		if got := ReasonFromTrace(text); got != want || Classify(trace.EgressType, text).Reason != want {
			t.Errorf("%q is %s, want %s", text, got, want)
		}
	}
}

func TestClassify(t *testing.T) {
	for _, c := range []struct {
		where trace.EventType
		text  string
		want  Reason
	}{
		{trace.InType, trace.PublishDenied("a"), PublishDenied},
		{trace.InType, trace.ReplyDenied("a"), PublishDenied},
		{trace.InType, trace.NotDeliveredInjectedFault, InjectedFault},
		{trace.InType, trace.MaxPayload, MaxPayload},
		{trace.JetStreamType, trace.MaxPayload, StreamLimits},
		{trace.JetStreamType, `last msgid mismatch: "exceeded" vs "duplicate"`, StreamRefused},
		{trace.EgressType, trace.NotDeliveredWouldExecute, NoTraceSupport},
		{trace.EgressType, "from a later release", Unclassified},
	} {
		if got := Classify(c.where, c.text); got.Reason != c.want || got.Text == "" || got.Label == "" {
			t.Errorf("%s %q: got %+v, want %s", c.where, c.text, got, c.want)
		}
	}
}

func FuzzClassify(f *testing.F) {
	f.Add(`a"\x`)
	f.Fuzz(func(t *testing.T, subject string) {
		if got := Classify(trace.InType, trace.PublishDenied(subject)).Subject; got != subject {
			t.Errorf("got %q, want %q", got, subject)
		}
	})
}
