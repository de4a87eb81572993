package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFindTests(t *testing.T) {
	dir := t.TempDir()
	const source = `package p
var starters = []starter{startOld}
func startOld()       { harness.StartPeer() }
func (c *c) upgrade() { harness.StartReleased() }
func TestDirect()     { harness.Tool() }
func TestMethod()     { newCluster().upgrade() }
func TestTable()      { for range starters {} }
func TestNone()       { upgrade := harness.StartBinary; other.Peer(upgrade) }
`
	if err := os.WriteFile(filepath.Join(dir, "p_test.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := findTests(dir)
	if want := []string{"TestDirect", "TestMethod", "TestTable"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
