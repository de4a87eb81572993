package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// The functions in this file return parts of a configuration for newSystem. They name servers by their numbers.

const withJetStream = "jetstream {max_mem: 1GB, max_file: 1GB}\n"

// withAccounts has the account APP with the given JetStream limits. It imports the subject "exported" from OTHER, as
// "imported".
func withAccounts(limits string) string {
	return `system_account: SYS
		accounts {
			APP {jetstream: ` + limits + `, users: [{user: app, password: x}], imports: [{stream: {account: OTHER, subject: exported}, to: imported}]}
			OTHER {users: [{user: other, password: x}], exports: [{stream: exported}]}
			SYS {}
		}` + "\n"
}

func urls(login string, port int, servers []int) string {
	var list []string
	for _, i := range servers {
		list = append(list, fmt.Sprintf(`"nats://%s10.0.0.%d:%d"`, login, i, port))
	}
	return "[" + strings.Join(list, ", ") + "]"
}

func inCluster(name string, servers ...int) string {
	return fmt.Sprintf("cluster {name: %s, listen: \"@IP:%d\", routes: %s}\n", name, routePort, urls("", routePort, servers))
}

func withGateway(own, other string, servers ...int) string {
	return fmt.Sprintf("gateway {name: %s, listen: \"@IP:7222\", gateways: [{name: %s, urls: %s}]}\n", own, other, urls("", 7222, servers))
}

const asHub = "leafnodes {listen: \"@IP:7422\", no_advertise: true}\n"

func asLeafOf(hub int) string {
	return fmt.Sprintf("leafnodes {remotes: [{account: APP, urls: %s}]}\n", urls("app:x@", 7422, []int{hub}))
}

// newSupercluster starts the servers 1 to 3 as the cluster A, and 4 to 6 as the cluster B.
func newSupercluster(t *testing.T) *cluster {
	common := withJetStream + withAccounts("enabled")
	a, b := common+inCluster("A", 1, 2, 3)+withGateway("A", "B", 4, 5, 6), common+inCluster("B", 4, 5, 6)+withGateway("B", "A", 1, 2, 3)
	return newSystem(t, slices.Concat(slices.Repeat([]string{a}, 3), slices.Repeat([]string{b}, 3))...)
}

// stall holds the bytes from this server to the others until end is called.
func (n *node) stall(others ...*node) (end func()) {
	var ends []func()
	for _, other := range others {
		ends = append(ends, n.net.Stall(n.ip, other.ip))
	}
	return func() {
		for _, end := range ends {
			end()
		}
		time.Sleep(3 * time.Second)
	}
}

// subscribe returns a subscription that all servers know of.
func (n *node) subscribe(subject string) *nats.Subscription {
	n.t.Helper()
	sub, err := n.client.SubscribeSync(subject)
	if err != nil {
		n.t.Fatal(err)
	}
	time.Sleep(time.Second)
	return sub
}
