package conf

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A history on disk needs a store directory, and each size has a range. [I-32]
func TestHistoryOptions(t *testing.T) {
	for text, want := range map[string]string{
		`trace { history { max_memory: 8MB } }`:                      "",
		`store_dir: d, trace { history { max_age: 24h } }`:           "",
		`jetstream: true, trace { history { max_bytes: 1GB } }`:      "",
		`trace { history { max_bytes: 1GB } }`:                       "set store_dir",
		`store_dir: d, trace { history { max_bytes: 100 } }`:         "at least 16KB",
		`store_dir: d, trace { history { max_age: "-1h" } }`:         "negative",
		`trace { history { max_memory: 1GB } }`:                      "between 16KB and 256MB",
		`store_dir: d, trace { history { max_age: 24h, size: 1G } }`: `"size"`,
	} {
		o, _, err := Parse(text, "x.conf")
		if err == nil {
			o.SetDefaults()
			err = o.Validate()
		}
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	o, _, err := Parse(`trace { history { max_age: 24h, max_bytes: 1GB } }`, "x.conf")
	if err != nil || o.MsgTrace.History != (HistoryOpts{MaxAge: 24 * time.Hour, MaxBytes: 1 << 30}) {
		t.Errorf("%v, %+v", err, o)
	}
}
