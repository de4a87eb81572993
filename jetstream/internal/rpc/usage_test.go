package rpc

import (
	"encoding/json"
	"testing"
)

// deliver passes a report of server B to x.
func deliver(t *testing.T, x *RemoteUsage, m *usageReport) {
	t.Helper()
	if m == nil {
		return
	}
	m.From = "B"
	text, err := json.Marshal(m)
	if err == nil {
		err = x.HandleReport(text)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Another server's report counts only while it is valid. [JC-60]
func TestUsageOfAnotherServer(t *testing.T) {
	withA := []string{"A"}
	withB := []string{"B"}
	some := StoredBytes{10, 20}
	for name, c := range map[string]struct {
		then func(t *testing.T, a, b *RemoteUsage)
		want StoredBytes
	}{
		"it stays online": {func(t *testing.T, a, b *RemoteUsage) {
			for range 2 * fullReportRounds {
				a.nextReport(nil, withB)
				deliver(t, a, b.nextReport(map[string]StoredBytes{"X": some}, withA))
			}
		}, some},
		"it is gone": {func(_ *testing.T, a, _ *RemoteUsage) { a.nextReport(nil, nil) }, StoredBytes{}},
		"it restarts empty, unnoticed": {func(t *testing.T, a, _ *RemoteUsage) {
			deliver(t, a, new(RemoteUsage).nextReport(nil, withA))
		}, StoredBytes{}},
		"it loses the account": {func(t *testing.T, a, b *RemoteUsage) { deliver(t, a, b.nextReport(nil, withA)) }, StoredBytes{}},
		"it was silent, and has not noticed": {func(t *testing.T, a, b *RemoteUsage) {
			a.nextReport(nil, nil)
			deliver(t, b, a.nextReport(nil, withB))
			deliver(t, a, b.nextReport(map[string]StoredBytes{"X": some}, withA))
		}, some},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := new(RemoteUsage), new(RemoteUsage)
			a.nextReport(nil, withB)
			deliver(t, a, b.nextReport(map[string]StoredBytes{"X": some}, withA))
			if got := a.AccountBytes("X", 0); got != some {
				t.Fatalf("at first the account uses %v", got)
			}
			c.then(t, a, b)
			if got := a.AccountBytes("X", 0); got != c.want {
				t.Errorf("the account uses %v, want %v", got, c.want)
			}
		})
	}
}
