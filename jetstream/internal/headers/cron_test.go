package headers

import (
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no zones
)

// [J-172]
func TestCronAroundChangesOfOffset(t *testing.T) {
	for _, c := range []struct {
		name, zone, pattern string
		times               []string // each is the next one after the previous
	}{
		{
			"day without midnight", "Asia/Beirut", "0 0 12 * * SUN",
			[]string{"2025-03-23T12:00:00+02:00", "2025-03-30T12:00:00+03:00", "2025-04-06T12:00:00+03:00"},
		},
		{"missing midnight", "Asia/Beirut", "@weekly", []string{"2025-03-23T00:00:00+02:00", "2025-03-30T01:00:00+03:00", "2025-04-06T00:00:00+03:00"}},
		{"west of Greenwich", "America/Santiago", "0 0 9 7 * *", []string{"2025-08-07T09:00:00-04:00", "2025-09-07T09:00:00-03:00"}},
		{"skipped times", "Europe/Paris", "0 15,45 2 * * *", []string{"2025-03-29T02:45:00+01:00", "2025-03-30T03:00:00+02:00", "2025-03-31T02:15:00+02:00"}},
		{"repeated time", "Europe/Paris", "0 30 2 * * *", []string{"2025-10-25T02:30:00+02:00", "2025-10-26T02:30:00+02:00", "2025-10-27T02:30:00+01:00"}},
		{"during the repeat", "Europe/Paris", "0 30 2 * * *", []string{"2025-10-26T02:10:00+01:00", "2025-10-27T02:30:00+01:00"}},
		{"hourly in spring", "Europe/Paris", "0 30 * * * *", []string{"2025-03-30T01:30:00+01:00", "2025-03-30T03:30:00+02:00"}},
		{"hourly in autumn", "Europe/Paris", "@hourly", []string{"2025-10-26T02:00:00+02:00", "2025-10-26T02:00:00+01:00", "2025-10-26T03:00:00+01:00"}},
		{"half an hour", "Australia/Lord_Howe", "0 0 9 * * *", []string{"2025-10-04T09:00:00+10:30", "2025-10-05T09:00:00+11:00"}},
		{"skipped day", "Pacific/Apia", "0 0 9 * * *", []string{"2011-12-29T09:00:00-10:00", "2011-12-31T00:00:00+14:00", "2011-12-31T09:00:00+14:00"}},
		{"end of a leap year", "Europe/Paris", "0 0 9 * * *", []string{"2040-12-30T09:00:00+01:00", "2040-12-31T09:00:00+01:00", "2041-01-01T09:00:00+01:00"}},
		{"years ahead", "Europe/Paris", "0 0 9 29 2 *", []string{"2040-02-29T09:00:00+01:00", "2044-02-29T09:00:00+01:00"}},
	} {
		schedule, err := ParseSchedule(c.pattern, []byte(c.zone))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		var previous time.Time
		for i, text := range c.times {
			want, err := time.Parse(time.RFC3339, text)
			if err != nil {
				t.Fatal(err)
			}
			if i > 0 && !schedule.Next(previous).Equal(want) {
				t.Errorf("%s: after %v comes %v, want %v", c.name, previous, schedule.Next(previous).In(want.Location()), want)
			}
			previous = want
		}
	}
}
