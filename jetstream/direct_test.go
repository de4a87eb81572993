package jetstream

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A read of the last messages of subjects up to a time returns those that existed then, or 404 if there were
// none. [jetstream-api.md 7]
func TestLastMessagesUpToATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.*"}, "allow_direct": true}))
		before := time.Now()
		<-time.After(time.Minute)
		fill(t, b, "a.1")
		<-time.After(time.Minute)
		between := time.Now()
		<-time.After(time.Minute)
		fill(t, b, "a.2")
		for _, c := range []struct {
			subject string
			upTo    time.Time
			want    []string
		}{
			{"a.*", before, []string{"404 No Results"}},
			{"a.*", between, []string{"", "204 EOB"}},
			{"a.2", between, []string{"404 No Results"}},
			{"a.*", time.Now().Add(time.Hour), []string{"", "", "204 EOB"}},
			{"a.9", time.Now().Add(time.Hour), []string{"404 No Results"}},
		} {
			in := b.request("$JS.API.DIRECT.GET.S", "", fmt.Appendf(nil, `{"multi_last":[%q],"up_to_time":%q}`, c.subject, c.upTo.Format(time.RFC3339Nano)))
			for _, want := range c.want {
				if m, err := in.next(); err != nil || m.status() != want {
					t.Errorf("%s up to %v: %q, %v; want %q", c.subject, c.upTo, m.status(), err, want)
				}
			}
			in.close()
		}
	})
}

// A read up to a future sequence finds nothing, on either storage: a lagging replica must not respond in place
// of a current one. [jetstream-api.md 7]
func TestLastMessagesUpToAFutureSequence(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_direct": true, "storage": storage}))
		fill(t, b, "a")
		for upTo, want := range map[int]string{1: "", 2: "404 No Results"} {
			in := b.request("$JS.API.DIRECT.GET.S", "", fmt.Appendf(nil, `{"multi_last":["a"],"up_to_seq":%d}`, upTo))
			if m, err := in.next(); err != nil || m.status() != want {
				t.Errorf("%s, up to %d: %q, %v; want %q", storage, upTo, m.status(), err, want)
			}
			in.close()
		}
	}
}

// A direct get is refused if it needs a newer API level, selects messages both by its subject and by its body, or
// matches more than 1024 subjects. [J-20] [jetstream-api.md 7]
func TestDirectGetRefusals(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.*", "b"}, "allow_direct": true, "storage": "memory"}))
	for i := range 1024 {
		fill(t, b, fmt.Sprint("a.", i))
	}
	fill(t, b, "b")
	for _, c := range []struct{ suffix, header, body, want string }{
		{"", headerBlock("Nats-Required-Api-Level", "999"), `{"seq":1}`, "412 Required Api Level"},
		{".b", "", `{"seq":1}`, "408 Bad Request"},
		{".b", "", `{"batch":2}`, "408 Bad Request"},
		{".b", "", `{"up_to_seq":1}`, "408 Bad Request"},
		{"", "", `{"multi_last":["a.*","b"]}`, "413 Too Many Results"},
		{"", "", `{"multi_last":["a.*"]}`, ""},
	} {
		in := b.request("$JS.API.DIRECT.GET.S"+c.suffix, c.header, []byte(c.body))
		if m, err := in.next(); err != nil || m.status() != c.want {
			t.Errorf("%+v: %q, %v", c, m.status(), err)
		}
		in.close()
	}
}
