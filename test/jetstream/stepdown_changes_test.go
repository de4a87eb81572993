package jetstream_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// Requests that follow a step-down request without a pause reach the successor before it leads. The former leader accepts
// the first of them, and sees the others only as a follower. All must succeed, also those that must not be repeated, and
// also if the client's server has no JetStream and so repeats nothing. [JC-23] [JC-40]
func TestPipelinedRequestsDuringStepDown(t *testing.T) {
	t.Parallel()
	const numRequests = 5
	c := startCabled(t, nil)
	cfg := jetstream.StreamConfig{Name: "S", Replicas: 3, Placement: onReplicas}
	retry(t, "the stream is created", func(ctx context.Context) error {
		_, err := c.admin.CreateStream(ctx, cfg)
		return err
	})
	for range numRequests {
		must[*jetstream.PubAck](t)(c.admin.Publish(t.Context(), "S", nil))
	}
	nc := c.connect(coreOnly).Conn()
	responses := harness.Subscribe(t, nc, "response.>")
	// "#" stands for a number that differs between the requests.
	for round, r := range []struct{ subject, body, want string }{
		{"CONSUMER.CREATE.S.c#", `{"stream_name":"S","config":{"durable_name":"c#","deliver_subject":"to.#"}}`, `"name":"c#"`},
		{"CONSUMER.NAMES.S", "", `"c#"`},
		{"CONSUMER.PAUSE.S.c#", `{"pause_until":"2200-01-01T00:00:00Z"}`, `"paused":true`},
		{"CONSUMER.DELETE.S.c#", "", `"success":true`},
		{"STREAM.MSG.DELETE.S", `{"seq":#}`, `"success":true`},
		{"STREAM.PURGE.S", "", `"success":true`},
		{"STREAM.UPDATE.S", string(must[[]byte](t)(json.Marshal(cfg))), `"name":"S"`},
	} {
		c.roles("S")
		check(t, nc.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN.S", nats.NewInbox(), nil))
		wants := make(map[string]string) // by reply subject
		for i := range numRequests {
			number := strings.NewReplacer("#", strconv.Itoa(i+1)).Replace
			reply := fmt.Sprintf("response.%d.%d", round, i)
			wants[reply] = number(r.want)
			check(t, nc.PublishRequest("$JS.API."+number(r.subject), reply, []byte(number(r.body))))
		}
		numOutdated := 0
		for len(wants) > 0 {
			m, err := responses.NextMsg(timeout)
			if err != nil {
				t.Fatalf("%s: %d requests have no response: %v", r.subject, len(wants), err)
			}
			// Both leaders may update the stream's assignment at once. The update with the outdated one is refused. [JC-24]
			if r.subject == "STREAM.UPDATE.S" && strings.Contains(string(m.Data), `"err_code":10008`) {
				numOutdated++
			} else if want := wants[m.Subject]; !strings.Contains(string(m.Data), want) {
				t.Errorf("%s: got %s, want %s in it", r.subject, m.Data, want)
			}
			delete(wants, m.Subject)
		}
		if numOutdated == numRequests {
			t.Errorf("%s: all requests were refused", r.subject)
		}
	}
}

// A former leader passes requests to its successor, which has usually executed them already. It must not execute them
// again: a second purge would remove a message that was published after the first. [JC-23]
func TestPurgeAfterStepDownIsExecutedOnce(t *testing.T) {
	t.Parallel()
	c := startCabled(t, nil)
	kv := c.createBucket("B")
	s := must[jetstream.Stream](t)(c.admin.Stream(t.Context(), "KV_B"))
	former, _, _ := c.roles("KV_B")
	requestWithoutError(t, c.admin.Conn(), &nats.Msg{Subject: "$JS.API.STREAM.LEADER.STEPDOWN.KV_B"})
	harness.WaitUpTo(t, timeout, "the stream has another leader", func() bool {
		leader, _, _ := c.roles("KV_B")
		return leader != former
	})
	const numKeys = 100
	for i := range numKeys {
		key := "key" + strconv.Itoa(i)
		check(t, s.Purge(t.Context(), jetstream.WithPurgeSubject("$KV.B."+key)))
		must[uint64](t)(kv.Put(t.Context(), key, nil))
	}
	if got := must[*jetstream.StreamInfo](t)(s.Info(t.Context())).State.Msgs; got != numKeys+1 {
		t.Errorf("the bucket has %d messages, want %d", got, numKeys+1)
	}
}

// A follower's copies of some requests are delayed on its route until it has become the leader. It must not execute them,
// because the former leader has. A second execution of each would undo a later change. [JC-23]
func TestLateCopiesOfRequestsAreNotExecuted(t *testing.T) {
	t.Parallel()
	c := startCabled(t, nil)
	cfg := jetstream.StreamConfig{Name: "S", Replicas: 3, Placement: onReplicas}
	var s jetstream.Stream
	retry(t, "the stream is created", func(ctx context.Context) (err error) {
		s, err = c.admin.CreateStream(ctx, cfg)
		return err
	})
	_, successor, _ := c.roles("S")
	early, later := c.connect(coreOnly).Conn(), c.admin.Conn()
	call := func(nc *nats.Conn, subject, body string) {
		t.Helper()
		requestWithoutError(t, nc, &nats.Msg{Subject: "$JS.API." + subject, Data: []byte(body)})
	}
	create := func(nc *nats.Conn, name, description string) {
		t.Helper()
		call(nc, "CONSUMER.CREATE.S."+name, fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"description":%q}}`, name, description))
	}
	update := func(nc *nats.Conn, description string) {
		t.Helper()
		cfg.Description = description
		call(nc, "STREAM.UPDATE.S", string(must[[]byte](t)(json.Marshal(cfg))))
	}
	create(later, "recreated", "early")
	create(later, "resumed", "later")

	c.cables[[2]int{coreOnly, successor}].StallOnText("$JS.API.STREAM.PURGE.S")
	call(early, "STREAM.PURGE.S", "")
	put(t, later, "S", "published after the purge")
	call(early, "CONSUMER.DELETE.S.recreated", "")
	create(later, "recreated", "later")
	create(early, "deleted", "early")
	call(later, "CONSUMER.DELETE.S.deleted", "")
	create(early, "updated", "early")
	create(later, "updated", "later")
	call(early, "CONSUMER.PAUSE.S.resumed", `{"pause_until":"2200-01-01T00:00:00Z"}`)
	call(later, "CONSUMER.PAUSE.S.resumed", "")
	update(early, "early")
	update(later, "later")

	harness.WaitUpTo(t, timeout, "the follower leads", func() bool {
		leader, _, _ := c.roles("S")
		if leader != successor {
			call(later, "STREAM.LEADER.STEPDOWN.S", fmt.Sprintf(`{"placement":{"preferred":"N%d"}}`, successor+1))
		}
		return leader == successor
	})
	c.release()
	call(early, "STREAM.INFO.S", "") // follows the late copies on their route

	info := must[*jetstream.StreamInfo](t)(s.Info(t.Context()))
	if info.State.Msgs != 1 || info.Config.Description != "later" {
		t.Errorf("the stream has %d messages and the %s configuration", info.State.Msgs, info.Config.Description)
	}
	var got []string
	for i := range s.ListConsumers(t.Context()).Info() {
		got = append(got, fmt.Sprint(i.Name, " ", i.Config.Description, " ", i.Paused))
	}
	if want := []string{"recreated later false", "resumed later false", "updated later false"}; !slices.Equal(got, want) {
		t.Errorf("the consumers are %q, want %q", got, want)
	}
}

// The successor gets its copy of a step-down request when it already leads. It must not step down in turn. [JC-23] [JC-40]
func TestLateCopyOfStepDownIsNotExecuted(t *testing.T) {
	t.Parallel()
	c := startCabled(t, nil)
	c.createBucket("B")
	_, successor, _ := c.roles("KV_B")
	nc := c.connect(coreOnly).Conn()
	stepDown := func(nc *nats.Conn, body string) {
		t.Helper()
		requestWithoutError(t, nc, &nats.Msg{Subject: "$JS.API.STREAM.LEADER.STEPDOWN.KV_B", Data: []byte(body)})
	}
	elections := harness.Subscribe(t, c.admin.Conn(), "$JS.EVENT.ADVISORY.STREAM.LEADER_ELECTED.KV_B")
	for i := range outsider {
		harness.AwaitDelivery(t, c.connect(i).Conn(), c.admin.Conn(), nats.NewInbox())
	}
	c.cables[[2]int{coreOnly, successor}].StallOnText("$JS.API.STREAM.LEADER.STEPDOWN")
	stepDown(nc, "")
	must[*nats.Msg](t)(elections.NextMsg(timeout))
	if leader, _, _ := c.roles("KV_B"); leader != successor {
		stepDown(c.admin.Conn(), fmt.Sprintf(`{"placement":{"preferred":"N%d"}}`, successor+1))
		must[*nats.Msg](t)(elections.NextMsg(timeout))
		c.roles("KV_B")
	}
	c.release()
	for range 20 { // these follow the late copy on its route, and take longer than a transfer
		requestWithoutError(t, nc, &nats.Msg{Subject: "$JS.API.STREAM.PURGE.KV_B"})
	}
	if leader, _, _ := c.roles("KV_B"); leader != successor {
		t.Errorf("N%d leads, want N%d", leader+1, successor+1)
	}
}

// A replica on the last release applies the log entries that record a request, and can lead afterwards. [JC-23]
func TestRecordedRequestsBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, 0)
	s.servers, s.clients, s.conns, s.dirs = append(s.servers, nil), append(s.clients, nil), append(s.conns, nil), append(s.dirs, t.TempDir())
	s.servers[3] = harness.StartMidgeRelease(t, harness.LastRelease, s.config(3))
	s.awaitMetaSize(4)
	s.awaitHealth(3, "", http.StatusOK, "ok")
	stream := s.create(jetstream.StreamConfig{Name: "S", Replicas: 4}, 3)
	lead := func(server int) {
		s.await(fmt.Sprintf("N%d leads", server+1), func() error {
			if leader := s.leaderOf("S", 4); leader != server {
				a := s.request(s.conns[0], "STREAM.LEADER.STEPDOWN.S", fmt.Sprintf(`{"placement":{"preferred":"N%d"}}`, server+1))
				return fmt.Errorf("N%d leads: %+v", leader+1, a.Error)
			}
			return nil
		})
	}
	lead(0)
	s.expectCode(s.conns[0], "CONSUMER.CREATE.S.kept", `{"stream_name":"S","config":{"name":"kept","inactive_threshold":60000000000}}`, 0)
	s.expectCode(s.conns[0], "STREAM.PURGE.S", `{"keep":1}`, 0)
	lead(3)
	s.awaitHealth(3, "", http.StatusOK, "ok")
	s.expectMessages("S", 1)
	must[jetstream.Consumer](t)(stream.Consumer(t.Context(), "kept"))
}

// A leader steps down with more requests in its queue than it can pass on. Each request gets a response: it has either been
// executed, or it is refused with an error that tells the client to retry. [JC-23]
func TestBacklogGetsResponsesAfterStepDown(t *testing.T) {
	t.Parallel()
	const numRequests = 3000
	c := startCabled(t, nil)
	c.createBucket("B")
	c.roles("KV_B")
	nc := c.connect(coreOnly).Conn()
	responses := harness.Subscribe(t, nc, "response.>")
	delayCommits := func(delay time.Duration) {
		for pair, cable := range c.cables {
			if pair[0] < outsider {
				cable.SetWriteDelay(delay)
			}
		}
	}
	delayCommits(2 * time.Millisecond)
	for i := range numRequests {
		check(t, nc.PublishRequest("$JS.API.STREAM.PURGE.KV_B", fmt.Sprint("response.", i), []byte(`{"filter":"$KV.B.none"}`)))
	}
	for i := range numRequests {
		if i == 200 { // the other requests are in the leader's queue by now
			requestWithoutError(t, c.admin.Conn(), &nats.Msg{Subject: "$JS.API.STREAM.LEADER.STEPDOWN.KV_B"})
			delayCommits(0)
		}
		m, err := responses.NextMsg(timeout)
		if err != nil {
			t.Fatalf("%d requests have no response: %v", numRequests-i, err)
		}
		if got := string(m.Data); !strings.Contains(got, `"success":true`) && !strings.Contains(got, `"err_code":10008`) {
			t.Fatalf("got %s", got)
		}
	}
}
