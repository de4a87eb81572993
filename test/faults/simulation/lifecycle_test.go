package simulation

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// An attempt to create an unreplicated stream reaches its server after the stream was created elsewhere, and deleted.
// If that server is killed before the meta leader has refused the stream, it must not find a directory that brings the
// stream back. [JC-21]
func TestLateCreateLeavesNoDirectory(t *testing.T) {
	runScenario(t, func(r *round) {
		// The placement decides which server gets the attempt, so each is cut off in turn.
		numLate := 0
		for i := 0; i < 9 && !r.hasFailed(); i++ {
			name := fmt.Sprintf("LATE%d_", i)
			p, proxy := r.machines[i%3].process.Load(), r.machines[(i+1)%3].process.Load()
			third := r.machines[(i+2)%3]
			r.send(proxy.admin.Load(), apiRequest("META.LEADER.STEPDOWN", object{"placement": object{"preferred": third.name}}))
			r.sleep(time.Second)
			endProxyStall := r.net.Stall(proxy.ip, p.ip)
			ends := []func(){r.net.Stall(third.ip, p.ip), r.net.Stall(p.ip, third.ip), r.net.Stall(p.ip, proxy.ip)}
			create := apiRequest("STREAM.CREATE."+name, object{"name": name})
			if r.send(proxy.app.Load(), create).problem != "" { // the attempt waits on the stalled link
				numLate++
			}
			for _, m := range []*nats.Msg{create, apiRequest("STREAM.DELETE."+name, nil)} {
				if resp := r.send(proxy.app.Load(), m); resp.problem != "" {
					r.fail("%s: %s", m.Subject, resp.problem)
				}
			}
			p.faults.SetHook(func(_ int, op vfs.Op, file string) error {
				if strings.Contains(file, name+"/msgs") {
					p.die(fmt.Sprintf("before %s of %s", op, file), nil)
				}
				return nil
			})
			endProxyStall()
			r.sleep(10 * time.Millisecond)
			for _, end := range ends {
				end()
			}
			r.sleep(3 * time.Second)
			if p.isDead() {
				p.newProcess(p.diskLeft).start()
			}
			r.awaitHealth()
			r.sleep(time.Second)
			info := r.send(proxy.app.Load(), apiRequest("STREAM.INFO."+name, nil))
			if info.Error.Code != streamNotFound {
				r.fail("the deleted stream %s is back: %q", name, info.problem)
			}
			if _, err := p.process.Load().Disk.List(path.Join(r.dir, p.name, "jetstream/APP", name)); err == nil {
				r.fail("%s has a directory of %s", p.name, name)
			}
		}
		if numLate == 0 {
			r.fail("no attempt was late, so the test shows nothing")
		}
	})
}

// A server that is behind the meta group does write the directory for such an attempt, and is killed. The directory is
// younger than the deletion, and must not bring the stream back either. [JC-24]
func TestLateCreateOnAServerThatIsBehindStaysVoid(t *testing.T) {
	runScenario(t, func(r *round) {
		const name = "LATE"
		r.mustSend(apiRequest("STREAM.CREATE."+name, object{"name": name}), 0)
		r.mustSend(apiRequest("STREAM.DELETE."+name, nil), 0)
		r.sleep(time.Second)
		p := r.machines[2].process.Load()
		p.die("after it has written the directory", nil)
		config := &api.StreamConfig{Name: name}
		if err := config.Prepare(&api.StreamEnv{Account: api.Unlimited}, false); err != nil {
			r.fail("%v", err)
		}
		dir := path.Join(r.dir, p.name, "jetstream/APP", name)
		if err := layout.WriteStream(p.diskLeft, dir, layout.StreamMeta{Name: name, Created: time.Now().UTC(), Config: config}, ""); err != nil {
			r.fail("%v", err)
		}
		p = p.newProcess(p.diskLeft)
		p.start()
		r.awaitHealth()
		r.sleep(time.Second)
		if info := r.mustSend(apiRequest("STREAM.INFO."+name, nil), streamNotFound); info.Error.Code == 0 {
			r.fail("the deleted stream is back")
		}
		if _, err := p.Disk.List(dir); err == nil {
			r.fail("the directory is left")
		}
	})
}

// A stream is deleted before the response to its create request is complete. That request must not fail with "stream
// not found". The stream is a mirror, whose response waits for the servers of its origin, and one of those is slow.
func TestCreateOfAStreamThatIsDeletedAtOnce(t *testing.T) {
	runScenario(t, func(r *round) {
		const name = "BRIEF"
		leader := r.machines[0].process.Load()
		r.send(leader.admin.Load(), apiRequest("META.LEADER.STEPDOWN", object{"placement": object{"preferred": leader.name}}))
		r.sleep(time.Second)
		creator := r.watchForCreator(name, func(p *process) {
			slow := r.machines[1]
			if slow == p.machine {
				slow = r.machines[2]
			}
			r.isolate(slow)
		})
		created := make(chan response)
		go func() {
			created <- r.send(leader.app.Load(), apiRequest("STREAM.CREATE."+name, object{"name": name, "mirror": object{"name": r.names[messageLog]}}))
		}()
		r.sleep(100 * time.Millisecond)
		r.send(creator.Load().connect("app"), apiRequest("STREAM.DELETE."+name, nil))
		if resp := <-created; resp.Error.Code == streamNotFound {
			r.fail("the create request gets the error %s", resp.problem)
		}
	})
}
