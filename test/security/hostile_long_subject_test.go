package security_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A subject in a JSON body or a header is not bounded by the control line, but the same length limit applies to it.
func TestLongSubjectsAreRefused(t *testing.T) {
	t.Parallel()
	servers := startStreamServers(t, 2)
	a := newAsker(t, servers[0], "a")
	routes := linkIDs(t, servers[0])
	long := strings.Repeat("x", 4097)
	refused := func(subject string, valid any, path, value, want string) {
		t.Helper()
		if got := a.ask("$JS.API."+subject, with(valid, strings.Split(path, "."), value)); !strings.Contains(got, want) {
			t.Errorf("%s with %s %.20q: %.200q, want %q", subject, path, value, got, want)
		}
	}
	a.retryUntilSuccess("$JS.API.STREAM.CREATE.S", object{"name": "S", "subjects": []any{"s.>", long[1:]}})
	paths := []string{"subjects.0", "subject_transform.src", "subject_transform.dest", "republish.src", "republish.dest"}
	for _, in := range []string{
		"filter_subject", "subject_transforms.0.src", "subject_transforms.0.dest", "external.api", "external.deliver",
		"consumer.name", "consumer.deliver_subject",
	} {
		paths = append(paths, "mirror."+in, "sources.0."+in)
	}
	for _, path := range paths {
		refused("STREAM.CREATE.X", object{"name": "X"}, path, long, "is too long")
		refused("STREAM.UPDATE.S", object{"name": "S"}, path, long, "is too long")
	}
	external := object{"name": "X", "mirror": object{"external": object{"api": "other"}}}
	refused("STREAM.CREATE.X", external, "mirror.name", long, "is too long")
	refused("STREAM.CREATE.X", external, "mirror.name", "a 0\r\n\r\nPING", "whitespace")
	consumer := object{"stream_name": "S", "config": object{"name": "C", "deliver_subject": "d"}}
	for _, path := range []string{"filter_subject", "filter_subjects.0", "deliver_subject", "deliver_group"} {
		refused("CONSUMER.CREATE.S.C", consumer, "config."+path, long, "is too long")
	}
	refused("CONSUMER.CREATE.S.C", consumer, "config.deliver_group", "a b", "whitespace")
	refused("STREAM.SNAPSHOT.S", object{}, "deliver_subject", long, "deliver subject not valid")
	refused("STREAM.RESTORE.X", object{"config": object{"name": "X"}}, "config.subjects.0", long, "is too long")

	a.retryUntilSuccess("$JS.API.STREAM.CREATE.T", object{"name": "T", "subjects": []any{"t.*"}, "allow_msg_schedules": true,
		"subject_transform": object{"src": "t.*", "dest": "t.$1.$1"}})
	if got := a.ask("t."+long[:3000], "doubled"); got != "subject is too long" {
		t.Errorf("a subject that the transform doubles: %q", got)
	}
	m, err := a.nc.RequestMsg(&nats.Msg{
		Subject: "t.a", Header: nats.Header{"Nats-Schedule": {"@every 1h"}, "Nats-Schedule-Target": {"t." + long}},
	}, linkTimeout)
	if err != nil || !strings.Contains(string(m.Data), "target is invalid") {
		t.Errorf("a long schedule target: %v, %v", m, err)
	}
	if now := linkIDs(t, servers[0]); !slices.Equal(now, routes) {
		t.Errorf("the routes were %v, and are %v", routes, now)
	}
}

// A stream and a consumer that were stored with longer subjects open, and do not end a link.
func TestStoredLongSubjectsOpen(t *testing.T) {
	t.Parallel()
	conf, long := fmt.Sprintf("jetstream { store_dir: %q, domain: near }\n", t.TempDir()), strings.Repeat("x", 70_000)
	first := harness.StartEmbedded(t, conf+"max_control_line: 100000")
	a := askerOf(t, harness.Connect(t, first))
	a.retryUntilSuccess("$JS.API.STREAM.CREATE.S", object{"name": "S", "subjects": []any{"s", long}})
	a.retryUntilSuccess("$JS.API.CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C", "deliver_subject": "d." + long}})
	a.retryUntilSuccess("s", "kept")
	first.Stop(t)

	l := startLinked(t, "hub", harness.StartEmbedded, conf, "")
	harness.Subscribe(t, l.farClient, "d.>")
	a = askerOf(t, l.nearClient)
	a.retryUntilSuccess("s", "more")
	a.retryUntilSuccess("$JS.API.STREAM.MSG.GET.S", object{"seq": 1})
	a.retryUntilSuccess("$JS.API.CONSUMER.INFO.S.C", "")
	l.expectLinkIntact(t)
	awaitDrop(t, l.near, "link_limit")
}
