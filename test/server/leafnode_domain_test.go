package server_test

import (
	"net/url"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/server"
)

// Each side has its own streams, even of the same name, and the hub's are reached through its domain. [L-23] [L-24]
func TestStreamsStayInTheirDomain(t *testing.T) {
	h, addr := hubWith(t, &server.Options{ServerName: "HUB", JetStream: true, JetStreamDomain: "hub", StoreDir: t.TempDir()})
	s := startWithOptions(t, &server.Options{
		ServerName: "SPOKE", JetStream: true, JetStreamDomain: "spoke", StoreDir: t.TempDir(),
		LeafNode: conf.LeafNodeOpts{Remotes: []*conf.RemoteLeafOpts{{URLs: []*url.URL{{Scheme: "nats", Host: addr}}}}},
	})
	ch, cs := connectToAddr(t, h.ClientURL()), connectToAddr(t, s.ClientURL())
	respondInQueue(t, ch, "ready", "", "yes")
	awaitResponse(t, cs, "ready", "yes")
	for nc, subject := range map[*nats.Conn]string{ch: "at.hub", cs: "at.spoke"} {
		js, err := nc.JetStream()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{subject}}); err != nil {
			t.Fatal(err)
		}
	}
	for domain, want := range map[string]string{"": "at.spoke", "spoke": "at.spoke", "hub": "at.hub"} {
		var options []nats.JSOpt
		if domain != "" {
			options = append(options, nats.Domain(domain))
		}
		js, err := cs.JetStream(options...)
		if err != nil {
			t.Fatal(err)
		}
		info, err := js.StreamInfo("S")
		if err != nil || info.Config.Subjects[0] != want {
			t.Errorf("domain %q: %+v, %v, want the stream of %s", domain, info, err, want)
		}
	}
}
