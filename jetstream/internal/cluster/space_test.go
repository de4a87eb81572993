package cluster

import (
	"math"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// A limit that is set holds on each server, and a default one only on a majority. [JC-60]
func TestRoom(t *testing.T) {
	set := func(n int64) PlacementInfo { return PlacementInfo{MaxDisk: n} }
	byDefault := func(n int64) PlacementInfo { return PlacementInfo{DefaultMaxDisk: n} }
	servers := []string{"A", "B", "C"}
	for name, c := range map[string]struct {
		online []PlacementInfo
		want   int64
	}{
		"one small limit":       {[]PlacementInfo{set(20), set(100), byDefault(100)}, 10},
		"one short disk":        {[]PlacementInfo{byDefault(1), byDefault(200), byDefault(100)}, 90},
		"two short disks":       {[]PlacementInfo{byDefault(1), byDefault(200), byDefault(2)}, -8},
		"short beside limits":   {[]PlacementInfo{byDefault(1), set(200), set(100)}, 90},
		"one short, one silent": {[]PlacementInfo{byDefault(1), byDefault(100)}, 90},
		"all offline":           {nil, math.MaxInt64},
	} {
		st := new(State)
		for i, p := range c.online {
			st.Present = append(st.Present, Peer{Server: servers[i], Place: p})
		}
		if got := st.Room(servers, api.FileStorage, func(string) int64 { return 10 }); got != c.want {
			t.Errorf("%s: room for %d bytes, want %d", name, got, c.want)
		}
	}
}
