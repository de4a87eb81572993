package jetstream

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// While a disk stalls, API requests queue up. At the limit the queued ones get an error, the system account
// gets an advisory, and the server continues. Read-only requests do not displace changes. [J-128]
func TestTooManyRequests(t *testing.T) {
	for _, c := range []struct {
		name, flood string
		dropped     int
		changed     bool // the queued create has taken effect
	}{
		{"read-only", "STREAM.INFO.B", 4, true},
		{"changes", "STREAM.CREATE.C", 5, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			faults := &vfs.Faults{FS: vfs.NewMem()}
			b := startBench(t, faults, func(o *Options) { o.MaxRequests, o.MaxInfoRequests = 5, 3 })
			advisories := make(chan int, 10)
			_, err := b.engine.system.AddHandler(events.AdvisoryPrefix+"API.LIMIT_REACHED",
				"", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
					var ev struct {
						Type, Server string
						Dropped      int
					}
					if err := json.Unmarshal(m.Payload(), &ev); err != nil || ev.Server != "bench" || !strings.HasSuffix(ev.Type, ".api_limit_reached") {
						t.Errorf("advisory %s, %v", m.Payload(), err)
					}
					advisories <- ev.Dropped
					return true
				})
			must(t, err)
			resume, stalled := make(chan struct{}), make(chan struct{}, 1)
			faults.SetHook(func(int, vfs.Op, string) error {
				select {
				case stalled <- struct{}{}:
				default:
				}
				<-resume
				return nil
			})
			first := b.request(api.Prefix+"STREAM.CREATE.A", "", []byte(`{"name":"A"}`))
			<-stalled
			b.request(api.Prefix+"STREAM.CREATE.B", "", []byte(`{"name":"B"}`))
			oldest := b.request(api.Prefix+c.flood, "", []byte(`{"name":"C"}`))
			for len(advisories) == 0 {
				b.request(api.Prefix+c.flood, "", []byte(`{"name":"C"}`))
			}
			if n := <-advisories; n != c.dropped {
				t.Errorf("%d requests were dropped, want %d", n, c.dropped)
			}
			if m, err := oldest.next(); err != nil || !strings.Contains(m.payload, `"err_code":10008`) {
				t.Errorf("a dropped request: %s, %v", m.payload, err)
			}
			close(resume)
			if m, err := first.next(); err != nil || !strings.Contains(m.payload, `"did_create":true`) {
				t.Errorf("the request in progress: %s, %v", m.payload, err)
			}
			if _, err := b.streamInfo("B"); (err == nil) != c.changed {
				t.Errorf("the stream that was waited for: %v", err)
			}
		})
	}
}

// A stream refuses messages beyond its configured buffer limits. [J-30]
func TestBufferedLimits(t *testing.T) {
	for what, change := range map[string]func(*Options){
		"messages": func(o *Options) { o.MaxBufferedMsgs = 10 },
		"bytes":    func(o *Options) { o.MaxBufferedBytes = 2000 },
	} {
		faults := &vfs.Faults{FS: vfs.NewMem()}
		b := startBench(t, faults, change)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		resume, stalled := make(chan struct{}), make(chan struct{}, 1)
		faults.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpSync {
				select {
				case stalled <- struct{}{}:
				default:
				}
				<-resume
			}
			return nil
		})
		b.request("a", "", nil)
		<-stalled
		n := 0
		for ; ; n++ {
			if m, ok := b.request("a", "", make([]byte, 200)).poll(); ok {
				if !strings.HasPrefix(m.status(), "429") {
					t.Errorf("%s: refused with %q", what, m.status())
				}
				break
			}
		}
		if n > 10 || n < 9 {
			t.Errorf("%s: %d messages wait", what, n)
		}
		close(resume)
	}
}
