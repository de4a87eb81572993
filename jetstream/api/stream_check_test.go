package api

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// testEnv returns a StreamEnv without limits, for an account that has the given streams. Each stream is a JSON
// configuration.
func testEnv(t *testing.T, streams ...string) *StreamEnv {
	t.Helper()
	have := map[string]*StreamConfig{}
	env := &StreamEnv{Account: Unlimited, Origin: func(name string) *StreamConfig { return have[name] }}
	for _, body := range streams {
		c := new(StreamConfig)
		if err := Decode([]byte(body), c, true); err != nil {
			t.Fatal(err)
		}
		have[c.Name] = c
	}
	return env
}

// prepareStream decodes the body of a stream create request, and calls Prepare on the configuration.
func prepareStream(t *testing.T, body string, env *StreamEnv) (*StreamConfig, *Error) {
	t.Helper()
	var q StreamRequest
	if err := Decode([]byte(body), &q, true); err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return &q.StreamConfig, q.Prepare(env, q.Pedantic)
}

// mustPrepareStream is like prepare, but fails the test if the configuration is invalid.
func mustPrepareStream(t *testing.T, body string, streams ...string) *StreamConfig {
	t.Helper()
	c, err := prepareStream(t, body, testEnv(t, streams...))
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return c
}

// row is a configuration and the expected error, "" for none.
type row struct{ body, want string }

// checkRows calls check with the body of each row, and compares the resulting error with the expected one.
func checkRows(t *testing.T, rows []row, check func(body string) *Error) {
	t.Helper()
	for _, r := range rows {
		if got := formatError(check(r.body)); got != r.want {
			t.Errorf("%.200s\n got %q\nwant %q", r.body, got, r.want)
		}
	}
}

