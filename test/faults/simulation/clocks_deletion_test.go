package simulation

import (
	"errors"
	"path"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/store/layout"
)

// A server that is cut off acknowledges a message after its stream was deleted. It keeps that message, even if its
// clock is behind. [JC-49] [J-171]
func TestMessageAfterMissedDeletionIsKeptDespiteSlowClock(t *testing.T) {
	runScenario(t, func(r *round) {
		r.mustSend(apiRequest("STREAM.CREATE.S", object{"name": "S", "subjects": []string{"s"}}), 0)
		holder := r.findLeaderOfS()
		p, other := r.machines[holder].process.Load(), r.machines[(holder+1)%len(r.machines)].process.Load()
		r.setClock(p.machine, -time.Hour)
		reconnect := r.isolate(p.machine)
		r.retry(func() error {
			if resp := r.send(other.app.Load(), apiRequest("STREAM.DELETE.S", nil)); resp.problem != "" && resp.Error.Code != streamNotFound {
				return errors.New(resp.problem)
			}
			return nil
		})
		if resp := r.send(p.app.Load(), nats.NewMsg("s")); resp.Seq != 1 {
			r.fail("the publish has failed: %s", resp.problem)
		}
		reconnect()
		r.awaitHealth()
		r.sleep(10 * time.Second)
		if kept := layout.ListQuarantined(p.Disk, path.Join(r.dir, p.name, "jetstream"), "APP"); len(kept) != 1 {
			r.fail("%d directories are kept, want 1", len(kept))
		}
	})
}
