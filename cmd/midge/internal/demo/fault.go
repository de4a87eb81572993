package demo

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/base/remedy"
)

// Fault is a scenario for midge demo --fault, in which a message does not reach its receiver, for example because
// of a rule in the demo's account configuration.
type Fault struct {
	name          string
	story         string                  // one sentence that introduces the scenario in the output
	user, subject string                  // the publishing user and the message's subject
	client        Client                  // the subscriber that expects the message
	stream        *jetstream.StreamConfig // if not nil, the intended receiver is this stream rather than a subscriber
	investigation *investigation          // if not nil, it takes the place of subject, client and stream, and user runs its commands
}

// faults are the faults that the demo can show, in the order of docs/tutorial/faults.md.
var faults = []Fault{
	{
		name: "denied", story: "The apprentice orders a hat, and nobody in the shop hears of it.",
		user: "apprentice", subject: "orders.new", client: Client{"EAST-1", "shop", "hatter", "orders.v2.*", ""},
	},
	{
		name: "typo", story: "Accounting waits for payments, and none arrives.",
		user: "shop", subject: "payments.new", client: Client{"EAST-1", "shop", "accounting", "payment.*", ""},
	},
	{
		name: "import", story: "The shop asks for a refund, and the cashier of billing does not get the request.",
		user: "shop", subject: "refunds.new", client: Client{"EAST-1", "billing", "cashier", "refunds.*", ""},
	},
	{
		name: "receiver", story: "A visitor reads all news, but this one does not come.",
		user: "shop", subject: "news.staff", client: Client{"EAST-1", "visitor", "reader", "news.>", ""},
	},
	{
		name: "full", story: "Billing keeps its receipts in a stream, and a new one is not there.",
		user: "billing", subject: "receipts.new",
		stream: &jetstream.StreamConfig{Name: "RECEIPTS", Subjects: []string{"receipts.*"}, MaxMsgs: 1, Discard: jetstream.DiscardNew},
	},
	stuckFault,
	failedFault,
	responseFault,
}

// FaultNames returns the names that --fault takes.
func FaultNames() (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return names
}

// FindFault returns the demo fault with the given name.
func FindFault(name string) (*Fault, error) {
	i := slices.IndexFunc(faults, func(f Fault) bool { return f.name == name })
	if i < 0 {
		return nil, remedy.With(fmt.Errorf("the demo has no fault %q", name), "it has %s", strings.Join(FaultNames(), ", "))
	}
	return &faults[i], nil
}

// prepare adds the fault's intended receiver, a client or a stream, to the demo system.
func (f *Fault) prepare(s *System) error {
	if f.investigation != nil {
		return f.investigation.prepare(s)
	}
	if f.stream == nil {
		return s.Connect(f.client)
	}
	// Storing one message fills the stream, so it will reject the traced message.
	return s.addStream("billing", *f.stream, "receipts.old")
}

// printScenario prints a description of the fault scenario, followed by the configuration that all servers share.
func (f *Fault) printScenario(w io.Writer) {
	fmt.Fprintf(w, "%s\n\n", f.story)
	switch publisher := fmt.Sprintf("User %q publishes to %q.", f.user, f.subject); {
	case f.investigation != nil:
		fmt.Fprintf(w, "%s\nUser %q runs the commands.\n", f.investigation.setting, f.user)
	case f.stream != nil:
		fmt.Fprintf(w, "%s\nStream %q keeps %q, one message at most, and has one.\n", publisher, f.stream.Name, f.stream.Subjects[0])
	default:
		fmt.Fprintf(w, "%s\n%v.\n", publisher, f.client)
	}
	fmt.Fprintf(w, "\nAll servers have these lines in %s:\n\n", configName)
	for i, line := range strings.Split(strings.TrimSpace(f.withAddedUser(Accounts)), "\n") {
		fmt.Fprintf(w, "%4d  %s\n", i+1, line)
	}
	fmt.Fprintln(w)
}
