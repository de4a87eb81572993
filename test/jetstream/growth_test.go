package jetstream_test

// The growth_* files check that an operation costs what it touches, however large the rest of the system has grown.
// They run a table of operations against a small system and against one in which one dimension is ten times as large.
//
// A pair of operation and dimension fails if its work grows over three times as much as the bytes of its responses.
//
//	go test -run AllocationsFollow                                       # by allocations
//	MIDGE_GROWTH=2 go test -v -run CPUTime.*/R3/pending -operations ACK  # by CPU time, at twice the sizes
//
// Allocations miss searches that allocate nothing, and CPU time misses rare work such as a compaction. Neither finds a
// linear term that is still small beside the operation's fixed cost; larger sizes do.

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

var selected = flag.String("operations", "", "run only the operations whose names match this regular expression")

const (
	// growthFactor is the size of the large system over that of the small one.
	growthFactor = 10
	// tolerance is the factor by which the work may outgrow the response. It covers a logarithm and the misses of CPU
	// caches.
	tolerance = 3
	// A pair passes as soon as its rounds, at least minRounds, are within the tolerance. It fails after maxRounds.
	minRounds, maxRounds = 3, 9
)

// meter is a way to measure work.
type meter struct {
	unit    string
	start   harness.Starter
	read    func(s *grownSystem) float64 // the work so far
	repeats int                          // of an operation in a round
	// summarize reduces the rounds on the large system to one figure.
	summarize func(rounds []float64) float64
	isQuick   bool // leaves out the operations that wait for a timer or need the binary
}

// The quick part. The count covers the whole process, so no test of this package may be parallel. Timers and emptied
// pools only ever add to a round, so the cheapest round counts.
func TestAllocationsFollowTheJob(t *testing.T) {
	harness.MarkAsWorkload(t)
	allocations := meter{unit: "bytes", start: harness.StartEmbedded, repeats: 1, summarize: slices.Min[[]float64], isQuick: true}
	allocations.read = func(*grownSystem) float64 {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return float64(stats.TotalAlloc)
	}
	for _, d := range dimensions {
		t.Run(d.name, func(t *testing.T) { allocations.checkDimension(t, d, d.quickSize, 1) })
	}
}

// The part for make soak. It also finds searches that allocate nothing. MIDGE_GROWTH multiplies the sizes.
func TestCPUTimeFollowsTheJob(t *testing.T) {
	scale, err := strconv.ParseFloat(os.Getenv("MIDGE_GROWTH"), 64)
	if err != nil {
		t.Skip("make soak runs this test, with MIDGE_GROWTH=1")
	}
	t.Setenv("GOMAXPROCS", "1") // for the servers: threads that spin while they look for work make the figures vary threefold
	cpu := meter{unit: "µs", start: harness.StartBinary, repeats: 10, summarize: median}
	cpu.read = func(s *grownSystem) (micros float64) {
		for _, srv := range s.servers {
			micros += harness.CPUTime(s.t, srv).Seconds() * 1e6
		}
		return micros
	}
	for _, replicas := range []int{1, 3} {
		for _, d := range dimensions {
			t.Run(fmt.Sprintf("R%d/%s", replicas, d.name), func(t *testing.T) {
				cpu.checkDimension(t, d, int(scale*float64(d.soakSize)), replicas)
			})
		}
	}
}

// checkDimension runs all operations against a system of the given size and a larger one.
func (m meter) checkDimension(t *testing.T, d dimension, size, replicas int) {
	small := startSystem(t, m.start, replicas, d, size)
	large := startSystem(t, m.start, replicas, d, growthFactor*size)
	for _, phase := range phases() {
		ops := slices.DeleteFunc(phase, func(op operation) bool { return !m.measures(op, d, replicas) })
		// Work in the background can outlast all rounds of an operation, so one that fails gets a second attempt later.
		for _, isLastAttempt := range []bool{false, true} {
			var failed []operation
			for _, op := range ops {
				compare := m.compare
				if isLastAttempt && !m.isQuick {
					compare = m.compareUndisturbed
				}
				c := compare(op, small, large)
				report := fmt.Sprintf("%s: %.0f %s with %d %s, %.0f with %d; the work grows %.1f times, and the response %.1f times",
					op.name, c.small, m.unit, size, d.name, c.large, growthFactor*size, c.large/c.small, c.responseGrowth)
				switch {
				case c.isTolerable():
					t.Log(report)
				case isLastAttempt:
					t.Error("outgrows its job: " + report)
				default:
					failed = append(failed, op)
				}
			}
			ops = failed
		}
	}
}

// measures reports whether the meter measures a pair.
func (m meter) measures(op operation, d dimension, replicas int) bool {
	switch {
	case op.linearity != nil && slices.Contains(op.linearity.dimensions, d.name):
		return false
	case op.needsCluster && replicas == 1:
		return false
	case m.isQuick && (op.waits || op.needsBinary):
		return false
	case op.waits && !op.needsCluster && !d.isInStreams && !d.isFreeWhileIdle: // the wait would measure the idle cost
		return false
	}
	return regexp.MustCompile(*selected).MatchString(op.name)
}

// comparison is the work of one operation on the two systems.
type comparison struct {
	small, large   float64
	responseGrowth float64 // the bytes received from the large system over those from the small one; at least 1
}

func (c comparison) isTolerable() bool { return c.large <= tolerance*c.responseGrowth*c.small }

// control is an operation that touches nothing. If it costs more on the large system, that is doing something else,
// such as collecting the garbage of an earlier operation. A collection can outlast all rounds of a cheap operation.
var control = op("PING", func(s *grownSystem) { s.check(s.nc.FlushTimeout(growthTimeout)) })

// compareUndisturbed is like compare, but repeats a failed comparison unless the control has passed both before and
// after it. Work in the background that does not end fails the comparison too.
func (m meter) compareUndisturbed(op operation, small, large *grownSystem) comparison {
	for deadline := time.Now().Add(growthTimeout); ; {
		wasQuiet, isLate := m.compare(control, small, large).isTolerable(), time.Now().After(deadline)
		if !wasQuiet && !isLate {
			continue
		}
		if c := m.compare(op, small, large); c.isTolerable() || isLate || m.compare(control, small, large).isTolerable() {
			return c
		}
	}
}

// compare measures an operation on the two systems in turn, so that a change of the machine's load affects both.
func (m meter) compare(op operation, small, large *grownSystem) (c comparison) {
	systems := [2]*grownSystem{small, large}
	for _, s := range systems {
		s.operation = op.name
		if op.prepare != nil {
			op.prepare(s)
		}
		op.run(s) // fills the caches
	}
	repeats := m.repeats
	if op.waits {
		repeats = 1
	}
	var work, received [2][]float64
	for round := 1; round <= maxRounds; round++ {
		for i, s := range systems {
			bytesBefore, workBefore := s.receivedBytes(), m.read(s)
			for range repeats {
				op.run(s)
			}
			work[i] = append(work[i], (m.read(s)-workBefore)/float64(repeats))
			received[i] = append(received[i], max(1, float64(s.receivedBytes()-bytesBefore)))
		}
		c = comparison{median(work[0]), m.summarize(work[1]), max(1, median(received[1])/median(received[0]))}
		if round >= minRounds && c.isTolerable() {
			break
		}
	}
	return c
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
