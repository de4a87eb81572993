package process_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// rescue runs "midge js rescue" against the first server, and returns its output and whether it succeeded.
func (x *trio) rescue(input string, args ...string) (string, bool) {
	x.t.Helper()
	args = append([]string{"js", "rescue", "--server", x.Servers[0].URL(), "--user", "admin", "--password", "secret"}, args...)
	c := exec.CommandContext(x.t.Context(), harness.Binary(x.t), args...)
	c.Stdin = strings.NewReader(input)
	out, err := c.CombinedOutput()
	return string(out), err == nil
}

// expectRescueOutput runs "midge js rescue", and checks that it succeeds or fails as expected and that its output
// contains words.
func (x *trio) expectRescueOutput(success bool, input string, args, words []string) {
	x.t.Helper()
	out, ok := x.rescue(input, args...)
	for _, w := range words {
		if !strings.Contains(out, w) || ok != success {
			x.t.Fatalf("midge js rescue %q: success %v, no %q in\n%s", args, ok, w, out)
		}
	}
}

// expectOnlyLeaderResponds requests the info of stream S on each server. While it has a leader no follower may respond,
// not even one whose server is about to rejoin the meta group: it may lack messages. [JC-21]
func (x *trio) expectOnlyLeaderResponds() {
	x.t.Helper()
	for i, js := range x.pinnedClients {
		ctx, cancel := context.WithTimeout(x.t.Context(), 100*time.Millisecond)
		s, err := js.Stream(ctx, "S")
		cancel()
		if err != nil {
			continue
		}
		if c := s.CachedInfo().Cluster; c.Leader != "" && c.LeaderSince == nil {
			x.t.Fatalf("on N%d a replica responds that follows %s", i+1, c.Leader)
		}
	}
}

// hasCompleteGroups reports whether each server belongs to the given number of Raft groups that have three members and
// no membership change in progress.
func (x *trio) hasCompleteGroups(groups int) bool {
	return !slices.ContainsFunc(x.Servers, func(s harness.Server) bool { return !hasGroups(s, groups, 3) })
}

// hasGroups reports whether a server belongs to the given number of Raft groups that have size members and no
// membership change in progress.
func hasGroups(s harness.Server, groups, size int) bool {
	nc, err := harness.Dial(s, nats.UserInfo("admin", "secret"))
	if err != nil {
		return false
	}
	defer nc.Close()
	m, err := nc.Request("$SYS.REQ.SERVER."+nc.ConnectedServerId()+".RAFTZ", []byte(`{"all":true}`), 2*time.Second)
	var response struct {
		Data map[string]map[string]struct {
			Size     int
			Changing bool
		}
	}
	if err != nil || json.Unmarshal(m.Data, &response) != nil {
		return false
	}
	found := 0
	for _, account := range response.Data {
		for _, g := range account {
			if g.Size == size && !g.Changing {
				found++
			}
		}
	}
	return found == groups
}

// Two of three servers are lost, and with them the quorum of a stream and of the meta group. The third continues once
// an operator rescues it. When the others return after all, they follow it and quarantine their old files.
func TestTwoOfThreeAreGoneForGood(t *testing.T) {
	t.Parallel()
	x := startTrio(t, "always")
	ctx := t.Context()
	try := func(f func(ctx context.Context) error) bool {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		return f(ctx) == nil
	}
	create := func(name string, replicas int) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := x.js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{strings.ToLower(name) + ".>"}, Replicas: replicas})
			return err
		}
	}
	x.createStream(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3})
	x.createStream(jetstream.StreamConfig{Name: "EMPTY", Subjects: []string{"empty.>"}, Replicas: 3})
	publish := func(n int) {
		t.Helper()
		for range n {
			text := fmt.Sprint("text ", len(x.acks))
			ack, err := x.js.Publish(ctx, "s.x", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			x.acks = append(x.acks, ack.Sequence)
		}
	}
	publish(20)
	x.awaitCurrent()
	x.expectRescueOutput(true, "", nil, []string{"Nothing needs to be rescued: everything has a leader, except any stream without a surviving replica"})
	x.expectRescueOutput(false, "", []string{"S"}, []string{"stream S of account $G needs no rescue: it has a leader"})
	x.expectRescueOutput(false, "", []string{"NONE"}, []string{`no server that responds has a replica of stream "NONE"`, "--dry-run"})

	harness.Kill(t, x.Servers[1])
	harness.Kill(t, x.Servers[2])
	harness.WaitUntil(t, "the command sees what is lost", func() bool {
		out, ok := x.rescue("", "--dry-run")
		return ok && strings.Count(out, ": N1 continues from entry ") == 3
	})
	x.expectRescueOutput(false, "no\n", nil, []string{"the meta group: N1 continues", "N2 and N3 are missing", "nothing was changed", "--yes"})
	if try(func(ctx context.Context) error { _, err := x.js.Publish(ctx, "s.x", nil); return err }) {
		t.Fatal("the stream continues by itself")
	}
	x.expectRescueOutput(true, "yes\n", []string{"S"}, []string{"stream S of account $G: N1 leads"})
	publish(20)
	x.expectRescueOutput(true, "", []string{"--yes"}, []string{"the meta group: N1 leads", "stream EMPTY of account $G: N1 leads"})
	harness.WaitUntil(t, "streams can be made", func() bool { return try(create("NEW", 1)) })
	if _, err := x.js.Publish(ctx, "empty.x", nil); err != nil {
		t.Errorf("an empty stream does not continue: %v", err)
	}

	for i := 1; i < 3; i++ {
		x.Start(i)
	}
	harness.WaitUntil(t, "three servers have everything again", func() bool {
		x.expectOnlyLeaderResponds()
		return x.hasCompleteGroups(3)
	})
	publish(25)
	x.audit()
	for i := 1; i < 3; i++ {
		for _, kept := range []string{"jetstream/$G/S.aside-*", "jetstream/$G/EMPTY.aside-*", "jetstream/midge.state/cluster/list-*.old-1"} {
			if found, err := filepath.Glob(filepath.Join(x.Dirs[i], kept)); err != nil || len(found) != 1 {
				t.Errorf("N%d has kept %q as %s, %v", i+1, found, kept, err)
			}
		}
	}
	harness.Kill(t, x.Servers[0]) // the others have everything
	harness.WaitUntil(t, "the others continue", func() bool {
		return try(create("LAST", 2)) && try(func(ctx context.Context) error { _, err := x.js.Publish(ctx, "s.x", []byte("last")); return err })
	})
	x.audit()
}

