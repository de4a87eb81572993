package bottleneck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

// minProbedShare is the share of the samples below which a lock is not worth a probe. Probes are slow to set and to
// remove.
const minProbedShare = 0.03

// measurementName matches the functions that take the profile and the trace.
var measurementName = regexp.MustCompile(`^(runtime\.(\(\*)?trace|runtime/(trace|pprof)\.|net/http/pprof\.)`)

// Profile is the CPU time of one process, by lock and by goroutine.
type Profile struct {
	Samples  int     // without those of the measurement itself
	Overhead float64 // the measurement's share of all samples

	source     *Source
	locks      map[string]*tally
	goroutines map[uint64]*tally
	holders    map[string][][]acquisition     // for each sample under a lock, where that may have been taken
	addresses  map[acquisition]map[uint64]int // how often each instance was taken there
}

// tally counts the samples of a goroutine, or of all instances of a lock.
type tally struct {
	samples     int
	first, last uint64         // the times of those
	functions   map[string]int // by the innermost function of the program's module
	entries     map[string]int // by the outermost functions of that module
}

func addSample[K comparable](tallies map[K]*tally, key K, at uint64, own []string) {
	t := tallies[key]
	if t == nil {
		t = &tally{first: at, functions: map[string]int{}, entries: map[string]int{}}
		tallies[key] = t
	}
	t.samples++
	t.first, t.last = min(t.first, at), max(t.last, at)
	t.entries[own[0]]++
	t.functions[own[len(own)-1]]++
}

// Bottleneck is one instance of a lock, or one goroutine.
type Bottleneck struct {
	Name      string  // such as "lock stream.Stream.mu" or "goroutine stream.Stream.loop"
	Share     float64 // of the process's CPU time
	AllShare  float64 // of all instances of the lock, or of all goroutines of that name
	Instances int     // how many were seen; 0 for a lock whose instances were not told apart
	Functions string  // where most of the time goes
}

// Analyze attributes samples to locks and goroutines.
func (s *Source) Analyze(samples []Sample) (*Profile, error) {
	p := &Profile{
		source: s, locks: map[string]*tally{}, goroutines: map[uint64]*tally{},
		holders: map[string][][]acquisition{}, addresses: map[acquisition]map[uint64]int{},
	}
	// The runtime now and then reports a function with a line of one that was inlined into it.
	toleratedMisfits := 2 + len(samples)/50
	for _, sample := range samples {
		if slices.ContainsFunc(sample.stack, func(f frame) bool { return measurementName.MatchString(f.function) }) {
			p.Overhead += 1 / float64(len(samples))
			continue
		}
		p.Samples++
		if sample.goroutine == 0 || len(sample.stack) == 0 {
			continue
		}
		own := s.listOwnFunctions(sample.stack)
		addSample(p.goroutines, sample.goroutine, sample.time, own)
		held, err := s.listHeldLocks(sample.stack)
		if errors.Is(err, ErrWrongSource) && toleratedMisfits > 0 {
			toleratedMisfits--
		} else if err != nil {
			return nil, err
		}
		byLock := map[string][]acquisition{}
		for _, a := range held {
			byLock[a.lock] = append(byLock[a.lock], a)
		}
		for lock, candidates := range byLock {
			addSample(p.locks, lock, sample.time, own)
			p.holders[lock] = append(p.holders[lock], candidates)
		}
	}
	return p, nil
}

// listOwnFunctions returns the short names of the stack's functions that are in the program's module. It leaves out
// function literals, which often only start a goroutine. If none remain, it returns the outermost function.
func (s *Source) listOwnFunctions(stack []frame) (names []string) {
	shorten := strings.NewReplacer("(*", "", ")", "", "[...]", "").Replace
	for _, f := range stack {
		if s.isOwnFunction(f.function) {
			names = append(names, shorten(path.Base(f.function)))
		}
	}
	if len(names) == 0 {
		if len(stack) > 1 && stack[0].function == "runtime.goexit" { // where every goroutine returns to
			stack = stack[1:]
		}
		return []string{shorten(path.Base(stack[0].function))}
	}
	return names
}

