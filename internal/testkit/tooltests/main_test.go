package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFindTests(t *testing.T) {
	dir := t.TempDir()
	const source = `package p
var starters = []starter{startOld}
func startOld()       { harness.StartNATSServer() }
func (c *c) upgrade() { harness.StartLastRelease() }
func TestDirect()     { harness.RequireTool() }
func TestMethod()     { newCluster().upgrade() }
func TestTable()      { for range starters {} }
func TestNone()       { upgrade := harness.StartBinary; other.RequireTool(upgrade) }
`
	if err := os.WriteFile(filepath.Join(dir, "p_test.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := findTests(dir)
	if want := []string{"TestDirect", "TestMethod", "TestTable"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

// toolFuncs holds names as strings, which the compiler does not check when a function is renamed.
func TestToolFuncsExist(t *testing.T) {
	files, err := filepath.Glob("../harness/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var source []byte
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	for _, name := range toolFuncs {
		if !bytes.Contains(source, []byte("\nfunc "+name+"(")) {
			t.Errorf("internal/testkit/harness has no function %s", name)
		}
	}
}
