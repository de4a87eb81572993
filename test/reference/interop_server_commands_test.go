package reference_test

import (
	"context"
	"encoding/csv"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// healthyStreams and healthyConsumers are the configurations of what a healthy cluster holds, by name.
var (
	healthyStreams = map[string]string{
		"A": `"num_replicas":1`, "B": `"num_replicas":1`, "C": `"num_replicas":1,"storage":"memory"`,
		"R": `"num_replicas":3`, "W": `"num_replicas":3,"retention":"workqueue"`,
	}
	healthyConsumers = map[string]string{
		"A.c": `"durable_name":"c"`, "B.c": `"durable_name":"c"`, "C.c": `"durable_name":"c"`, "W.c": `"durable_name":"c"`,
		"R.c":        `"durable_name":"c"`,
		"R.filtered": `"durable_name":"filtered","filter_subject":"R.1"`,
		"R.last":     `"durable_name":"last","deliver_policy":"last"`,
		"R.single":   `"durable_name":"single","num_replicas":1`,
		"R.memory":   `"durable_name":"memory","num_replicas":2,"mem_storage":true`,
		"R.named":    `"name":"named","inactive_threshold":3600000000000`,
	}
)

// startHealthyCluster starts the servers n1 to n3 with a leafnode, healthyStreams, healthyConsumers and the bucket K.
// Each consumer has acknowledged a message.
func startHealthyCluster(t *testing.T, start harness.Starter) []harness.Server {
	hubs := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	servers := harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Names: []string{"n1", "n2", "n3"}, Starter: start,
		Config: `accounts { APP { jetstream: enabled, users: [{user: app, password: app}] }, SYS { users: [{user: sys, password: sys}] } }
			system_account: SYS`,
		ConfigOf: func(i int) string { return fmt.Sprintf("leafnodes { listen: %q }", hubs[i]) },
	}).Servers
	start(t, fmt.Sprintf(`server_name: edge, leafnodes { remotes: [{url: "nats://app:app@%s"}] }`, hubs[0]))
	nc := harness.Connect(t, servers[0], nats.UserInfo("app", "app"))
	// Requests are repeated, because nats-server ignores those that arrive during an election.
	request := func(subject, body string) (response *nats.Msg) {
		t.Helper()
		harness.WaitUpTo(t, tourTimeout, subject, func() bool {
			var err error
			response, err = nc.Request(subject, []byte(body), 3*time.Second)
			return err == nil && response.Header.Get("Status") == "" && !strings.Contains(string(response.Data), `"error"`)
		})
		return response
	}
	for name, config := range healthyStreams {
		request("$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"subjects":["%[1]s.*"],%s}`, name, config))
		for i := range 3 {
			request(fmt.Sprint(name, ".", i), "x")
		}
	}
	request("$JS.API.STREAM.CREATE.KV_K", `{"name":"KV_K","subjects":["$KV.K.>"],"num_replicas":3,"max_msgs_per_subject":1,"allow_direct":true}`)
	request("$KV.K.key", "value")
	for name, config := range healthyConsumers {
		request("$JS.API.CONSUMER.CREATE."+name, fmt.Sprintf(`{"stream_name":%q,"config":{"ack_policy":"explicit",%s}}`, name[:1], config))
		request(request("$JS.API.CONSUMER.MSG.NEXT."+name, `{"batch":1,"expires":2000000000}`).Reply, "+ACK")
	}
	return servers
}

