package main

import (
	"testing"
	"time"
)

func TestParseTimeFlag(t *testing.T) {
	now := time.Date(2026, 5, 1, 14, 40, 30, 0, time.UTC)
	for text, want := range map[string]string{
		"90m": "2026-05-01 13:10:30", "1.5d": "2026-04-30 02:40:30", "14:00": "2026-05-01 14:00:00", "15:00:01": "2026-04-30 15:00:01",
		"2026-04-01": "2026-04-01 00:00:00", "2026-04-01 09:30": "2026-04-01 09:30:00", "2026-04-01T09:30:00+02:00": "2026-04-01 07:30:00",
		"-1h": "", "d": "", "5": "", "2000000d": "", "1h2d": "", "25:00": "",
	} {
		got, err := parseTimeFlag("since", text, now)
		if (err != nil) != (want == "") || (err == nil && got.UTC().Format(time.DateTime) != want) {
			t.Errorf("%q is %v, %v; want %q", text, got, err, want)
		}
	}
}
