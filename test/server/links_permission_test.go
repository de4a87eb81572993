package server_test

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Subjects that may not be exported to the cluster are not sent, also when a wildcard
// subscription there includes them.
func TestDeniedSubjectOfWildcard(t *testing.T) {
	one := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "ONE", ""))
	two := harness.StartEmbedded(t,
		fmt.Sprintf(clusterMemberConfig, "TWO", "permissions: {export: {deny: [a.secret]}}, routes: [\"nats://"+one.ClusterAddr()+"\"]"))
	far, near := harness.Connect(t, one), harness.Connect(t, two)
	all := harness.Subscribe(t, far, "a.>")
	group := harness.QueueSubscribe(t, far, "a.*", "workers")
	own := harness.Subscribe(t, near, "a.*")
	harness.AwaitDelivery(t, near, far, "there")
	harness.Publish(t, near, "a.secret", "1")
	harness.Publish(t, near, "a.open", "2")
	harness.Expect(t, own, "a.secret", "1")
	harness.Expect(t, all, "a.open", "2")
	harness.Expect(t, group, "a.open", "2")
}
