package process_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// world is one run: the servers, the model of what they should have, and the history.
type world struct {
	t     *testing.T
	rng   *rand.Rand // only for drawing steps
	setup setup
	dir   string // stores and logs; kept after a failure

	hub, edge *domain // edge is nil without a leaf cluster
	servers   []*server
	accounts  []*account
	devices   devices
	names     int // how many streams, accounts and the like were named

	authority       *harness.Authority // nil without TLS
	operator        *operator          // nil with configured accounts
	trouble         *trouble           // nil while all servers are up
	lastDisturbance time.Time          // when a server last stopped or started

	stopLoad               func()
	begin                  time.Time
	history                []string
	operations             int
	numOperationsInTrouble int // operations that began while a server was away, or within a second of its return

	// mu guards what the load shares with the operator: streams, their ledgers, and the servers' clients.
	mu        sync.Mutex
	streams   []*stream
	clientRNG *rand.Rand
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0)), clientRNG: rand.New(rand.NewPCG(seed, 3)), stopLoad: func() {}}
	w.drawSetup()
	w.devices = devices{
		account: &account{name: "DEVICES", id: "DEVICES", domain: w.hub}, rng: rand.New(rand.NewPCG(seed, 1)), password: "secret", waiting: map[string]bool{},
		plugs: newPlugs(), plugRNG: rand.New(rand.NewPCG(seed, 2)),
	}
	return w
}

// newName returns a name that nothing had before.
func (w *world) newName(prefix string) string {
	w.names++
	return fmt.Sprint(prefix, w.names)
}

// note adds a line to the history.
func (w *world) note(format string, args ...any) {
	now := time.Now()
	w.history = append(w.history, fmt.Sprintf("%s %6.2fs  ", now.Format("15:04:05.000"), now.Sub(w.begin).Seconds())+fmt.Sprintf(format, args...))
}

// fail ends the run.
func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.note("FAILED: "+format, args...)
	w.t.Fatalf("verdict: "+format, args...)
}

// await fails unless check succeeds by the deadline. A check that began in time is not cut short.
func (w *world) await(deadline time.Time, what string, check func() error) {
	w.t.Helper()
	for pace := time.Tick(100 * time.Millisecond); ; <-pace {
		late := time.Now().After(deadline)
		err := check()
		if err == nil {
			return
		}
		w.checkProcesses()
		if late {
			w.fail("%s: %v", what, err)
		}
	}
}

// startLoad publishes to the streams in the background until stopLoad is called, so that operations run under traffic.
// The load's acknowledgements are recorded, but its refusals are ignored. Refusals are checked only for the operator's
// own publishes.
func (w *world) startLoad() {
	ctx, cancel := context.WithCancel(w.t.Context())
	var publishers sync.WaitGroup
	w.stopLoad = func() { cancel(); publishers.Wait() }
	for range 2 {
		publishers.Go(func() {
			for pace := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-pace {
				w.mu.Lock()
				s := pick(w.clientRNG, filter(w.streams, func(s *stream) bool { return s.isUnderLoad })...)
				w.mu.Unlock()
				if s != nil {
					w.publishLoad(ctx, s)
				}
			}
		})
	}
}

// choose returns a client's choice among n things. It takes no number from the steps, whose order a seed fixes.
func (w *world) choose(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.clientRNG.IntN(n)
}

func (w *world) publishLoad(ctx context.Context, s *stream) {
	w.mu.Lock()
	ledger, loaded := s.ledger, s.isUnderLoad
	if loaded {
		s.publishing.Add(1)
		defer s.publishing.Done()
	}
	w.mu.Unlock()
	if c, err := w.connect(s.account); loaded && err == nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = w.publish(ctx, c, s.name, ledger, "load "+newPayload(0))
	}
}

// setLoad includes a stream in the load, or takes it out and waits for the publishes that are under way.
func (w *world) setLoad(s *stream, on bool) {
	w.mu.Lock()
	s.isUnderLoad = on && s.kind == plain
	w.mu.Unlock()
	if !on {
		s.publishing.Wait()
	}
}

// finish stops the servers, and reports a failure with all that is needed to repeat and understand it.
func (w *world) finish(command string) {
	w.stopLoad()
	if w.t.Failed() {
		w.savePages()
	}
	for _, p := range w.devices.plugs {
		p.lose()
	}
	for _, srv := range w.servers {
		w.disconnect(srv)
		if srv.process != nil && w.t.Failed() && !srv.ended() {
			harness.Kill(w.t, srv.process) // the files stay as they were
		} else if srv.process != nil {
			srv.process.Stop(w.t)
		}
		if text := srv.findPanic(); text != "" {
			w.t.Errorf("verdict: %s has panicked: %s", srv.name, text)
		}
	}
	w.t.Logf("%d operations on %v; %d with trouble", w.operations, w.setup, w.numOperationsInTrouble)
	if !w.t.Failed() {
		os.RemoveAll(w.dir)
		return
	}
	w.t.Logf("history:\n%s\nrepeat with: %s\nlogs, stores and monitoring pages: %s", strings.Join(w.history, "\n"), command, w.dir)
}

// savePages writes the monitoring pages of the servers that respond beside their logs.
func (w *world) savePages() {
	for _, srv := range w.servers {
		if srv.process == nil || srv.frozen {
			continue
		}
		for _, page := range []string{"healthz?details=true", "jsz?streams=true&consumers=true&config=true", "raftz?all=true", "stacksz"} {
			if _, body, err := srv.get(page); err == nil {
				name, _, _ := strings.Cut(page, "?")
				os.WriteFile(filepath.Join(w.dir, srv.slot+"."+name), body, 0o600)
			}
		}
	}
}