// [J-10] [jetstream-api.md 5.2]
func TestStreamChecks(t *testing.T) {
	const badName = `500/10052 stream name is required and can not contain '.', '*', '>', '\', '/'`
	metadata := func(n int) string { return fmt.Sprintf(`{"name":"S","metadata":{"k":"%s"}}`, strings.Repeat("v", n-1)) }
	rows := []row{
		{`{}`, badName},
		{`{"name":"` + strings.Repeat("n", 255) + `"}`, ``},
		{`{"name":"` + strings.Repeat("n", 256) + `"}`, `500/10052 stream name is too long, maximum allowed is 255`},
		{`{"name":"S","first_seq":9223372036854775808}`, `500/10052 stream first sequence is too large, maximum allowed is 9223372036854775807`},
		{`{"name":"S","description":"` + strings.Repeat("d", 4096) + `"}`, ``},
		{`{"name":"S","description":"` + strings.Repeat("d", 4097) + `"}`, `500/10052 stream description is too long, maximum allowed is 4096`},
		{metadata(131072), ``},
		{metadata(131073), `500/10052 stream metadata exceeds maximum size of 131072 bytes`},
		{`{"name":"S","num_replicas":5}`, ``},
		{`{"name":"S","num_replicas":6}`, `500/10052 maximum replicas is 5`},
		{`{"name":"S","num_replicas":-1}`, `400/10133 replicas count cannot be negative`},
		{`{"name":"S","max_age":-1}`, `500/10052 max age can not be negative`},
		{`{"name":"S","max_age":50000000}`, `500/10052 max age needs to be >= 100ms`},
		{`{"name":"S","max_age":100000000}`, ``},
		{`{"name":"S","duplicate_window":-1}`, `500/10052 duplicates window can not be negative`},
		{`{"name":"S","duplicate_window":1000000}`, `500/10052 duplicates window needs to be >= 100ms`},
		{`{"name":"S","max_age":1000000000,"duplicate_window":2000000000}`, `500/10052 duplicates window can not be larger then max age`},
		{`{"name":"S","deny_purge":true,"allow_rollup_hdrs":true}`, `500/10052 roll-ups require the purge permission`},
		{`{"name":"S","allow_msg_counter":true}`, ``},
		{`{"name":"S","allow_msg_counter":true,"discard":"new"}`, `500/10052 counter stream cannot use discard new`},
		{`{"name":"S","allow_msg_counter":true,"allow_msg_ttl":true}`, `500/10052 counter stream cannot use message TTLs`},
		{`{"name":"S","allow_msg_counter":true,"allow_msg_schedules":true}`, `500/10052 counter stream cannot use message schedules`},
		{`{"name":"S","allow_msg_counter":true,"retention":"interest"}`, `500/10052 counter stream can only use limits retention`},
		{`{"name":"S","discard_new_per_subject":true}`, `500/10052 discard new per subject requires discard new policy to be set`},
		{`{"name":"S","discard_new_per_subject":true,"discard":"new"}`, `500/10052 discard new per subject requires max msgs per subject > 0`},
		{`{"name":"S","discard_new_per_subject":true,"discard":"new","max_msgs_per_subject":1}`, ``},
		{`{"name":"S","subject_delete_marker_ttl":999999999}`, `500/10052 subject delete marker TTL must be at least 1 second`},
		{`{"name":"S","subject_delete_marker_ttl":-1}`, `500/10052 subject delete marker TTL must not be negative`},
		{`{"name":"S","allow_msg_schedules":true,"discard":"new"}`, `500/10052 message scheduling cannot use discard new`},
		{`{"name":"S","persist_mode":"async"}`, ``},
		{`{"name":"S","persist_mode":"async","storage":"memory"}`, `500/10052 async persist mode is only supported on file storage`},
		{`{"name":"S","persist_mode":"async","num_replicas":3}`, `500/10052 async persist mode is not supported on replicated streams`},
		{`{"name":"S","persist_mode":"async","allow_atomic":true}`, `500/10052 async persist mode is not supported with atomic batch publish`},
		{`{"name":"S","placement":{"preferred":"n1"}}`, `500/10052 preferred server not permitted in placement`},
		{`{"name":"S","placement":{"cluster":"c","tags":["a"]}}`, ``},
	}
	for _, bad := range []string{" ", "\\t", "\\r", "\\n", "\\f", ".", "*", ">", "\\\\", "/", "\\u0000"} {
		rows = append(rows, row{`{"name":"a` + bad + `b"}`, badName})
	}
	checkRows(t, rows, func(body string) *Error {
		_, err := prepareStream(t, body, testEnv(t))
		return err
	})
}

// [J-10] Pedantic mode refuses what would be corrected.
func TestStreamChecksPedantic(t *testing.T) {
	rows := []row{
		{`{"name":"S"}`, ``},
		{`{"name":"S","subject_delete_marker_ttl":1000000000}`, `500/10052 subject delete marker cannot be set if message TTLs are disabled`},
		{`{"name":"S","subject_delete_marker_ttl":1000000000,"allow_msg_ttl":true}`, `500/10052 subject delete marker cannot be set if roll-ups are disabled`},
		{`{"name":"S","subject_delete_marker_ttl":1000000000,"allow_msg_ttl":true,"allow_rollup_hdrs":true}`, ``},
		{`{"name":"S","allow_msg_schedules":true}`, `500/10052 message scheduling cannot be set if roll-ups are disabled`},
		{`{"name":"S","allow_msg_schedules":true,"allow_rollup_hdrs":true}`, ``},
		{`{"name":"S","republish":{"dest":"r.>"}}`, `400/10157 pedantic mode: republish source can not be empty`},
		{`{"name":"S","max_age":5000000000}`, `400/10157 pedantic mode: duplicate window cannot be bigger than max age`},
		{`{"name":"S","max_age":5000000000,"duplicate_window":5000000000}`, ``},
		{`{"name":"S","max_age":120000000000}`, ``},
	}
	for _, field := range []string{"max_msgs", "max_msgs_per_subject", "max_bytes", "max_msg_size", "max_consumers"} {
		rows = append(rows, row{`{"name":"S","` + field + `":-2}`, "400/10157 pedantic mode: " + field + " must be set to -1"})
	}
	checkRows(t, rows, func(body string) *Error {
		_, err := prepareStream(t, strings.TrimSuffix(body, "}")+`,"pedantic":true}`, testEnv(t))
		return err
	})
}

