package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// mirroredScene has the stream S on the first server, with one key, and its mirror M on all servers.
type mirroredScene struct {
	*cluster
	origin *node
	writer *nats.Conn // has created the streams and written the key
}

func runMirroredScene(t *testing.T, f func(s *mirroredScene)) {
	inBubble(t, func(t *testing.T) {
		config := withJetStream + withAccounts("enabled") + inCluster("C", 1, 2, 3)
		c := newSystem(t, config, config, config)
		s := &mirroredScene{cluster: c, origin: c.nodes[0], writer: c.nodes[1].client}
		c.nodes[1].callAPI("STREAM.CREATE.S", object{
			"name": "S", "subjects": []string{"s.>"}, "allow_direct": true, "placement": object{"tags": []string{s.origin.name}},
		})
		s.origin.createStream("M", object{"mirror": object{"name": "S"}})
		testutil.Must(ask(s.writer, "s.a.key", "value"))
		time.Sleep(time.Second)
		f(s)
	})
}

// expectGet checks the response to a get of the key, or its error.
func (s *mirroredScene) expectGet(nc *nats.Conn, want string) {
	s.t.Helper()
	var got string
	if m, err := ask(nc, "$JS.API.DIRECT.GET.S.s.a.key", ""); err != nil {
		got = err.Error()
	} else {
		got = describe(m) + " from " + m.Header.Get("Nats-Stream")
	}
	if !strings.Contains(got, want) {
		s.t.Fatalf("got %q, want %q", got, want)
	}
}

// The origin's server has led the mirror too, so the mirror's next leader has never heard from the origin. [J-94]
func TestMirrorAnswersWhileOriginIsAway(t *testing.T) {
	for name, leave := range map[string]func(n *node) (comeBack func()){
		"stop": func(n *node) func() { n.stop(); time.Sleep(2 * time.Second); return n.start },
		"kill": func(n *node) func() { n.kill(); time.Sleep(2 * time.Second); return n.start },
		"freeze": func(n *node) func() {
			thaw := n.freeze()
			time.Sleep(15 * time.Second)
			return thaw
		},
	} {
		t.Run(name, func(t *testing.T) {
			runMirroredScene(t, func(s *mirroredScene) {
				readers := []*nats.Conn{s.writer, s.nodes[2].client}
				comeBack := leave(s.origin)
				for _, nc := range readers {
					s.expectGet(nc, "value from M")
				}
				comeBack()
				time.Sleep(15 * time.Second)
				s.nodes[1].takeLeadIfFollower("M")
				for _, nc := range readers {
					s.expectGet(nc, "value from S")
				}
			})
		})
	}
}

// takeLeadIfFollower is takeLead for a server that may lead already.
func (n *node) takeLeadIfFollower(name string) {
	if n.callAPI("STREAM.INFO."+name, nil).Cluster.Leader != n.name {
		n.takeLead(name)
	}
}

// A connection gets an error instead of a value that it has replaced or removed. [J-94] [JC-83]
func TestMirrorServesNoneWhoseWritesItLacks(t *testing.T) {
	for name, write := range map[string]func(s *mirroredScene){
		"publish": func(s *mirroredScene) {
			mirror := s.nodes[2]
			s.net.Stall(s.origin.ip, mirror.ip)
			testutil.Must(ask(s.writer, "s.a.key", "newer"))
		},
		"purge": func(s *mirroredScene) {
			s.nodes[1].callAPI("STREAM.PURGE.S", nil)
			testutil.Must(ask(s.writer, "s.other", ""))
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runMirroredScene(t, func(s *mirroredScene) {
				s.nodes[2].takeLead("M")
				time.Sleep(5 * time.Second)
				write(s)
				s.origin.kill()
				time.Sleep(15 * time.Second)
				s.expectGet(s.nodes[1].connect(), "value from M")
				s.expectGet(s.writer, nats.ErrNoResponders.Error())
			})
		})
	}
}

// [J-94]
func TestMirrorDoesNotAnswerForDeletedOrigin(t *testing.T) {
	runMirroredScene(t, func(s *mirroredScene) {
		s.nodes[2].takeLead("M")
		time.Sleep(time.Second)
		s.nodes[1].callAPI("STREAM.DELETE.S", nil)
		time.Sleep(time.Second)
		s.expectGet(s.nodes[1].connect(), nats.ErrNoResponders.Error())
	})
}
