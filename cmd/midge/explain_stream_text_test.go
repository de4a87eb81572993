package main

import (
	"testing"
	"time"
)

func TestFormatRoughlyRounds(t *testing.T) {
	for d, want := range map[time.Duration]string{
		4*time.Hour - 66*time.Second: "4h", 3*time.Hour + 10*time.Minute: "3h", 71 * time.Hour: "3d", 299 * time.Second: "5m",
		4900 * time.Millisecond: "5s", -time.Second: "0ms",
	} {
		if got := formatRoughly(d); got != want {
			t.Errorf("%v is %q, want %q", d, got, want)
		}
	}
}