// serverCommands are the commands of "nats server" that only read, each with the user who runs it and patterns for its
// output.
var serverCommands = []struct {
	user, args string
	want       []string
}{
	{"sys", "list 3", []string{"n1", "n2", "n3"}},
	{"sys", "ping 3", []string{"3 replies"}},
	{"sys", "info n1", []string{"Always sync writes to disk", "Write sync Frequency: 2m0s"}},
	{"sys", "account info APP", []string{"JetStream: true", `USER\.INFO`, `\$JS\.API\.`}},
	{"sys", "account info SYS", []string{`ACCOUNT\.\*\.CONNZ`, `ACCOUNT\.\*\.STATZ`, `USER\.\*\.INFO`, `DEBUG\.SUBSCRIBERS`, `\$JS\.API\.>`}},
	{"sys", "report accounts", []string{"APP", "SYS"}},
	{"sys", "report connections 3", []string{"NATS CLI", "edge"}},
	{"sys", "report cpu", []string{"n1", "n2", "n3"}},
	{"sys", "report mem", []string{"n1", "n2", "n3"}},
	{"sys", "report gateways 3", nil},
	{"sys", "report health 3", []string{"ok: 3 / err: 0"}},
	{"sys", "report jetstream 3", []string{`n\d\*`, `(?s)(true +│ true.*){3}`}},
	{"sys", "report leafnodes 3", []string{"edge"}},
	{"sys", "report routes 3", []string{"n1", "n2", "n3"}},
	{"sys", "report downgrade 0", []string{"All assets are compatible"}},
	{"sys", "request accounts 3", []string{`"APP"`}},
	{"sys", "request connections 3", []string{"NATS CLI"}},
	{"sys", "request gateways 3", []string{"outbound_gateways"}},
	{"sys", "request ipqueue", []string{`"n3"`}},
	{"sys", "request jetstream-health 3", []string{`(?s)("status":"ok".*){3}`}},
	{"sys", "request jetstream --all 3", []string{"S-R1F-", "S-R3F-", "C-R1F-", "C-R2M-", "C-R3F-"}},
	{"sys", "request leafnodes 3", []string{`"edge"`}},
	{"sys", "request raft", []string{"_meta_", "LEADER"}},
	{"sys", "request routes 3", []string{`"remote_name":"n3"`}},
	{"sys", "request subscriptions 3", []string{"num_subscriptions"}},
	{"sys", "request variables 3", []string{"sync_interval"}},
	{"sys", "check meta --expect 3 --lag-critical 10 --seen-critical 1m", []string{"^OK"}},
	{"sys", "check server --name n1 --js-required --auth-required", []string{"^OK"}},
	{"app", "check connection --connect-warn 1m --connect-critical 2m --rtt-warn 1m --rtt-critical 2m --req-warn 1m --req-critical 2m", []string{"^OK"}},
	{"app", "check jetstream", []string{"^OK", "streams=6 ", "consumers=10 ", "replicas_ok=6 "}},
	{"app", "check kv --bucket K --key key", []string{"^OK", "replicas=3"}},
	{"app", "check stream --stream R --peer-expect 3 --peer-lag-critical 1 --peer-seen-critical 1m", []string{"^OK"}},
	{"app", "check consumer --stream R --consumer c --outstanding-ack-critical 1 --last-ack-critical 1h", []string{"^OK"}},
	{"app", "check message --stream R --subject R.1", []string{"^OK"}},
	{"app", "check request --subject $JS.API.INFO --match-payload streams", []string{"^OK"}},
}

// On a healthy cluster, no command of "nats server" raises an alarm or leaves something out. The run with nats-server
// shows that the expectations are its behavior. [JC-101]
func TestServerCommandsOnHealthyCluster(t *testing.T) {
	cli := harness.RequireTool(t, "nats")
	t.Run("midge", func(t *testing.T) { runServerCommands(t, cli, harness.StartBinary) })
	t.Run("nats-server", func(t *testing.T) {
		runServerCommands(t, cli, func(t testing.TB, config string) harness.Server {
			return harness.StartNATSServer(t, harness.CurrentNATS, config)
		})
	})
}

