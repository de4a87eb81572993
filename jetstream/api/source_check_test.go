package api

import (
	"fmt"
	"testing"
)

// [J-92] [jetstream-api.md 5.2]
func TestMirrorChecks(t *testing.T) {
	checkRows(t, []row{
		{`"mirror":{"name":"O"}`, ``},
		{`"mirror":{"name":"nowhere"}`, ``},
		{`"mirror":{"name":"O"},"first_seq":10`, `400/10143 stream mirrors can not have first sequence configured`},
		{`"mirror":{"name":"O"},"subjects":["m"]`, `400/10034 stream mirrors can not contain subjects`},
		{`"mirror":{"name":"O"},"sources":[{"name":"O"}]`, `400/10031 stream mirrors can not also contain other sources`},
		{`"mirror":{"name":"O"},"allow_msg_counter":true`, `400/10173 stream mirrors can not also calculate counters`},
		{`"mirror":{"name":"O"},"allow_atomic":true`, `400/10198 stream mirrors can not also use atomic publishing`},
		{`"mirror":{"name":"O"},"allow_batched":true`, `400/10209 stream mirrors can not also use batch publishing`},
		{`"mirror":{"name":"O"},"allow_msg_schedules":true`, `400/10186 stream mirrors can not also schedule messages`},
		{`"mirror":{"name":"O"},"subject_delete_marker_ttl":1000000000`, `500/10052 subject delete markers forbidden on mirrors`},
		{`"mirror":{"name":"O","consumer":{"name":"c","deliver_subject":"d"}}`, ``},
		{`"mirror":{"name":"O","consumer":{"name":"c.d","deliver_subject":"d"}}`, `400/10213 stream mirror consumer config is invalid`},
		{`"mirror":{"name":"O","consumer":{"name":"c","deliver_subject":"d.*"}}`, `400/10213 stream mirror consumer config is invalid`},
		{`"mirror":{"name":"O","opt_start_seq":5,"consumer":{"name":"c","deliver_subject":"d"}}`, `400/10213 stream mirror consumer config is invalid`},
		{`"mirror":{"name":"O","filter_subject":"a","consumer":{"name":"c","deliver_subject":"d"}}`, `400/10213 stream mirror consumer config is invalid`},
		{`"mirror":{"name":"O","opt_start_seq":5,"opt_start_time":"2026-01-01T00:00:00Z"}`, ``},
		{`"mirror":{"name":"O","filter_subject":"o.a","subject_transforms":[{"src":"o.b","dest":"x.b"}]}`,
			`400/10150 mirror with multiple subject transforms cannot also have a single subject filter`},
		{`"mirror":{"name":"O","subject_transforms":[{"src":"o..b","dest":"x.b"}]}`, `400/10151 mirror transform source: invalid subject o..b`},
		{`"mirror":{"name":"O","subject_transforms":[{"src":"o.*","dest":"x.$5"}]}`,
			`400/10154 mirror transform: invalid mapping destination: wildcard index out of range in $5: [5]`},
		{
			`"mirror":{"name":"O","subject_transforms":[{"src":"o.*","dest":"x.$1"},{"src":"o.a","dest":"y"}]}`,
			`400/10152 mirror subject filters can not overlap`,
		},
		{`"mirror":{"name":"O","subject_transforms":[{"src":"","dest":""},{"src":"o.a","dest":"y"}]}`, `400/10152 mirror subject filters can not overlap`},
		{`"mirror":{"name":"O","subject_transforms":[{"src":"o.*","dest":""},{"src":"p.>","dest":"y.>"}]}`, ``},
		{`"mirror":{"name":"a.b"}`, `400/10142 mirrored stream name is invalid`},
		{`"mirror":{"name":""}`, `400/10142 mirrored stream name is invalid`},
		{`"mirror":{"name":"O"},"max_msg_size":10`, `400/10030 stream mirror must have max message size >= source`},
		{`"mirror":{"name":"O"},"max_msg_size":1000`, ``},
		{`"mirror":{"name":"M"}`, `500/10052 detected cycle`},
	}, func(fields string) *Error {
		_, err := prepareStream(t, `{"name":"M",`+fields+`}`, testEnv(t, `{"name":"O","max_msg_size":1000}`))
		return err
	})
}

