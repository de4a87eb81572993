package jetstream

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// While a disk stalls, calls of the API wait, and there may be so many. Then those
// that wait are dropped, the system account hears of it, and the server goes on.
// Questions do not push out changes. [J-128]
func TestTooManyCalls(t *testing.T) {
	for _, c := range []struct {
		name, flood string
		dropped     int
		changed     bool // what waited to be changed
	}{
		{"questions", "STREAM.INFO.B", 4, true},
		{"changes", "STREAM.CREATE.C", 5, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			faults := &vfs.Faults{FS: vfs.NewMem()}
			b := startBench(t, faults, func(o *Options) { o.MaxRequests, o.MaxInfoRequests = 5, 3 })
			told := make(chan int, 10)
			_, err := b.engine.system.Handle(events.AdvisoryPrefix+"API.LIMIT_REACHED", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
				var ev struct {
					Type, Server string
					Dropped      int
				}
				if err := json.Unmarshal(m.Payload(), &ev); err != nil || ev.Server != "bench" || !strings.HasSuffix(ev.Type, ".api_limit_reached") {
					t.Errorf("told %s, %v", m.Payload(), err)
				}
				told <- ev.Dropped
				return true
			})
			must(t, err)
			goOn, stalled := make(chan struct{}), make(chan struct{}, 1)
			faults.SetHook(func(int, vfs.Op, string) error {
				select {
				case stalled <- struct{}{}:
				default:
				}
				<-goOn
				return nil
			})
			first := b.ask(api.Prefix+"STREAM.CREATE.A", "", []byte(`{"name":"A"}`))
			<-stalled
			b.ask(api.Prefix+"STREAM.CREATE.B", "", []byte(`{"name":"B"}`))
			for len(told) == 0 {
				b.ask(api.Prefix+c.flood, "", []byte(`{"name":"C"}`))
			}
			if n := <-told; n != c.dropped {
				t.Errorf("%d calls were dropped, want %d", n, c.dropped)
			}
			close(goOn)
			if m, err := first.next(); err != nil || !strings.Contains(m.payload, `"did_create":true`) {
				t.Errorf("the call that was worked on: %s, %v", m.payload, err)
			}
			if _, err := b.streamInfo("B"); (err == nil) != c.changed {
				t.Errorf("the stream that was waited for: %v", err)
			}
		})
	}
}

// A stream refuses what is above the limits of the configuration. [J-30]
func TestBufferedLimits(t *testing.T) {
	for what, change := range map[string]func(*Options){
		"messages": func(o *Options) { o.MaxBufferedMsgs = 10 },
		"bytes":    func(o *Options) { o.MaxBufferedBytes = 2000 },
	} {
		faults := &vfs.Faults{FS: vfs.NewMem()}
		b := startBench(t, faults, change)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		goOn, stalled := make(chan struct{}), make(chan struct{}, 1)
		faults.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpSync {
				select {
				case stalled <- struct{}{}:
				default:
				}
				<-goOn
			}
			return nil
		})
		b.ask("a", "", nil)
		<-stalled
		n := 0
		for ; ; n++ {
			if m, ok := b.ask("a", "", make([]byte, 200)).poll(); ok {
				if !strings.HasPrefix(m.status(), "429") {
					t.Errorf("%s: refused with %q", what, m.status())
				}
				break
			}
		}
		if n > 10 || n < 9 {
			t.Errorf("%s: %d messages wait", what, n)
		}
		close(goOn)
	}
}