// A server that runs with an empty disk is not called missing, and gets its replicas back after the rescue.
func TestRescueTellsEmptyServersFromMissingOnes(t *testing.T) {
	t.Parallel()
	x := startTrio(t, "always")
	x.createStream(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3})
	harness.WaitUntil(t, "three servers have everything", func() bool { return x.hasCompleteGroups(2) })
	harness.Kill(t, x.Servers[1])
	harness.Kill(t, x.Servers[2])
	for i, want := range []string{"; N2 is running, but without the data; N3 is missing, last heard", "; N2 and N3 are running, but without the data\n"} {
		if err := os.RemoveAll(x.Dirs[i+1]); err != nil {
			t.Fatal(err)
		}
		x.Start(i + 1)
		harness.WaitUntil(t, "the plan says for both groups"+want, func() bool {
			out, ok := x.rescue("", "--dry-run")
			return ok && strings.Count(out, want) == 2
		})
	}
	x.expectRescueOutput(true, "", []string{"--yes"}, []string{"only if the data of N2 and N3 is lost", "stream S of account $G: N1 leads"})
	harness.WaitUntil(t, "three servers have everything again", func() bool { return x.hasCompleteGroups(2) })
}

// The meta group continues from one survivor and the streams from another, which has to rejoin the meta group. One run
// rescues them all, and that survivor logs no error.
func TestRescueFromTwoSurvivors(t *testing.T) {
	t.Parallel()
	tags := []string{"meta", "data", "data", "data"}
	x := &trio{t: t, JetStreamCluster: harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Names: []string{"N1", "N2", "N3", "N4"}, Starter: harness.StartBinary, Config: adminAccount,
		ConfigOf: func(i int) string { return fmt.Sprintf("listen: %q\nserver_tags: [%s]", harness.FreeAddr(t), tags[i]) },
	})}
	servers := x.Servers
	x.js = x.connect(servers[0].Addr())
	streams := []string{"A", "B", "C"}
	for _, name := range streams {
		x.createStream(jetstream.StreamConfig{Name: name, Replicas: 3, Placement: &jetstream.Placement{Tags: []string{"data"}}})
	}
	harness.WaitUntil(t, "the groups have all their members", func() bool {
		return hasGroups(servers[0], 1, 4) && hasGroups(servers[1], 1, 4) && hasGroups(servers[1], len(streams), 3)
	})
	harness.Kill(t, servers[2])
	harness.Kill(t, servers[3])
	harness.WaitUntil(t, "the command sees what is lost", func() bool {
		out, ok := x.rescue("", "--dry-run")
		return ok && strings.Count(out, " continues from entry ") == 1+len(streams)
	})
	out, ok := x.rescue("", "--yes")
	if !ok || strings.Index(out, "stream C of account $G: N2 leads") > strings.LastIndex(out, "the meta group: ") {
		t.Fatalf("want the streams rescued, and then the meta group:\n%s", out)
	}
	follower := servers[1]
	if strings.Contains(out, "the meta group: N2 leads") { // its log was longer
		follower = servers[0]
	}
	harness.AwaitLog(t, follower, "[WRN] JetStream cluster: the meta group was rescued, and continues from another server's replica")
	for _, name := range streams {
		harness.WaitUntil(t, name+" stores messages", func() bool {
			_, err := x.js.Publish(t.Context(), name, nil)
			return err == nil
		})
	}
	if log := follower.Log(); strings.Contains(log, "[ERR] JetStream") {
		t.Errorf("a survivor logs an error:\n%s", log)
	}
}
