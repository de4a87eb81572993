package conformance

import "testing"

func TestPick(t *testing.T) {
	v := parse[any](t, `{"n":3,"l":[{"name":"b","x":[2,1]},{"name":"a"}],"m":{"k":"v"}}`)
	for path, want := range map[string]string{
		"n": `3`, "none": `null`, "l.0.name": `"b"`, "l.*.name:sort": `["a","b"]`, "l[name=b].x": `[[2,1]]`, "l[name=z].x": `[]`,
		"m:keys": `["k"]`, ":keys": `["l","m","n"]`, "n:pos": `true`, "m.k:~^v$": `true`, "l:len": `2`,
		"l.*:shape": `[{"name":"string","x":["number"]},{"name":"string"}]`,
	} {
		if got := canonicalJSON(selectPaths(v, []string{path})[path]); got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
}

func TestConditions(t *testing.T) {
	v := parse[any](t, `{"success":true,"cluster":{"replicas":[{"name":"dead","current":false},{"name":"F","current":true}]}}`)
	for text, holds := range map[string]bool{
		`{"success":true,"cluster.desired":null,"cluster.replicas:len":2}`:              true,
		`{"cluster.replicas[name=dead].current":[false],"cluster.replicas[name=X]":[]}`: true,
		`{"cluster.replicas:len":1}`: false,
		`{"cluster.leader":"L"}`:     false,
		`{"success":null}`:           false,
	} {
		if err := parse[condition](t, text).evaluate(v); (err == nil) != holds {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// Only read-only steps may be repeated until they have the expected outcome.
func TestStepsThatOnlyRead(t *testing.T) {
	for api, want := range map[string]bool{
		"INFO": true, "STREAM.INFO.S": true, "CONSUMER.NAMES.S": true, "STREAM.MSG.GET.S": true, "DIRECT.GET.S": true,
		"STREAM.CREATE.INFO": false, "STREAM.MSG.DELETE.S": false, "CONSUMER.MSG.NEXT.S.C": false, "STREAM.PURGE.S": false,
	} {
		if got := (step{JS: &jsSpec{API: api}}).onlyReads(); got != want {
			t.Errorf("%s: %v", api, got)
		}
	}
	for subject, want := range map[string]bool{
		"$SYS.REQ.SERVER.PING.JSZ": true, "$SYS.REQ.SERVER.X.RELOAD": false, "$SYS.REQ.CLAIMS.UPDATE": false, "orders": false,
	} {
		if got := (step{Request: &pubSpec{Subject: subject}}).onlyReads(); got != want {
			t.Errorf("%s: %v", subject, got)
		}
	}
}

func TestRolesFollowTheLeader(t *testing.T) {
	r := newScenarioRun(t, &scenario{files: map[string]string{"N1.conf": "", "N2.conf": "", "N3.conf": ""}}, serverBinaries{})
	roles := func() string {
		return canonicalJSON(r.normalizer.replaceServersWithRoles([]any{"N1", "N2", "N3", "N4"}))
	}
	r.assignRoles(leaderSpec{As: "L", Others: []string{"F1", "F2"}}, groupInfo{Leader: "N2"})
	if got := roles(); got != `["F1","L","F2","N4"]` {
		t.Errorf("roles are %s", got)
	}
	r.assignRoles(leaderSpec{As: "L"}, groupInfo{Leader: "N3"})
	if got := roles(); got != `["F1","N2","L","N4"]` {
		t.Errorf("after a change of leader roles are %s", got)
	}
	if got := r.expandTemplate("{{.L.name}}") + r.server("F1").name; got != "N3N1" {
		t.Errorf("L and F1 are %s", got)
	}
}

func TestGroupIsSettled(t *testing.T) {
	const two = `"replicas":[{"name":"B","current":true},{"name":"C","current":true}]`
	for text, settled := range map[string]bool{
		`{"leader":"A",` + two + `}`:              true,
		`{"leader":"A","desired":{},` + two + `}`: false,
		`{"leader":"Z",` + two + `}`:              false,
		`{` + two + `}`:                           false,
		`{"leader":"A","replicas":[{"current":true},{"current":true,"lag":1}]}`: false,
	} {
		if err := parse[groupInfo](t, text).checkReady(2, "Z"); (err == nil) != settled {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestSubjectTransformsAreNotExpandedAsTemplates(t *testing.T) {
	r := newScenarioRun(t, &scenario{Ports: []string{"A"}}, serverBinaries{})
	for text, want := range map[string]string{"a.{{wildcard(1)}}": "a.{{wildcard(1)}}", "{{.A.name}}": "A", "{{rep `x` 3}}": "xxx"} {
		if got := r.expandTemplate(text); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
}