// ProbeInstances finds out which instances of the profile's locks a process takes. The process must run the profiled
// executable under the same load. It takes about d, or less if ctx ends. If the system does not allow probes, the error
// matches errors.ErrUnsupported.
func (p *Profile) ProbeInstances(ctx context.Context, pid int, d time.Duration) error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("probes on %s: %w", runtime.GOOS, errors.ErrUnsupported)
	}
	x, err := readExecutable(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return err
	}
	byLine, counts := x.findLockInstructions(p.source), map[lockInstruction]map[uint64]int{}
	for _, a := range p.listAcquisitionsToProbe() {
		if p.addresses[a] == nil {
			p.addresses[a] = map[uint64]int{}
		}
		for _, instruction := range byLine[a.at] {
			counts[instruction] = p.addresses[a]
		}
	}
	return countAddresses(pid, counts, func() {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	})
}

func (p *Profile) listAcquisitionsToProbe() (list []acquisition) {
	for _, samples := range p.holders {
		if float64(len(samples)) >= minProbedShare*float64(p.Samples) {
			list = appendNew(list, slices.Concat(samples...)...)
		}
	}
	return list
}

// ListBottlenecks returns the busiest instance of each lock and the busiest goroutine of each name, the largest share
// first.
func (p *Profile) ListBottlenecks() []Bottleneck {
	var list []Bottleneck
	total := float64(p.Samples)
	for lock, t := range p.locks {
		samples, instances := p.weighBusiestInstance(lock)
		list = append(list, Bottleneck{"lock " + lock, samples / total, float64(t.samples) / total, instances, t.describeFunctions()})
	}
	byName := map[string][]*tally{}
	for _, t := range p.goroutines {
		name := sortKeysByValue(t.entries)[0]
		byName[name] = append(byName[name], t)
	}
	for name, tallies := range byName {
		busiest, all := slices.MaxFunc(tallies, func(a, b *tally) int { return a.samples - b.samples }), 0
		for _, t := range tallies {
			all += t.samples
		}
		b := Bottleneck{"goroutine " + name, float64(busiest.samples) / total, float64(all) / total, len(tallies), busiest.describeFunctions()}
		if areSuccessive(tallies) {
			b.Share = b.AllShare
		}
		list = append(list, b)
	}
	slices.SortFunc(list, func(a, b Bottleneck) int { return cmp.Or(cmp.Compare(b.Share, a.Share), cmp.Compare(a.Name, b.Name)) })
	return list
}

// areSuccessive reports whether no two goroutines were seen to live at the same time. They then count as one, like
// those that each write a log file until it is full.
func areSuccessive(goroutines []*tally) bool {
	slices.SortFunc(goroutines, func(a, b *tally) int { return cmp.Compare(a.first, b.first) })
	for i := 1; i < len(goroutines); i++ {
		if goroutines[i].first < goroutines[i-1].last {
			return false
		}
	}
	return true
}

// weighBusiestInstance divides each sample among the instances that were seen where its lock was taken, in proportion
// to how often. If none was seen there, the sample goes to the busiest instance.
func (p *Profile) weighBusiestInstance(lock string) (samples float64, instances int) {
	byAddress := map[uint64]float64{}
	busiest := 0.0
	unobserved := 0.0
	for _, candidates := range p.holders[lock] {
		hits := 0
		for _, a := range candidates {
			for _, n := range p.addresses[a] {
				hits += n
			}
		}
		if hits == 0 {
			unobserved++
		}
		for _, a := range candidates {
			for address, n := range p.addresses[a] {
				byAddress[address] += float64(n) / float64(hits)
				busiest = max(busiest, byAddress[address])
			}
		}
	}
	return busiest + unobserved, len(byAddress)
}

func (t *tally) describeFunctions() string {
	const most = 4
	var parts []string
	for _, name := range sortKeysByValue(t.functions)[:min(most, len(t.functions))] {
		parts = append(parts, fmt.Sprintf("%s %d%%", name, 100*t.functions[name]/t.samples))
	}
	return strings.Join(parts, ", ")
}

// sortKeysByValue returns the keys of a map, that of the largest value first.
func sortKeysByValue[K comparable, V cmp.Ordered](m map[K]V) []K {
	return slices.SortedFunc(maps.Keys(m), func(a, b K) int { return cmp.Compare(m[b], m[a]) })
}
