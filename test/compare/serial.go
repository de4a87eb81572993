package main

// The serial workloads find what limits a server on many cores: the lock or the goroutine with the largest share of its
// CPU time. Package bottleneck explains the method.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/test/compare/bottleneck"
)

// serialPrefix replaces parallelPrefix in the name of a serial workload.
const serialPrefix = "serial-"

const (
	serialProcessors = 8 // the servers' GOMAXPROCS
	profiledFactor   = 4 // how many times longer a profiled run is, for enough samples
	namedBottlenecks = 4 // how many of a server's bottlenecks are printed and kept
)

// probeDuration is long enough for each client to have some turns on a busy machine.
const probeDuration = time.Second

// bottleneckSuffix follows the name of a bottleneck in the metric of its share.
const bottleneckSuffix = "-%"

// errProbed ends a run that has served its purpose.
var errProbed = errors.New("the locks have been probed")

func deriveSerialWorkloads(bases []workload) (serial []workload) {
	for _, w := range bases {
		w.name, w.doc = serialPrefix+strings.TrimPrefix(w.name, parallelPrefix), "the largest serial share of "+w.name
		serial = append(serial, w)
	}
	return serial
}

func (w *workload) isSerial() bool { return strings.HasPrefix(w.name, serialPrefix) }

// serialRound holds what a round of a serial workload has found out about its servers.
type serialRound struct {
	source   *bottleneck.Source // nil for a binary other than midge, of which only the CPU time is measured
	servers  []serverProfile    // in the order of benchEnv.servers
	messages int
}

type serverProfile struct {
	name    string
	cpu     time.Duration
	profile *bottleneck.Profile
}

// runSerialRound runs a workload twice: once for the profiles, and once to tell the instances of their locks apart.
func (c *command) runSerialRound(ctx context.Context, w workload, n int, b serverBinary) (metricValues, error) {
	var r serialRound
	var err error
	if b.isMidge() {
		n *= profiledFactor
		r.source, err = c.loadSource(b)
		if err != nil {
			return nil, err
		}
	}
	if _, err := runObserved(ctx, w, n, b, r.profileServers); err != nil {
		return nil, err
	}
	if b.isMidge() {
		// This run is ended early. It must last while the probes are set, which can take seconds.
		_, err := runObserved(ctx, w, n*profiledFactor, b, r.probeServers)
		if errors.Is(err, errors.ErrUnsupported) {
			fmt.Fprintln(c.stderr, "All instances of a lock count as one:", strings.SplitN(err.Error(), "\n", 2)[0])
		} else if !errors.Is(err, errProbed) {
			return nil, err
		}
		fmt.Fprint(c.stderr, r.describeBottlenecks(b.name))
	}
	return r.computeFigures(), nil
}

// loadSource returns the source of a binary.
func (c *command) loadSource(b serverBinary) (*bottleneck.Source, error) {
	dir := cmp.Or(c.sourceDirs[b.name], ".")
	if c.sources[dir] == nil {
		source, err := bottleneck.LoadSource(filepath.Join(dir, "cmd", "midge"))
		if err != nil {
			return nil, err
		}
		c.sources[dir] = source
	}
	return c.sources[dir], nil
}

// profileServers is an observer that measures each server's CPU time, and profiles it if there is a source.
func (r *serialRound) profileServers(e *benchEnv, n int, run func() error) error {
	r.messages, r.servers = n, make([]serverProfile, len(e.servers))
	measured := func() error {
		for i, s := range e.servers {
			r.servers[i] = serverProfile{name: s.name, cpu: -readUsage(s.process.Pid).cpu}
		}
		err := run()
		for i, s := range e.servers {
			r.servers[i].cpu += readUsage(s.process.Pid).cpu
		}
		return err
	}
	if r.source == nil {
		return measured()
	}
	for i, s := range e.servers {
		inner := measured
		measured = func() error {
			samples, err := bottleneck.Record(s.profileAddr, inner)
			if err == nil {
				r.servers[i].profile, err = r.source.Analyze(samples)
			}
			return err
		}
	}
	return measured()
}

// probeServers is an observer that probes the servers' locks, and then ends the run with errProbed.
func (r *serialRound) probeServers(e *benchEnv, _ int, run func() error) error {
	ctx, cancel := context.WithCancelCause(e.ctx)
	defer cancel(nil)
	go func() { cancel(cmp.Or(run(), errProbed)) }()
	errs := make([]error, len(e.servers))
	var probes sync.WaitGroup
	for i, s := range e.servers {
		probes.Go(func() { errs[i] = r.servers[i].profile.ProbeInstances(ctx, s.process.Pid, probeDuration) })
	}
	probes.Wait()
	return cmp.Or(errors.Join(errs...), context.Cause(ctx), errProbed)
}

// computeCPU returns a server's CPU time per message in microseconds, without that of the measurement.
func (r *serialRound) computeCPU(s serverProfile) float64 {
	all := microseconds(s.cpu) / float64(r.messages)
	if s.profile == nil {
		return all
	}
	return all * (1 - s.profile.Overhead)
}

func (s *serverProfile) listLargestBottlenecks() []bottleneck.Bottleneck {
	if s.profile == nil {
		return nil
	}
	list := s.profile.ListBottlenecks()
	return list[:min(len(list), namedBottlenecks)]
}

// computeFigures returns the figures of the server with the largest share. The predicted rates are those of all
// servers: each can neither use more than its cores, nor spend more than a second per second in one bottleneck.
func (r *serialRound) computeFigures() metricValues {
	f := metricValues{}
	var mostCPU, mostSerial float64
	for _, s := range r.servers {
		all := r.computeCPU(s)
		mostCPU = max(mostCPU, all)
		for _, b := range s.listLargestBottlenecks() {
			name := metric(b.Name + bottleneckSuffix)
			f[name] = max(f[name], 100*b.Share)
			mostSerial = max(mostSerial, all*b.Share)
			if 100*b.Share > f[serialShare] {
				f[serialShare] = 100 * b.Share
				f[serialTime] = all * b.Share
				f[serverCPU] = all
			}
		}
	}
	if mostCPU > 0 {
		f[rateOn8], f[rateOn32] = 1e6/max(mostCPU/8, mostSerial), 1e6/max(mostCPU/32, mostSerial)
	}
	return f
}

// describeBottlenecks returns some lines for each server.
func (r *serialRound) describeBottlenecks(binary string) string {
	var text strings.Builder
	for _, s := range r.servers {
		all := r.computeCPU(s)
		fmt.Fprintf(&text, "  %s, server %s: %s µs per message, %d samples\n", binary, s.name, formatValue(all), s.profile.Samples)
		for _, b := range s.listLargestBottlenecks() {
			instances := fmt.Sprintf("%d with %.0f%% in all", b.Instances, 100*b.AllShare)
			if b.Instances == 0 {
				instances = "all instances"
			}
			fmt.Fprintf(&text, "    %3.0f%% %7s µs  %s (%s): %s\n", 100*b.Share, formatValue(all*b.Share), b.Name, instances, b.Functions)
		}
	}
	return text.String()
}
