package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
)

// Each server is a cluster of its own, so no route closes when the meta leader is killed. [JC-154]
func TestMetaLeaderBehindGatewaysIsReplacedAtOnce(t *testing.T) {
	p := scriptedPlan(3, roundPlan{})
	var gateways []string
	for i := range p.servers {
		gateways = append(gateways, fmt.Sprintf(`{name: C%d, url: "nats://%s:7222"}`, i, simserver.IP(i)))
	}
	p.configs = make(map[string]string)
	for i := range p.servers {
		p.configs[simserver.Name(i)] = fmt.Sprintf(`server_name: %s, listen: "%[2]s:4222", jetstream { cluster_size: 3 }
			gateway { name: C%[3]d, listen: "%[2]s:7222", gateways: [%[4]s] }
			accounts { APP { jetstream: enabled, users: [{user: app, password: x}] }, SYS {} }, system_account: SYS`,
			simserver.Name(i), simserver.IP(i), i, strings.Join(gateways, ", "))
	}
	w := simulate(t, p, func(w *world) {
		w.sleep(10 * time.Second)
		i := slices.IndexFunc(w.machines, func(m *machine) bool {
			return strings.Contains(simserver.GetPage(m.process.Load().server, "/jsz").Body.String(), fmt.Sprintf(`"leader": %q`, m.name))
		})
		if i < 0 {
			w.fail("there is no meta leader")
			return
		}
		nc := w.machines[(i+1)%p.servers].process.Load().connect("app")
		w.machines[i].process.Load().die("as the meta leader", nil)
		began := time.Now()
		resp := w.send(nc, apiRequest("STREAM.CREATE.S", object{"name": "S"}))
		if took := time.Since(began); resp.problem != "" || took > 3*time.Second {
			w.fail("a create gets %q after %v", resp.problem, took)
		}
	})
	if w.failure != nil {
		t.Errorf("%v\n\n%s", w.failure, w.story.tellAll())
	}
}
