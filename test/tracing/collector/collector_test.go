package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// asCollector has the test's program run as the Collector.
const asCollector = "MIDGE_TEST_AS_COLLECTOR"

func TestMain(m *testing.M) {
	if os.Getenv(asCollector) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func collector(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), asCollector+"=1", "COLLECTOR_PORT=0")
	return cmd
}

// The configuration that users get is one that the Collector takes.
func TestDeployedConfiguration(t *testing.T) {
	file := filepath.FromSlash("../../../deploy/otel/collector.yaml")
	if out, err := collector(t, "validate", "--config", file).CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", file, err, out)
	}
}

var (
	endpoint = regexp.MustCompile(`"endpoint": "(127\.0\.0\.1:\d+)"`)
	field    = regexp.MustCompile(`^ +(Trace ID|Parent ID|ID|Name) +: (.*)$`)
)

// A Collector gets the spans of the demo: those of its publisher, its servers and its
// stream, in one tree.
func TestDemoReachesCollector(t *testing.T) {
	midge := os.Getenv("MIDGE_TEST_BIN")
	if midge == "" {
		t.Skip("SKIPPED: MIDGE_TEST_BIN names no midge, it is not tested with a Collector")
	}
	cmd := collector(t, "--config", "collector.yaml")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }) // ends the lines below
	lines := bufio.NewScanner(out)
	address := ""
	for address == "" && lines.Scan() {
		if m := endpoint.FindStringSubmatch(lines.Text()); m != nil {
			address = m[1]
		}
	}
	if out, err := exec.CommandContext(t.Context(), midge, "demo", "--otlp", "http://"+address).CombinedOutput(); err != nil {
		t.Fatalf("midge demo: %v\n%s", err, out)
	}

	// The demo has ended: everything is with the Collector, which ends on its own.
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	parents := map[string]string{}
	names := map[string]int{}
	traces := map[string]bool{}
	parent, id := "", ""
	for lines.Scan() {
		m := field.FindStringSubmatch(lines.Text())
		if m == nil {
			continue
		}
		switch value := strings.TrimSpace(m[2]); m[1] {
		case "Trace ID":
			traces[value] = true
		case "Parent ID":
			parent = value
		case "ID":
			id = value
		case "Name":
			parents[id] = parent
			names[value]++
		}
	}
	for _, name := range []string{"publish orders.new", "route EAST-1", "route EAST-2", "route EAST-3", "route WEST-3", "route EDGE", "store ORDERS"} {
		if names[name] != 1 {
			t.Errorf("%d spans called %q, want 1", names[name], name)
		}
	}
	if len(traces) != 1 {
		t.Errorf("%d traces, want 1", len(traces))
	}
	for id, parent := range parents {
		if _, ok := parents[parent]; !ok && parent != "" {
			t.Errorf("the span %s hangs in the air", id)
		}
	}
}