// [J-17] [jetstream-api.md 5.2]
func TestStreamSubjects(t *testing.T) {
	const ofAPI = `500/10052 subjects that overlap with jetstream api require no-ack to be true`
	const ofSystem = `500/10052 subjects that overlap with system api require no-ack to be true`
	checkRows(t, []row{
		{`["a..b"]`, `500/10052 invalid subject`},
		{`[""]`, `500/10052 invalid subject`},
		{`["a.>.b"]`, `500/10052 invalid subject`},
		{`["a b"]`, `500/10052 invalid subject`},
		{`["a","a"]`, `500/10052 subject "a" overlaps with "a"`},
		{`["a.*","a.b"]`, `500/10052 subject "a.*" overlaps with "a.b"`},
		{`["a.b","a.*"]`, `500/10052 subject "a.b" overlaps with "a.*"`},
		{`["b.>","b.c",".."]`, `500/10052 invalid subject`},
		{`["$JS.API.>",".."]`, ofAPI},
		{`["y.a","y.*.q"]`, ``},
		{`[">"]`, `500/10052 capturing all subjects requires no-ack to be true`},
		{`[">"],"no_ack":true`, ``},
		{`[">"],"no_ack":true,"num_replicas":3`, `500/10052 capturing all subjects requires replicas of 1`},
		{`["$JS.API.>"]`, ofAPI},
		{`["$JS.API.>"],"no_ack":true`, ``},
		{`["*.API"]`, ofAPI},
		{`["$JS.>"]`, ofAPI},
		{`["$JS.EVENT.>"]`, ``},
		{`["$JS.EVENT.ADVISORY.*"]`, ``},
		{`["$JS.*.ADVISORY"]`, ofAPI},
		{`["$JSC.a"]`, ofAPI},
		{`["$NRG.a"]`, ofAPI},
		{`["$SYS.>"]`, ofSystem},
		{`["$SYS.ACCOUNT.>"]`, ``},
		{`["$SYS.ACCOUNT.*.CONNECT"]`, ``},
		{`["$SYS.SERVER.a"]`, ofSystem},
		{`["$SYS.SERVER.a"],"no_ack":true`, ``},
		{`["$KV.b.>"]`, ``},
	}, func(subjects string) *Error {
		_, err := prepareStream(t, `{"name":"S","subjects":`+subjects+`}`, testEnv(t))
		return err
	})
}

// [J-90] [J-91] [jetstream-api.md 5.2]
func TestStreamMappings(t *testing.T) {
	const cycle = `500/10052 stream configuration for republish destination forms a cycle`
	checkRows(t, []row{
		{`"subject_transform":{"src":"x..y","dest":"t.>"}`, `400/10155 stream transform source: invalid subject x..y`},
		{`"subject_transform":{"src":"x.*","dest":"t.$5"}`,
			`400/10156 stream transform: invalid mapping destination: wildcard index out of range in $5: [5]`},
		{`"subject_transform":{"src":"x.*","dest":"t.$1"}`, ``},
		{`"subject_transform":{"src":"","dest":"t.>"}`, ``},
		{`"republish":{"src":"x.>","dest":"x.r.>"}`, cycle},
		{`"republish":{"src":"x.*","dest":"x.$1"}`, cycle},
		{`"republish":{"dest":">"}`, cycle},
		{`"republish":{"src":"x.*","dest":"b.c.$9"}`,
			`500/10052 stream configuration for republish with transform from 'x.*' to 'b.c.$9' not valid`},
		{`"republish":{"src":"x..*","dest":"b.c"}`, `500/10052 stream configuration for republish with transform from 'x..*' to 'b.c' not valid`},
		{`"republish":{"src":"x.*","dest":"r.$1","headers_only":true}`, ``},
		{`"republish":{"dest":">"},"subject_transform":{"src":"x.>","dest":"y.>"}`, ``}, // republished below y
		{`"republish":{"dest":">"},"subject_transform":{"src":"x.>","dest":"x.y.>"}`, cycle},
		{`"republish":{"dest":">"},"subject_transform":{"src":"x.*","dest":"{{wildcard(1)}}.y"}`, cycle},
		{`"republish":{"dest":">"},"subject_transform":{"src":"x.1","dest":"y.1"}`, cycle}, // subjects other than x.1 are not transformed, so they loop
		{`"republish":{"src":"y.>","dest":"x.>"},"subject_transform":{"src":"x.>","dest":"y.>"}`, cycle},
	}, func(fields string) *Error {
		_, err := prepareStream(t, `{"name":"X","subjects":["x.>"],`+fields+`}`, testEnv(t))
		return err
	})
	if c := mustPrepareStream(t, `{"name":"X","republish":{"dest":"r.>"}}`); c.RePublish.Source != ">" {
		t.Errorf("without a source %q is republished", c.RePublish.Source)
	}
}