// [J-93] [jetstream-api.md 5.2]
func TestSourceChecks(t *testing.T) {
	const duplicate = `400/10140 duplicate source configuration detected`
	checkRows(t, []row{
		{`{"name":"O"}`, ``},
		{`{"name":"bad name"}`, `400/10141 sourced stream name is invalid`},
		{`{"name":"O"},{"name":"O"}`, duplicate},
		{`{"name":"O"},{"name":"O","subject_transforms":[],"opt_start_seq":4}`, duplicate},
		{`{"name":"O","external":{"api":"$JS.D.API","deliver":""}},{"name":"O","external":{"api":"$JS.D.API","deliver":""}}`, duplicate},
		{`{"name":"O"},{"name":"O","external":{"api":"$JS.D.API","deliver":""}}`, ``},
		{`{"name":"O"},{"name":"O","filter_subject":"o.a"}`, ``},
		{`{"name":"O","filter_subject":"o.a","subject_transforms":[{"src":"o.b","dest":"x.b"}]}`,
			`400/10144 source with multiple subject transforms cannot also have a single subject filter`},
		{`{"name":"O","subject_transforms":[{"src":"o..b","dest":"x.b"}]}`, `400/10145 source transform source: invalid subject o..b`},
		{`{"name":"O","subject_transforms":[{"src":"o.*","dest":"x.$5"}]}`,
			`400/10146 source transform: invalid mapping destination: wildcard index out of range in $5: [5]`},
		{`{"name":"O","subject_transforms":[{"src":"o.*","dest":"x.$1"},{"src":"o.a","dest":"y"}]}`, `400/10147 source filters can not overlap`},
		{`{"name":"O","consumer":{"name":"c","deliver_subject":"d"}}`, ``},
		{`{"name":"O","consumer":{"name":"","deliver_subject":"d"}}`, `400/10215 stream source consumer config is invalid`},
		{`{"name":"O","opt_start_time":"2026-01-01T00:00:00Z","consumer":{"name":"c","deliver_subject":"d"}}`,
			`400/10215 stream source consumer config is invalid`},
		{`{"name":"O","consumer":{"name":"c","deliver_subject":"d"}},{"name":"O","external":{"api":"$JS.D.API","deliver":""},` +
			`"consumer":{"name":"c","deliver_subject":"e"}}`,
			`400/10216 duplicate stream source consumer detected`},
		{`{"name":"B"}`, `400/10046 stream source must have max message size >= target`},
		{`{"name":"M"}`, `500/10052 detected cycle`},
	}, func(sources string) *Error {
		_, err := prepareStream(t, `{"name":"M","max_msg_size":10,"subjects":["m"],"sources":[`+sources+`]}`,
			testEnv(t, `{"name":"O"}`, `{"name":"B","max_msg_size":1000}`))
		return err
	})
	_, err := prepareStream(t, `{"name":"M","allow_msg_schedules":true,"sources":[{"name":"O"}]}`, testEnv(t))
	if got := formatError(err); got != `400/10187 stream source can not also schedule messages` {
		t.Error(got)
	}
}

// Two of the expected error texts were also observed from nats-server 2.9.10. [J-96] [jetstream-api.md 5.2]
func TestExternalChecks(t *testing.T) {
	rows := []row{
		{`"$JS.D.API","deliver":"d"`, ``},
		{`"","deliver":""`, ``},
		{`"$JS.API","deliver":""`, `400/10021 stream external api prefix $JS.API must not overlap with $JS.API`},
		{`"$JS.*.API","deliver":""`, `500/10052 stream external api prefix "$JS.*.API" must be a valid subject without wildcards`},
		{`"$JS.API.>","deliver":""`, `500/10052 stream external api prefix "$JS.API.>" must be a valid subject without wildcards`},
		{`"$JS.D.API","deliver":"x.*"`, `400/10024 stream external delivery prefix x.* must not contain wildcards`},
		{`"$JS.D.API","deliver":"x..y"`, `400/10024 stream external delivery prefix x..y must not contain wildcards`},
	}
	checkRows(t, rows, func(external string) *Error {
		_, err := prepareStream(t, `{"name":"M","mirror":{"name":"O","external":{"api":`+external+`}}}`, testEnv(t))
		return err
	})
	checkRows(t, append(rows, row{`"$JS.D.API","deliver":"m"`, `400/10022 stream external delivery prefix m overlaps with stream subject m.*`}),
		func(external string) *Error {
			_, err := prepareStream(t, `{"name":"M","subjects":["m.*"],"sources":[{"name":"O","external":{"api":`+external+`}}]}`, testEnv(t))
			return err
		})
}

