package bottleneck

import (
	"bufio"
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// startKnown builds and starts testdata/known. It returns the process and the address of its profiling port.
func startKnown(t *testing.T) (pid int, addr string) {
	binary := filepath.Join(t.TempDir(), "known.exe")
	if out, err := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", binary, "./testdata/known").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cmd := exec.Command(binary)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=8")
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		cmd.Wait()
	})
	addr, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid, strings.TrimSpace(addr)
}

func recordSecond(t *testing.T, addr string) []Sample {
	samples, err := Record(addr, func() error {
		time.Sleep(time.Second)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return samples
}

func TestKnownSharesAreFound(t *testing.T) {
	t.Parallel()
	const wantSamples = 200
	source, err := LoadSource("testdata/known")
	if err != nil {
		t.Fatal(err)
	}
	pid, addr := startKnown(t)
	var samples []Sample
	for len(samples) < wantSamples {
		samples = append(samples, recordSecond(t, addr)...)
	}
	p, err := source.Analyze(samples)
	if err != nil {
		t.Fatal(err)
	}
	find := func(name string) Bottleneck {
		list := p.ListBottlenecks()
		i := slices.IndexFunc(list, func(b Bottleneck) bool { return b.Name == name })
		if i < 0 {
			t.Fatalf("no %s in %v", name, list)
		}
		return list[i]
	}
	check := func(name string, share, allShare float64) {
		t.Helper()
		// The samples are random. Five standard errors are exceeded in less than one run in a million.
		isNear := func(got, want float64) bool {
			return math.Abs(got-want) <= 5*math.Sqrt(want*(1-want)/float64(p.Samples))+0.02
		}
		b := find(name)
		t.Logf("%d samples: %+v", p.Samples, b)
		if !isNear(b.Share, share) || !isNear(b.AllShare, allShare) {
			t.Errorf("want %.3f of %.3f", share, allShare)
		}
	}
	check("goroutine main.runCollector", 0.3, 0.3)
	check("goroutine main.runWorker", 0.7/16, 0.7)
	check("lock known.stream.mu", 0.4, 0.4) // its instances have not been told apart yet

	// The workers take turns, so each stream is seen once the process has had enough CPU time.
	for began := time.Now(); find("lock known.stream.mu").Instances < 16 || find("lock known.journal.mu").Instances < 1; {
		if err := p.ProbeInstances(t.Context(), pid, 200*time.Millisecond); errors.Is(err, errors.ErrUnsupported) {
			t.Skip(err)
		} else if err != nil || time.Since(began) > 20*time.Second {
			t.Fatalf("%v: %v", err, p.ListBottlenecks())
		}
	}
	check("lock known.journal.mu", 0.3, 0.3)
	check("lock known.stream.mu", 0.4/16, 0.4)
	if n := find("lock known.journal.mu").Instances; n != 1 {
		t.Errorf("the shared lock has %d instances", n)
	}
}

// flowCases has a comment on each line that is checked, with the locks that are held there.
const flowCases = `package p

type T struct{ a, b mutex; shards [4]struct{ mu mutex } }

func (t *T) unlock() {
	t.a.Unlock()
	work() // held:
}

func (t *T) lockBoth() { t.a.Lock(); t.b.Lock() }

func (t *T) deferred() {
	work() // held:
	t.a.Lock() // held:
	defer t.a.Unlock()
	work() // held: T.a
	go func() {
		work() // literal:
	}()
}

func branches(t *T, i int) {
	t.a.Lock()
	if i > 0 {
		t.a.Unlock() // held:
		work() // held:
		return
	}
	work() // held: T.a
	t.unlock() // held: T.a
	t.deferred() // held:
	work() // held:
	t.lockBoth()
	work() // held: T.a T.b
}

func try(t *T, i int) {
	if i > 0 || !t.a.TryLock() {
		work() // held:
		return
	}
	work() // held: T.a
	t.a.Unlock()
	shard := &t.shards[i]
	switch {
	case shard.mu.TryLock():
		work() // held: T.mu
	default:
		work() // held:
	}
	work() // held: T.mu
}

func loops(t *T, c chan int) {
outer:
	for {
		work() // held:
		t.a.Lock()
		select {
		case <-c:
			break outer
		default:
		}
		t.a.Unlock()
	}
	work() // held: T.a
	t.a.Unlock()
	for range c {
		work() // held: T.b
		t.b.Lock()
	}
}
`

func loadFlowCases(t *testing.T) *Source {
	file := filepath.Join(t.TempDir(), "p.go")
	if err := os.WriteFile(file, []byte(flowCases), 0o600); err != nil {
		t.Fatal(err)
	}
	return &Source{packages: map[string]*sourcePackage{"x/p": {path: "x/p", isOwn: true, files: []string{file}}}}
}

func listLockNames(t *testing.T, s *Source, stack ...frame) string {
	held, err := s.listHeldLocks(stack)
	if err != nil {
		t.Fatal(err)
	}
	var names string
	for _, a := range held {
		names += " " + strings.TrimPrefix(a.lock, "p.")
	}
	return names
}

func TestLocksAreFollowedThroughFunctions(t *testing.T) {
	s, function := loadFlowCases(t), ""
	for i, line := range strings.Split(flowCases, "\n") {
		if declaration, ok := strings.CutPrefix(line, "func "); ok {
			function, _, _ = strings.Cut(strings.TrimPrefix(declaration, "(t *T) "), "(")
		}
		for mark, suffix := range map[string]string{"// held:": "", "// literal:": ".func1"} {
			if _, want, ok := strings.Cut(line, mark); ok {
				if got := listLockNames(t, s, frame{"x/p." + function + suffix, "x/p/p.go", i + 1}); got != want {
					t.Errorf("line %d: %s: got %q", i+1, line, got)
				}
			}
		}
	}
}

func TestLocksAreFollowedThroughStacks(t *testing.T) {
	s := loadFlowCases(t)
	at := func(function, text string) frame {
		before, _, _ := strings.Cut(flowCases, text)
		return frame{"x/p." + function, "x/p/p.go", 1 + strings.Count(before, "\n")}
	}
	caller, library := at("branches", "t.unlock() //"), frame{"runtime.memmove", "runtime/memmove_amd64.s", 1}
	if got := listLockNames(t, s, caller, library); got != " T.a" {
		t.Errorf("in a callee: %q", got)
	}
	if got := listLockNames(t, s, caller, at("(*T).unlock", "work() // held:"), library); got != "" {
		t.Errorf("after a callee has unlocked: %q", got)
	}
	if got := listLockNames(t, s, at("(*T).deferred", "}\n\nfunc branches"), frame{"sync.(*Mutex).Unlock", "sync/mutex.go", 1}); got != "" {
		t.Errorf("in a deferred Unlock: %q", got)
	}
	for _, wrong := range []frame{at("loops", "t.unlock() //"), {"x/p.loops", "/elsewhere/p.go", 1}} {
		if _, err := s.listHeldLocks([]frame{wrong}); !errors.Is(err, ErrWrongSource) {
			t.Errorf("%v: %v", wrong, err)
		}
	}
}

func TestSuccessiveGoroutinesCountAsOne(t *testing.T) {
	for want, goroutines := range map[float64][]uint64{1: {1, 1, 2, 2}, 0.5: {1, 2, 1, 2}} {
		var samples []Sample
		for i, id := range goroutines {
			samples = append(samples, Sample{uint64(i), id, []frame{{"log.run", "log/log.go", 1}}})
		}
		p, err := new(Source).Analyze(samples)
		if err != nil || p.ListBottlenecks()[0].Share != want {
			t.Errorf("%v: %v, %v", goroutines, p.ListBottlenecks(), err)
		}
	}
}

func TestBrokenTraceIsRefused(t *testing.T) {
	const header = "go 1.26 trace\x00\x00\x00"
	for _, trace := range []string{"", "404 page not found", header + "\x09", header + "\x01\x01\x01\x01\x05ab", header + "\x01\x01\x01\x01\x02\x06\x09"} {
		if _, err := parseTrace([]byte(trace)); err == nil {
			t.Errorf("%q was accepted", trace)
		}
	}
}