// [J-123] [J-125]
func TestStreamLimits(t *testing.T) {
	env := testEnv(t)
	env.MaxDuplicate = time.Minute
	env.Account.MaxBytesRequired = true
	env.Account.MemoryMaxStreamBytes, env.Account.StoreMaxStreamBytes = 20000, 40000
	const tooMuch = `400/10122 stream max bytes exceeds account limit max stream bytes`
	checkRows(t, []row{
		{`{"name":"S","max_bytes":40000}`, ``},
		{`{"name":"S","max_bytes":40001}`, tooMuch},
		{`{"name":"S","max_bytes":20000,"storage":"memory"}`, ``},
		{`{"name":"S","max_bytes":20001,"storage":"memory"}`, tooMuch},
		{`{"name":"S"}`, `400/10113 account requires a stream config to have max bytes set`},
		{`{"name":"S","max_bytes":1000,"duplicate_window":120000000000}`, `500/10052 duplicates window can not be larger then server limit of 1m0s`},
		{`{"name":"S","max_bytes":1000,"duplicate_window":60000000000}`, ``},
	}, func(body string) *Error {
		_, err := prepareStream(t, body, env)
		return err
	})
	c, err := prepareStream(t, `{"name":"S","max_bytes":1000}`, env)
	if err != nil || c.Duplicates != time.Minute {
		t.Errorf("a window of %v by default, %v", c.Duplicates, err)
	}
}

// [J-9] [jetstream-api.md 5.1]
func TestStreamDefaults(t *testing.T) {
	for _, c := range []struct{ body, want string }{
		{`{"name":"D"}`, `"subjects":["D"],"duplicate_window":120000000000`},
		{`{"name":"D","subjects":[],"sources":[],"metadata":{},"placement":{"tags":[]}}`, `"subjects":["D"],"duplicate_window":120000000000`},
		{`{"name":"D","max_age":1000000000}`, `"subjects":["D"],"duplicate_window":1000000000,"max_age":1000000000`},
		{`{"name":"D","mirror":{"name":"O"}}`, `"mirror":{"name":"O"}`},
		{`{"name":"D","mirror":{"name":"L"}}`, `"mirror":{"name":"L"},"mirror_direct":true`},
		{`{"name":"D","sources":[{"name":"O"}]}`, `"sources":[{"name":"O"}]`},
		{`{"name":"D","max_msgs":0,"max_bytes":-7,"max_msg_size":-2,"max_consumers":-2,"max_msgs_per_subject":-9}`,
			`"subjects":["D"],"duplicate_window":120000000000`},
		{`{"name":"D","subject_delete_marker_ttl":1000000000,"deny_purge":true}`,
			`"subjects":["D"],"duplicate_window":120000000000,"subject_delete_marker_ttl":1000000000,"allow_msg_ttl":true,"allow_rollup_hdrs":true`},
		{`{"name":"D","allow_msg_schedules":true,"deny_purge":true}`,
			`"subjects":["D"],"duplicate_window":120000000000,"allow_msg_schedules":true,"allow_rollup_hdrs":true`},
	} {
		got := mustPrepareStream(t, c.body, `{"name":"O"}`, `{"name":"L","allow_direct":true}`)
		// The expected fields override these defaults, because the last of two JSON fields with the same name wins.
		expectSameJSON(t, marshal(t, got), `{"name":"D","retention":"limits","max_consumers":-1,"max_msgs":-1,"max_bytes":-1,"max_age":0,
			"max_msgs_per_subject":-1,"max_msg_size":-1,"discard":"old","storage":"file","num_replicas":1,"compression":"none",
			"allow_direct":false,"mirror_direct":false,"sealed":false,"deny_delete":false,"deny_purge":false,"allow_rollup_hdrs":false,
			"consumer_limits":{},"allow_msg_ttl":false,`+c.want+`}`)
	}
}

