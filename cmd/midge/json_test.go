package main

import (
	"encoding/json"
	"strings"
	"testing"
)

// With --json an error is JSON, also one in the flags, and has the status that it has without. [I-2]
func TestErrorsAsJSON(t *testing.T) {
	const unreachable = " --no-context --server nats://127.0.0.1:0"
	for _, line := range []string{
		"explain x --as a" + unreachable, "explain --stream S" + unreachable, "explain --size=big x", "explain",
		"find --id x" + unreachable, "trace x" + unreachable, "trace --request x" + unreachable, "trace watch x --account A" + unreachable,
		"interest-audit" + unreachable, "version --nonsense",
	} {
		text, asJSON := newTestProgram(nil), newTestProgram(nil)
		want, status := text.run(strings.Fields(line)), asJSON.run(strings.Fields(line+" --json"))
		var got jsonError
		if err := json.Unmarshal(asJSON.out.Bytes(), &got); err != nil || status != want || status == 0 || asJSON.errs.String() != "" {
			t.Errorf("%s: status %d, want %d; %v in %s%s", line, status, want, err, asJSON.out.String(), asJSON.errs.String())
		}
		if advice, _, _ := strings.Cut(got.Remedy, "\n"); !strings.HasPrefix(text.errs.String(), "midge: "+got.Error+"\n") ||
			!strings.Contains(text.errs.String(), advice) {
			t.Errorf("%s: the JSON has %+v, and the text is %s", line, got, text.errs.String())
		}
	}
	for _, line := range []string{"explain --json=false", "explain -- --json b c"} {
		if p := newTestProgram(nil); p.run(strings.Fields(line)) != 1 || p.out.Len() > 0 {
			t.Errorf("%s prints %s", line, p.out.String())
		}
	}
}

// The raw messages of a server cannot control the terminal either. [I-2]
func TestJSONIsEscaped(t *testing.T) {
	_, url := newFakeNATS(t, "2.15.2", func(publishedMsg) []string {
		return []string{traceOfA, strings.Replace(traceOfB, `"app"`, "\"a\u202e\u009b\x7fé\"", 1)}
	})
	if status, out, errs := runTrace(t, url, "foo", "--json"); status != 0 || !strings.Contains(out, `"a\u202e\u009b\u007fé"`) {
		t.Errorf("status %d, %s%s", status, out, errs)
	}
}
