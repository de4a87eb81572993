package drops

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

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

// dropMessages records n dropped messages, one per millisecond, and stores an example whenever the ledger wants one.
func dropMessages(l *Ledger, r Reason, from time.Time, n int) {
	for i := range n {
		at := from.Add(time.Duration(i) * time.Millisecond)
		l.Add(r, 1)
		if l.WantsExample(r, at.UnixNano()) {
			l.KeepExample(r, &Record{Time: at, Subject: fmt.Sprint(i), From: &Party{Name: strings.Repeat("n", 1000)}})
		}
	}
}

// subjects returns the subjects of an account's examples for reason r, separated by spaces.
func subjects(e *Examples, account string, r Reason) string {
	var list []string
	for _, x := range e.ByAccount()[account][r.String()] {
		list = append(list, x.Subject)
	}
	return strings.Join(list, " ")
}

// However many messages are dropped, only a few are stored as examples: one per second for NoInterest, and five per
// second for each other reason. An account keeps its last five examples for each reason.
func TestExamplesAreRateLimited(t *testing.T) {
	var e Examples
	l := NewLedger("A", &e)
	now := time.Unix(1000, 0)
	dropMessages(l, NoInterest, now, 7500)
	dropMessages(l, SlowConsumer, now, 2002)
	counts := make(map[string]int64)
	l.AddCountsTo(counts)
	if counts["no_interest"] != 7500 || counts["slow_consumer"] != 2002 || len(counts) != 2 {
		t.Errorf("counted %v", counts)
	}
	if got := subjects(&e, "A", NoInterest); got != "3000 4000 5000 6000 7000" {
		t.Errorf("examples without interest: %s", got)
	}
	if got := subjects(&e, "A", SlowConsumer); got != "1002 1003 1004 2000 2001" {
		t.Errorf("examples of a slow consumer: %s", got)
	}
}

// All accounts share the space for examples. An account that drops many messages does not displace the examples of
// other accounts. When many accounts drop messages, the oldest examples are removed.
func TestExamplesAreBounded(t *testing.T) {
	var e Examples
	now := time.Unix(1000, 0)
	dropMessages(NewLedger("QUIET", &e), Duplicate, now, 1)
	dropMessages(NewLedger("LOUD", &e), Duplicate, now, 100_000)
	if got := subjects(&e, "QUIET", Duplicate); got != "0" {
		t.Errorf("the quiet account has %q", got)
	}
	for i := range 1000 {
		dropMessages(NewLedger(fmt.Sprint(i), &e), Duplicate, now, 1)
	}
	if n := len(e.byReason[Duplicate]); n != maxExamplesPerReason {
		t.Errorf("%d examples, want %d", n, maxExamplesPerReason)
	}
	if subjects(&e, "999", Duplicate) != "0" || subjects(&e, "QUIET", Duplicate) != "" {
		t.Error("other accounts than the latest have examples")
	}
}

// The subject and the names in an example are truncated to their documented lengths, because clients control them.
func TestExampleTextsAreTruncated(t *testing.T) {
	var e Examples
	long := strings.Repeat("x", 4000)
	NewLedger("A", &e).KeepExample(PublishDenied, &Record{Time: time.Unix(1000, 0), Subject: long, From: &Party{Name: long}, To: &Party{Name: long}})
	if x := e.ByAccount()["A"]["publish_denied"][0]; len(x.Subject) != 128 || len(x.From.Name) != 64 || len(x.To.Name) != 64 {
		t.Errorf("the example has %d, %d and %d bytes", len(x.Subject), len(x.From.Name), len(x.To.Name))
	}
}
