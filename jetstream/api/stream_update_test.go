package api

import (
	"encoding/json"
	"maps"
	"testing"
	"time"
)

// [J-12] [jetstream-api.md 5.4]
func TestStreamUpdates(t *testing.T) {
	const prefix = `500/10052 stream configuration update can not `
	for _, c := range []struct{ from, to, want string }{
		{
			`"description":"a"`,
			`"description":"b","subjects":["x","y"],"max_msgs":4,"max_age":1000000000,"discard":"new","allow_direct":true,"max_consumers":3`, ``,
		},
		{``, `"storage":"memory"`, prefix + `change storage type`},
		{``, `"retention":"interest"`, ``},
		{`"retention":"interest"`, ``, ``},
		{``, `"retention":"workqueue"`, prefix + `change retention policy to/from workqueue`},
		{`"retention":"workqueue"`, `"retention":"interest"`, prefix + `change retention policy to/from workqueue`},
		{``, `"sealed":true`, ``},
		{`"sealed":true`, ``, prefix + `unseal a sealed stream`},
		{``, `"deny_delete":true,"deny_purge":true`, ``},
		{`"deny_delete":true`, ``, prefix + `cancel deny message deletes`},
		{`"deny_purge":true`, ``, prefix + `cancel deny purge`},
		{`"mirror":{"name":"O"}`, `"mirror":{"name":"P"}`, `400/10055 stream mirror configuration can not be updated`},
		{`"mirror":{"name":"O"}`, `"mirror":{"name":"O","subject_transforms":[]}`, ``},
		{`"mirror":{"name":"O"}`, ``, ``},
		{``, `"mirror":{"name":"O"}`, `400/10055 stream mirror configuration can not be updated`},
		{``, `"sources":[{"name":"O"}]`, ``},
		{``, `"allow_msg_ttl":true`, ``},
		{`"allow_msg_ttl":true`, ``, `500/10052 message TTL status can not be disabled`},
		{`"subject_delete_marker_ttl":1000000000`, ``, `500/10052 message TTL status can not be disabled`},
		{``, `"allow_msg_counter":true`, prefix + `change message counter setting`},
		{`"allow_msg_counter":true`, ``, prefix + `change message counter setting`},
		{``, `"allow_msg_schedules":true`, ``},
		{`"allow_msg_schedules":true`, ``, `500/10052 message schedules can not be disabled`},
		{``, `"persist_mode":"async"`, prefix + `change persist mode`},
		{`"persist_mode":"default"`, `"persist_mode":""`, ``},
		{`"allow_atomic":true,"allow_batched":true`, ``, ``},
	} {
		old, next := mustPrepareStream(t, streamJSON(c.from)), mustPrepareStream(t, streamJSON(c.to))
		if got := formatError(CheckUpdate(old, next)); got != c.want {
			t.Errorf("{%s} to {%s}: %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

// streamJSON returns the configuration of S with extra JSON fields.
func streamJSON(fields string) string {
	if fields != "" {
		fields = "," + fields
	}
	return `{"name":"S"` + fields + `}`
}

// [J-12] What sealing does to the rest of the configuration.
func TestSeal(t *testing.T) {
	c := mustPrepareStream(t, streamJSON(`"sealed":true,"max_age":60000000000,"allow_rollup_hdrs":true,"allow_direct":true`))
	c.Seal()
	if c.MaxAge != 0 || c.Discard != DiscardNew || !c.DenyDelete || !c.DenyPurge || c.AllowRollup || !c.Sealed || !c.AllowDirect {
		t.Errorf("%+v", c)
	}
	if err := c.Prepare(testEnv(t), false); err != nil {
		t.Errorf("a sealed stream can not be updated: %v", err)
	}
}

// Equal ignores differences that users cannot see, such as explicit defaults and the metadata that servers add. That
// also holds for a configuration that was stored and read back. [J-11] [J-16]
func TestStreamEqual(t *testing.T) {
	for _, c := range []struct {
		a, b  string
		equal bool
	}{
		{``, `"subjects":["S"],"retention":"limits","max_msgs":-1,"max_bytes":-1,"max_age":0,"storage":"file","discard":"old","num_replicas":1,` +
			`"duplicate_window":120000000000,"max_consumers":-1,"max_msg_size":-1,"max_msgs_per_subject":-1,"persist_mode":"default"`, true},
		{``, `"sources":[],"metadata":{},"placement":{}`, true},
		{``, `"metadata":{"_nats.ver":"2.0.0","_nats.level":"9","_nats.req.level":"7"}`, true},
		{``, `"metadata":{"_nats.other":"x"}`, false},
		{``, `"max_msgs":5`, false},
		{`"metadata":{"a":"b"}`, `"metadata":{"a":"b","_nats.ver":"x"}`, true},
		{`"metadata":{"a":"b"}`, `"metadata":{"a":"c"}`, false},
		{`"subjects":["a","b"]`, `"subjects":["b","a"]`, false},
		{`"sources":[{"name":"O"}]`, `"sources":[{"name":"O","subject_transforms":[]}]`, true},
		{`"mirror":{"name":"O","opt_start_time":"2026-01-01T00:00:00.5Z"}`, `"mirror":{"name":"O","opt_start_time":"2026-01-01T00:00:00.500Z"}`, true},
		{`"sources":[{"name":"O"}]`, `"sources":[{"name":"O","opt_start_seq":2}]`, false},
	} {
		a, b := mustPrepareStream(t, streamJSON(c.a)), mustPrepareStream(t, streamJSON(c.b))
		a.Stamp()
		a = jsonRoundTrip(t, a)
		if a.Equal(b) != c.equal || b.Equal(a) != c.equal {
			t.Errorf("{%s} and {%s}: equal is %v", c.a, c.b, !c.equal)
		}
	}
}

// jsonRoundTrip returns a configuration as it comes back from the disk.
func jsonRoundTrip[T any](t *testing.T, c *T) *T {
	t.Helper()
	out := new(T)
	if err := json.Unmarshal(marshal(t, c), out); err != nil {
		t.Fatal(err)
	}
	return out
}

// [J-16] [jetstream-api.md 5.5]
func TestStreamLevels(t *testing.T) {
	for fields, want := range map[string]string{
		``: "0", `"allow_direct":true`: "0",
		`"allow_msg_ttl":true`: "1", `"subject_delete_marker_ttl":1000000000`: "1",
		`"allow_msg_counter":true`: "2", `"allow_atomic":true`: "2", `"allow_msg_schedules":true`: "2", `"persist_mode":"async"`: "2",
		`"allow_batched":true`: "4", `"allow_batched":true,"allow_msg_ttl":true`: "4",
		`"metadata":{"_nats.req.level":"9","_nats.ver":"1","_nats.level":"9"}`: "0",
	} {
		c := mustPrepareStream(t, streamJSON(fields))
		c.Stamp()
		if !maps.Equal(c.Metadata, map[string]string{"_nats.req.level": want}) {
			t.Errorf("{%s}: %v, want level %s", fields, c.Metadata, want)
		}
		if shown := c.Shown().Metadata; shown["_nats.level"] != "5" || shown["_nats.ver"] != Version || shown["_nats.req.level"] != want || len(shown) != 3 {
			t.Errorf("{%s} shows %v", fields, shown)
		}
		if len(c.Metadata) != 1 {
			t.Error("to show a configuration changed it")
		}
	}
	c := StreamConfig{Metadata: map[string]string{"a": "b"}}
	c.Stamp()
	if shown := c.Shown().Metadata; shown["a"] != "b" || len(shown) != 4 {
		t.Errorf("the user's metadata became %v", shown)
	}
}

// [J-16]
func TestRequiredLevel(t *testing.T) {
	for level, want := range map[string]int{"": 0, "0": 0, "4": 4, "6": 6, "x": 0} {
		if got := RequiredLevel(map[string]string{"_nats.req.level": level}); got != want {
			t.Errorf("%q: %d", level, got)
		}
	}
	if got := RequiredLevel(nil); got != 0 {
		t.Errorf("nothing stamped: %d", got)
	}
}

// [J-6] [jetstream-api.md 3] Which streams a list request with a subject filter returns.
func TestCaptures(t *testing.T) {
	c := mustPrepareStream(t, `{"name":"S","subjects":["s.a.>","s.b"]}`)
	mirror := mustPrepareStream(t, `{"name":"M","mirror":{"name":"S"}}`)
	for filter, want := range map[string]bool{
		"": true, "s.b": true, "s.*": true, "s.*.x": true, ">": true, "s.a.b.c": true, "s.a": false, "s.c": false, "zzz": false,
	} {
		if c.Captures(filter) != want {
			t.Errorf("%q: %v", filter, !want)
		}
		if mirror.Captures(filter) != (filter == "") {
			t.Errorf("a mirror and %q: %v", filter, filter != "")
		}
	}
}

// [J-11] [jetstream-api.md 5.3]
func TestOverlap(t *testing.T) {
	y := mustPrepareStream(t, `{"name":"Y","subjects":["y.*.z","w"]}`)
	for subjects, want := range map[string]bool{`["y.a.>"]`: true, `["w"]`: true, `["y.a","y.*.q"]`: false, `["a","*"]`: true} {
		x := &StreamConfig{}
		if err := json.Unmarshal([]byte(subjects), &x.Subjects); err != nil {
			t.Fatal(err)
		}
		if x.Overlap(y) != want || y.Overlap(x) != want {
			t.Errorf("%s: %v", subjects, !want)
		}
	}
}

func TestHasPathSeparator(t *testing.T) {
	for name, want := range map[string]bool{"": false, "a": false, "a.b": false, "a/b": true, `a\b`: true} {
		if HasPathSeparator(name) != want {
			t.Errorf("%q: %v", name, !want)
		}
	}
}

// Durations are nanoseconds on the wire. [jetstream-api.md 1]
func TestDurationsAreNanoseconds(t *testing.T) {
	c := mustPrepareStream(t, streamJSON(`"max_age":1500000000`))
	if c.MaxAge != 1500*time.Millisecond {
		t.Errorf("%v", c.MaxAge)
	}
}
