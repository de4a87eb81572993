package trace

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// Only a message with the detail header gets the details, and nobody gets the drop reason. [D-30]
func TestStreamDetailOnRequest(t *testing.T) {
	detail := StreamDetail{Seq: 7, Duplicate: true, TurnWait: 1, DiskWait: 2, MajorityWait: time.Hour, Replicas: `a "b"`}
	const members = `,"seq":7,"duplicate":true,"wait_turn":1,"wait_disk":2,"wait_majority":3600000000000,"replicas":["a","\"b\""]`
	for _, c := range []struct {
		header, members string
		want            StreamDetail
	}{{}, {DetailHeader + ": true\r\n", members, detail}} {
		h, _ := Scan([]byte("NATS/1.0\r\nNats-Trace-Dest: d\r\n" + c.header + "\r\n"))
		r := NewRecorder(h, Ingress{}, 1, time.Now())
		e := r.JetStream("S")
		e.Complete(Outcome{Subject: "s", Drop: "duplicate", StreamDetail: detail})
		body := r.Append(nil, &Server{}, 1, time.Now())
		if end := `"stream":"S","subject":"s"` + c.members + "}]}"; !strings.HasSuffix(string(body), end) {
			t.Errorf("%s does not end with %s", body, end)
		}
		if m, err := Parse(body, ""); err != nil || m.Events[1].StreamDetail != c.want {
			t.Errorf("parsed %+v, %v", m, err)
		}
		if got := r.Message(&Server{}).Events[1].StreamDetail; got != detail || e.Outcome().Drop != "duplicate" {
			t.Errorf("inside the server: %+v, %+v", got, e.Outcome())
		}
	}
	if text, _ := json.Marshal(detail); string(text) != "{"+members[1:]+"}" {
		t.Errorf("encoding/json writes %s", text)
	}
}
