package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
)

// JetStreamAPI is the description of the receiver of JetStream API requests.
const JetStreamAPI = "the JetStream API"

// IsJetStreamRequest reports whether the JetStream API serves subj. It does not serve pull requests and direct gets:
// consumers and streams subscribe to those themselves.
func IsJetStreamRequest(subj string) bool {
	rest, ok := strings.CutPrefix(subj, "$JS.API.")
	return ok && !strings.HasPrefix(rest, pullmsg.Operation) && !strings.HasPrefix(rest, "DIRECT.GET.")
}

// addBuiltinRules returns a copy of a configured account, extended by the mappings and service imports that only the
// running account has. A server adds such rules itself, for example the import of the JetStream API.
func addBuiltinRules(configured, running *conf.Account) *conf.Account {
	a := *configured
	a.Imports, a.Mappings = slices.Clone(a.Imports), slices.Clone(running.Mappings)
	imported, mapped := map[[2]string]bool{}, map[string]*conf.Mapping{}
	for _, im := range a.Imports {
		imported[[2]string{im.Account, im.Service}] = true
	}
	for _, im := range running.Imports {
		if !imported[[2]string{im.Account, im.Service}] {
			a.Imports = append(a.Imports, im)
		}
	}
	// The first mapping that matches applies, so keep the server's order.
	for _, m := range configured.Mappings {
		mapped[m.Source] = m
	}
	for i, m := range a.Mappings {
		if c := mapped[m.Source]; c != nil {
			a.Mappings[i] = &conf.Mapping{Source: m.Source, Destinations: m.Destinations, Pos: c.Pos}
		}
	}
	return &a
}

func describeListeningStream(name string) string {
	return fmt.Sprintf("stream %q listens on the subject", name)
}

// AddStream records that the named stream accepts the message. It is for programs that know this from a trace, since a
// configuration file does not list streams. It is part of the released API, through server.Server.Explain.
func (a *Answer) AddStream(name string) { a.addDelivery(describeListeningStream(name)) }

// addDelivery records a delivery to a receiver that is not a client, such as a stream, and sets the verdict to
// Delivered. It does nothing if the message was stopped before it reached the account's receivers.
func (a *Answer) addDelivery(text string) {
	switch a.Rule {
	case "", ByInterest, ByImport, ByLink, ByDomain:
		a.Steps = append(a.Steps, Step{Text: text})
		a.setDelivered()
	}
}