// The errors of a thoroughly wrong configuration are fixed one by one: the reported error is always the
// first of those that are left. [J-10]
func TestStreamChecksInOrder(t *testing.T) {
	good := mustPrepareStream(t, `{"name":"S","subjects":["s"]}`)
	c := StreamConfig{Name: "a.b", Description: strings.Repeat("d", 5000), Replicas: 6, MaxAge: -1, Duplicates: -1, DenyPurge: true, AllowRollup: true,
		AllowMsgCounter: true, AllowMsgTTL: true, DiscardNewPerSubject: true, SubjectDeleteMarkerTTL: -1, PersistMode: AsyncPersist,
		Storage: MemoryStorage, Sources: []*StreamSource{{Name: "x.y"}}, Subjects: []string{"a..b"},
		SubjectTransform: &SubjectTransform{Source: "x..y"}, RePublish: &RePublish{Destination: "s"}, Placement: &Placement{Preferred: "n"}}
	env := testEnv(t)
	env.Account.MaxBytesRequired = true
	for _, step := range []struct {
		want string
		fix  func()
	}{
		{`stream name is required and can not contain '.', '*', '>', '\', '/'`, func() { c.Name = "S" }},
		{"stream description is too long, maximum allowed is 4096", func() { c.Description = "" }},
		{"maximum replicas is 5", func() { c.Replicas = 1 }},
		{"max age can not be negative", func() { c.MaxAge = 0 }},
		{"duplicates window can not be negative", func() { c.Duplicates = 0 }},
		{"roll-ups require the purge permission", func() { c.DenyPurge = false }},
		{"counter stream cannot use message TTLs", func() { c.AllowMsgCounter = false }},
		{"discard new per subject requires discard new policy to be set", func() { c.DiscardNewPerSubject = false }},
		{"subject delete marker TTL must not be negative", func() { c.SubjectDeleteMarkerTTL = 0 }},
		{"async persist mode is only supported on file storage", func() { c.Storage = FileStorage }},
		{"sourced stream name is invalid", func() { c.Sources[0].Name = "S" }},
		{"detected cycle", func() { c.Sources = nil }},
		{"invalid subject", func() { c.Subjects = good.Subjects }},
		{"account requires a stream config to have max bytes set", func() { c.MaxBytes = 1 }},
		{"stream transform source: invalid subject x..y", func() { c.SubjectTransform = nil }},
		{"stream configuration for republish destination forms a cycle", func() { c.RePublish = nil }},
		{"preferred server not permitted in placement", func() { c.Placement = nil }},
	} {
		try := c
		if err := try.Prepare(env, false); err == nil || err.Description != step.want {
			t.Fatalf("%v, want %q", err, step.want)
		}
		step.fix()
	}
	if err := c.Prepare(env, false); err != nil {
		t.Errorf("all is fixed: %v", err)
	}
}