func runServerCommands(t *testing.T, cli string, start harness.Starter) {
	t.Parallel()
	addr, home := startHealthyCluster(t, start)[0].Addr(), t.TempDir()
	// await repeats a command until its output is right, because replicas follow their leader with a delay.
	await := func(user, args string, isRight func(output string) bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), tourTimeout)
		defer cancel()
		var last string
		for ctx.Err() == nil {
			cmd := exec.CommandContext(t.Context(), cli, strings.Fields(fmt.Sprintf("-s nats://%s:%[1]s@%s server %s", user, addr, args))...)
			cmd.Env = []string{"HOME=" + home}
			output, err := cmd.CombinedOutput()
			if err == nil && isRight(string(output)) {
				return
			}
			last = fmt.Sprintf("%v\n%s", err, output)
		}
		t.Fatalf("nats server %s: %s", args, last)
	}
	await("sys", "stream-check --expected 3 --health --csv", func(output string) bool {
		return listsInSync(output, append(slices.Collect(maps.Keys(healthyStreams)), "KV_K"), func(row []string) string { return row[0] })
	})
	await("sys", "consumer-check --expected 3 --health --csv", func(output string) bool {
		return listsInSync(output, slices.Collect(maps.Keys(healthyConsumers)), func(row []string) string { return row[1] + "." + row[0] })
	})
	for _, c := range serverCommands {
		await(c.user, c.args, func(output string) bool {
			return !slices.ContainsFunc(c.want, func(pattern string) bool { return !regexp.MustCompile(pattern).MatchString(output) })
		})
	}
}

// listsInSync reports whether the table of stream-check or consumer-check has all the names, and only rows that are in
// sync and healthy.
func listsInSync(output string, names []string, nameOf func(row []string) string) bool {
	_, table, _ := strings.Cut(output, "\n") // the first line is about the connection
	rows, err := csv.NewReader(strings.NewReader(table)).ReadAll()
	if err != nil || len(rows) == 0 {
		return false
	}
	status, health := slices.Index(rows[0], "Status"), slices.Index(rows[0], "Health")
	for _, row := range rows[1:] {
		if !strings.HasPrefix(row[status], "IN SYNC") || row[health] != ":ok:" {
			return false
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name == nameOf(row) })
	}
	return len(names) == 0
}

// What those commands depend on, checked without them: one group name for each stream and consumer, the sync level, and
// the exports of the system account. [JC-101] [J-62]
func TestMonitoringOfHealthyCluster(t *testing.T) {
	t.Parallel()
	servers := startHealthyCluster(t, harness.StartEmbedded)
	owners := make(map[string]string) // by group name
	add := func(group, owner string) {
		if other, isTaken := owners[group]; group == "" || (isTaken && other != owner) {
			t.Errorf("%s has the group name %q, like %q", owner, group, other)
		}
		owners[group] = owner
	}
	for _, srv := range servers {
		var jsz api.Jsz
		harness.GetJSON(t, srv, "/jsz?acc=APP&consumers=1&raft=1", &jsz)
		for _, s := range jsz.Details[0].Streams {
			add(s.Group, s.Name)
			for i, c := range s.ConsumerGroups {
				add(c.Group, s.Name+"."+c.Name)
				if inInfo := s.Consumers[i].Cluster.Group; inInfo != "" {
					add(inInfo, s.Name+"."+c.Name)
				}
			}
		}
		var varz struct{ JetStream api.Varz }
		harness.GetJSON(t, srv, "/varz", &varz)
		if c := jsz.Config; !c.SyncAlways || c.SyncInterval <= 0 || c != *varz.JetStream.Config {
			t.Errorf("the default sync level: %+v in /jsz, %+v in /varz", c, varz.JetStream.Config)
		}
	}
	if want := len(healthyStreams) + 1 + len(healthyConsumers); len(owners) != want {
		t.Errorf("%d group names, want %d: %v", len(owners), want, owners)
	}
	for account, want := range map[string]int{"SYS": 5, "APP": 0} {
		var page struct {
			Detail struct{ Exports []any } `json:"account_detail"`
		}
		harness.GetJSON(t, servers[0], "/accountz?acc="+account, &page)
		if len(page.Detail.Exports) != want {
			t.Errorf("exports of %s: %v, want %d", account, page.Detail.Exports, want)
		}
	}
}
