package route_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// When two servers connect, a configured cluster name takes precedence over a generated one. If both names are
// generated, both servers use the name that sorts later.
func TestClusterNamesAgree(t *testing.T) {
	for _, test := range []struct{ about, first, second string }{
		{"a nameless one dials", "C", ""}, {"a nameless one is dialed", "", "C"}, {"both are nameless", "", ""},
	} {
		t.Run(test.about, func(t *testing.T) {
			a := startInCluster(t, test.first, "")
			want := max(test.first, test.second)
			was := a.ClusterName()
			b := startInCluster(t, test.second, "", a)
			if want == "" {
				want = max(was, b.ClusterName())
			}
			harness.WaitUntil(t, "a route", func() bool { return a.NumRoutes() == 1 && b.NumRoutes() == 1 })
			if a.ClusterName() != want || b.ClusterName() != want {
				t.Errorf("names %q and %q, want %q", a.ClusterName(), b.ClusterName(), want)
			}
			harness.AwaitDelivery(t, harness.ConnectTo(t, a.ClientURL()), harness.ConnectTo(t, b.ClientURL()), "probe")
		})
	}
}

// Servers with different configured cluster names never form a cluster, and keep their names.
func TestConfiguredNamesStay(t *testing.T) {
	a := startInCluster(t, "A", "")
	b, c := startInCluster(t, "B", "", a), startInCluster(t, "A", "", a)
	harness.WaitUntil(t, "the one of the same name is there", func() bool { return a.NumRoutes() == 1 && c.NumRoutes() == 1 })
	if b.NumRoutes() != 0 || a.ClusterName() != "A" || b.ClusterName() != "B" {
		t.Errorf("%s has %d routes, %s has %d", a.ClusterName(), a.NumRoutes(), b.ClusterName(), b.NumRoutes())
	}
}

// The dialing server closes the connection before it reads the other's refusal, so it must name the conflict itself.
//
func TestDialerLogsBothClusterNames(t *testing.T) {
	a := harness.StartEmbedded(t, `server_name: a, cluster { name: A, listen: "127.0.0.1:-1" }`)
	b := harness.StartEmbedded(t, `cluster { name: B, listen: "127.0.0.1:-1", routes: ["nats://`+a.ClusterAddr()+`"] }`)
	harness.AwaitLog(t, b, `Cluster name "A" of server "a" does not match this server's "B"`)
}
