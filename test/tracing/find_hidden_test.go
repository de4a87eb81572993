package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A user from whom a drop may be hidden gets the same verdict whether or not there is one. [I-3] [I-53]
func TestHiddenDropsMakeVerdictUnknown(t *testing.T) {
	t.Parallel()
	config := strings.Replace(findAccounts, "{ user: app,", `
		{ user: narrow, password: narrow, permissions: { subscribe: { allow: ["_INBOX.>", "S.open"] } } }
		{ user: app,`, 1)
	s := startSystemWith(t, harness.JetStreamOptions{Size: 1, JetStream: "domain: hub", Config: config})
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	for _, name := range []string{"open", "closed"} {
		s.publish(t, "S."+name, name)
		s.publish(t, "S."+name, name+"-reused")
		must[*jetstream.PubAck](t)(s.js.Publish(t.Context(), "S."+name, []byte("other"), jetstream.WithMsgID(name+"-reused")))
		s.run(t, 1, name+"-reused")
	}
	s.run(t, 0, as("narrow", "open")...)
	s.run(t, 1, as("narrow", "open-reused")...)
	for _, id := range []string{"closed", "closed-reused"} {
		expectText(t, s.run(t, notDone, as("narrow", id)...).Stdout(), "Unknown: ", "may hide drops")
	}
	// A removed message may have had any subject of its stream.
	check(t, stream.DeleteMsg(t.Context(), 1))
	s.run(t, notDone, as("narrow", "open")...)
	s.run(t, 0, as("deaf", "open")...)
}

// The permissions of a link matter only for the subjects that they deny. [I-53]
func TestDropsHiddenByLink(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, `leafnodes { listen: "127.0.0.1:-1" }`)
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.open", "open")
	s.publish(t, "S.closed", "closed")
	leaf := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q, domain: edge }, authorization { user: app, password: app }
		leafnodes { remotes: [{ url: "nats://app:app@%s", deny_exports: "S.closed" }] }`, t.TempDir(), s.servers[0].LeafAddr()))
	edge := &system{servers: []harness.Server{leaf}}
	hub := must[jetstream.JetStream](t)(jetstream.NewWithDomain(edge.connect(t, "app").Conn(), "hub"))
	harness.WaitUntil(t, "the hub's API", func() bool { _, err := hub.AccountInfo(t.Context()); return err == nil })
	s.run(t, 0, "open")
	s.find(t, notDone, "closed").expectUnknown(t, "drops")
}