// A stream must not source from itself, however long the chain. It also must not list a source that in turn reads from
// an earlier source in the list. A cycle among other streams is not an error.
func TestCycles(t *testing.T) {
	const others = 1000
	streams := []string{`{"name":"last","sources":[{"name":"M"}]}`, `{"name":"X","mirror":{"name":"Y"}}`, `{"name":"Y","mirror":{"name":"X"}}`,
		`{"name":"Z","mirror":{"name":"X"}}`, `{"name":"ZZ","mirror":{"name":"X"}}`}
	for i := range others {
		to := fmt.Sprint(i + 1)
		if i == others-1 {
			to = "last"
		}
		streams = append(streams, fmt.Sprintf(`{"name":"%d","mirror":{"name":"%s"}}`, i, to))
	}
	env := testEnv(t, streams...)
	checkRows(t, []row{
		{`"sources":[{"name":"0"}]`, `500/10052 detected cycle`},
		{`"mirror":{"name":"0"}`, `500/10052 detected cycle`},
		{`"sources":[{"name":"X"},{"name":"last"}]`, `500/10052 detected cycle`},
		{`"sources":[{"name":"Z"},{"name":"X"}]`, ``},
		{`"sources":[{"name":"X"},{"name":"Z"}]`, `500/10052 detected cycle`}, // as nats-server 2.9.10
		{`"sources":[{"name":"Z"},{"name":"ZZ"}]`, ``},
		{`"sources":[{"name":"0","external":{"api":"$JS.D.API","deliver":""}}]`, ``},
	}, func(fields string) *Error {
		_, err := prepareStream(t, `{"name":"M",`+fields+`}`, env)
		return err
	})
}

// Streams may source from each other, or by two paths from a third one, if their filters keep the messages
// apart. No message may come back to its stream.
func TestCyclesOfSubjects(t *testing.T) {
	env := testEnv(t, `{"name":"A","subjects":["a.>"]}`, `{"name":"B","sources":[{"name":"M","filter_subject":"m.>"},{"name":"A","filter_subject":"a.1"}]}`,
		`{"name":"C","sources":[{"name":"M","filter_subject":"m.1","subject_transforms":[{"src":"m.1","dest":"c.1"}]}]}`,
		`{"name":"D","sources":[{"name":"B","filter_subject":"b.*"}]}`)
	checkRows(t, []row{
		{`"sources":[{"name":"B"}]`, `500/10052 detected cycle`},
		{`"sources":[{"name":"B","filter_subject":"m.*"}]`, `500/10052 detected cycle`},
		{`"sources":[{"name":"B","filter_subject":"b.>"}]`, ``},
		{`"sources":[{"name":"D"}]`, ``},
		{`"sources":[{"name":"A"},{"name":"B","filter_subject":"a.1"}]`, ``},
		{`"sources":[{"name":"B","subject_transforms":[{"src":"b.>","dest":"m.>"}]}]`, ``},
		{`"sources":[{"name":"B","subject_transforms":[{"src":"m.>","dest":"n.>"}]}]`, ``},
		{`"sources":[{"name":"B","subject_transforms":[{"src":"m.*","dest":"m.{{wildcard(1)}}"}]}]`, `500/10052 detected cycle`},
		{`"sources":[{"name":"B","subject_transforms":[{"src":"m.2","dest":"m.1"},{"src":"m.1","dest":"m.2"}]}]`, `500/10052 detected cycle`},
	}, func(fields string) *Error {
		_, err := prepareStream(t, `{"name":"M","subjects":["m.>"],`+fields+`}`, env)
		return err
	})
}
