package client_test

import (
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
)

func startWatch(e *watchserver.Engine, spec watch.Spec) *watchserver.Watch {
	spec.Account, spec.Rate = core.GlobalAccount, 1
	return e.Start(watchserver.Config{Spec: spec, Export: func(*watch.Result) {}})
}

// Neither a tracing domain nor a watch makes other messages allocate. [D-25]
func TestUnwatchedPublishAllocs(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	r := newRoundtrip(t, "HPUB t.a reply 18 18\r\nNATS/1.0\r\nA: b\r\n\r\n\r\n", 10)
	r.broker.SetTracePolicy(core.TracePolicy{Domain: "hub", Insiders: []string{"OPS"}, Redact: []string{"A"}})
	for _, spec := range []watch.Spec{{Subject: "orders.>"}, {Subject: "*.b"}, {Subject: ">", Client: "other"}, {Subject: ">", User: "other"}} {
		startWatch(r.watches, spec)
	}
	for range 20 {
		r.run(t)
	}
	if n := testing.AllocsPerRun(200, func() { r.run(t) }); n != 0 {
		t.Errorf("%v allocations for 10 messages, want 0", n)
	}
}

// Messages beyond the rate are delivered in bursts, and still counted. [D-20]
func TestWatchCountsEveryMessageOfABurst(t *testing.T) {
	b := newPipeServer(t, defaults())
	w := startWatch(b.watches, watch.Spec{Subject: "a"})
	b.clients.Serve(&repeatingConn{first: quietConnect + strings.Repeat("PUB a 0\r\n\r\n", 1000) + strings.Repeat("PUB b 0\r\n\r\n", 1000)})
	if s := w.Stats(); s.Reported == 0 || s.Skipped == 0 || s.Reported+s.Skipped != 1000 {
		t.Errorf("%+v, want 1000 in all", s)
	}
}

// A publisher remembers a subject that matched no watch. That must not hide its other subjects, or a subject that only
// one of several watches matches. [D-25]
func TestRememberedMissHidesNoMatch(t *testing.T) {
	b := newPipeServer(t, defaults())
	x, y := startWatch(b.watches, watch.Spec{Subject: "*.x.>"}), startWatch(b.watches, watch.Spec{Subject: "*.y.>"})
	input := quietConnect
	for token := range strings.FieldsSeq("xz xz x x z y y xz x y") {
		input += "PUB a." + token + ".b reply 0\r\n\r\n"
	}
	b.clients.Serve(&repeatingConn{first: input})
	for _, s := range []watch.Stats{x.Stats(), y.Stats()} {
		if s.Reported+s.Skipped != 3 {
			t.Errorf("%+v, want 3 in all", s)
		}
	}
}

// A client that takes a watched name with a second CONNECT is watched, also on subjects that it has used before.
func TestWatchSeesRenamedClient(t *testing.T) {
	b := newPipeServer(t, defaults())
	w := startWatch(b.watches, watch.Spec{Subject: ">", Client: "second"})
	const publish = "PUB a 0\r\n\r\n"
	b.clients.Serve(&repeatingConn{first: quietConnect + publish + `CONNECT {"verbose":false,"name":"second"}` + "\r\n" + publish})
	if s := w.Stats(); s.Reported+s.Skipped != 1 {
		t.Errorf("%+v, want 1 in all", s)
	}
}

// BenchmarkUnwatchedPublish measures what a watch costs the messages that it does not match. They have reply subjects,
// so that they form no burst. Under cachegrind on amd64, such a message takes 0.6% more instructions, or up to 7% more
// beside a watch with wildcards at both ends, such as "*.x.>". [D-25]
func BenchmarkUnwatchedPublish(b *testing.B) {
	payload := strings.Repeat("x", 128) + "\r\n"
	msg := func(line string) string { return line + "\r\n" + payload }
	batches := map[string]string{
		"plain":       strings.Repeat(msg("PUB perf.a reply 128"), 200),
		"headers":     strings.Repeat(msg("HPUB perf.a reply 18 146\r\nNATS/1.0\r\nA: b\r\n"), 200),
		"long":        strings.Repeat(msg("PUB performances.a reply 128")+msg("PUB performances.c reply 128"), 100),
		"similar":     strings.Repeat(msg("PUB perf.xa reply 128")+msg("PUB perf.xc reply 128"), 100),
		"alternating": strings.Repeat(msg("PUB perf.a reply 128")+msg("PUB perf.c reply 128"), 100),
	}
	// These subjects are too many for the publisher's match cache.
	var uncached strings.Builder
	for i := range 100_000 {
		uncached.WriteString(msg("PUB perf.x" + strconv.Itoa(i) + " reply 128"))
	}
	batches["uncached"] = uncached.String()
	for kind, batch := range batches {
		for name, pattern := range map[string]string{"none": "", "prefix": "orders.>", "wildcard": "*.new", "sibling": "perf.b.>", "inner": "*.x.>"} {
			b.Run(kind+"/"+name, func(b *testing.B) {
				s := newPipeServer(b, defaults())
				if pattern != "" {
					startWatch(s.watches, watch.Spec{Subject: pattern})
				}
				input := []io.Reader{strings.NewReader(quietConnect + "SUB *.* 1\r\n")}
				for range b.N/strings.Count(batch, "PUB ") + 1 {
					input = append(input, strings.NewReader(batch))
				}
				s.clients.Serve(&discardingConn{input: io.MultiReader(input...)})
			})
		}
	}
}

// discardingConn sends its input, and takes all output at once, as the socket of a fast subscriber does.
type discardingConn struct {
	repeatingConn
	input io.Reader
}

func (c *discardingConn) Read(b []byte) (int, error)   { return c.input.Read(b) }
func (*discardingConn) TryWrite(b []byte) (int, error) { return len(b), nil }
