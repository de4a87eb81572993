package stream

import (
	"slices"
	"testing"
)

// A stream's maintenance runs on every tick for a while after the stream was active, and on every fifth tick after
// that.
func TestMaintenanceSlowsDownWhenIdle(t *testing.T) {
	var p maintenanceSchedule
	var due []int
	for tick := 1; tick <= 30; tick++ {
		if tick == 17 {
			p.markActive()
		}
		if p.advance(tick) {
			due = append(due, tick)
		}
	}
	if want := []int{1, 2, 3, 4, 5, 10, 15, 17, 18, 19, 20, 25, 30}; !slices.Equal(due, want) {
		t.Errorf("maintenance is due on %v, want %v", due, want)
	}
}
