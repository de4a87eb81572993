package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// metric names something that is measured. Lower is better, except for the rates.
type metric string

// Figures of processor time and memory are sums over all servers of a topology.
const (
	rate            metric = "rate"         // messages per second; deliveries, where there are subscribers
	cpu             metric = "cpu-µs"       // processor time per message
	kernelShare     metric = "kernel-%"     // the kernel's share of that time
	clientCPU       metric = "client-µs"    // processor time per message of a load generator that uses nats.go
	memory          metric = "resident-MB"  // resident set size, as ps shows it
	anonymousMemory metric = "anon-MB"      // allocated memory: the resident set without the pages of files
	memoryPerItem   metric = "each-KB"      // allocated memory per connection or subscription
	latency50       metric = "p50-µs"       // median
	latency99       metric = "p99-µs"       // 99th percentile
	latency999      metric = "p999-µs"      // 99.9th percentile
	baselineLatency metric = "usual-p99-µs" // 99th percentile before a disturbance
	startTime       metric = "start-ms"     // time until the server accepts requests
	failoverTime    metric = "failover-ms"  // from the leader's death to the next acknowledgement
	deliveryTime    metric = "delivery-ms"  // from the leader's death until a consumer delivers a new message
	worstDelivery   metric = "worst-ms"     // the longest deliveryTime of a round
	creationTime    metric = "create-ms"    // mean time to create a stream
	syncTime        metric = "sync-µs"      // mean time of the disk's cheapest sync
	catchUpTime     metric = "catch-up-ms"  // until a replica that returns is current
	missedAims      metric = "misses"       // activities that stood still for too long, or got a forbidden error
	idleCoreShare   metric = "core-%"       // processor time while idle

	publishRate      metric = "publish-rate" // acknowledged messages per second during a disturbance
	usualPublishRate metric = "usual-rate"   // the same before it

	pacedRate    metric = "paced-rate" // messages per second that were asked for
	pacedSeconds metric = "paced-s"    // for how long
	maxLatency   metric = "max-µs"
)

// metricValues are the outcome of one round on one binary.
type metricValues map[metric]float64

// metricsByBinary holds the figures of each round of a workload, by binary name or limitName.
type metricsByBinary map[string][]metricValues

// median returns the median of a figure over all rounds, or false if a round lacks the figure.
func (r metricsByBinary) median(binary string, f metric) (float64, bool) {
	var values []float64
	for _, round := range r[binary] {
		if v, ok := round[f]; ok {
			values = append(values, v)
		}
	}
	n := len(values)
	if n == 0 || n < len(r[binary]) {
		return 0, false
	}
	return median(values), true
}

// median sorts values, which must not be empty, and returns their median.
func median(values []float64) float64 {
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// ratioToBaseline returns how many times better a binary is than the baseline binary, or 0 if that is unknown.
func (r metricsByBinary) ratioToBaseline(binary, baseline string, f metric) float64 {
	own, _ := r.median(binary, f)
	other, _ := r.median(baseline, f)
	switch {
	case own <= 0 || other <= 0 || f == kernelShare || f == pacedRate || f == pacedSeconds:
		return 0
	case f == rate, f == publishRate, f == usualPublishRate:
		return own / other
	}
	return other / own
}

// printResult prints one line per figure, with each binary's median and its ratio to the baseline. If the figure has a
// limit, the line ends with that and with the first binary's share of it.
func printResult(w io.Writer, workload string, binaries []serverBinary, r metricsByBinary) {
	measured := metricValues{}
	for _, rounds := range r {
		maps.Copy(measured, rounds[0])
	}
	baseline := binaries[len(binaries)-1].name
	for _, f := range slices.Sorted(maps.Keys(measured)) {
		line := fmt.Sprintf("%-20s %-12s", workload, f)
		for _, b := range binaries {
			value, factor := "-", ""
			if v, ok := r.median(b.name, f); ok {
				value = formatValue(v)
			}
			if x := r.ratioToBaseline(b.name, baseline, f); x > 0 && b.name != baseline {
				factor = fmt.Sprintf("x%.2f", x)
			}
			line += fmt.Sprintf("  %s %7s %-7s", b.name, value, factor)
		}
		if v, ok := r.median(limitName, f); ok {
			line += fmt.Sprintf("  %s %7s %s", limitName, formatValue(v), formatShare(r.ratioToBaseline(binaries[0].name, limitName, f)))
		}
		fmt.Fprintln(w, strings.TrimSpace(line))
	}
}

// formatShare formats a fraction as a percentage. It returns "" for 0, which means unknown.
func formatShare(x float64) string {
	if x == 0 {
		return ""
	}
	return formatFactor(100*x) + "%"
}

func formatValue(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.2fM", v/1e6)
	case v >= 1e4:
		return fmt.Sprintf("%.1fk", v/1e3)
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

// addLatencies adds the percentiles of some latencies.
func (f metricValues) addLatencies(all []time.Duration) {
	f[latency50] = percentile(all, 50)
	f[latency99] = percentile(all, 99)
	f[latency999] = percentile(all, 99.9)
}

// percentile returns a percentile of the latencies, in microseconds. It sorts the slice, which must not be empty.
func percentile(all []time.Duration, p float64) float64 {
	slices.Sort(all)
	return microseconds(all[int(float64(len(all))*p/100)])
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
