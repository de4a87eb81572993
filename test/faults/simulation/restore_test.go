package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// makeBackup returns the archive of a stream with one message, which fits into one chunk.
func (r *round) makeBackup() []byte {
	r.mustSend(apiRequest("STREAM.CREATE.ORIGINAL", object{"name": "ORIGINAL"}), 0)
	r.mustSend(nats.NewMsg("ORIGINAL"), 0)
	chunks := make(chan *nats.Msg, 2)
	if _, err := r.machines[0].process.Load().app.Load().ChanSubscribe("archive", chunks); err != nil {
		r.fail("%v", err)
	}
	r.mustSend(apiRequest("STREAM.SNAPSHOT.ORIGINAL", object{"deliver_subject": "archive"}), 0)
	select {
	case m := <-chunks:
		_ = m.Respond(nil) // a single chunk may have no reply subject
		return m.Data
	case <-r.failed:
		return nil
	}
}

// upload begins a restore and sends its archive. It returns the message that ends the upload.
func (r *round) upload(name string, replicas int, archive []byte) (end *nats.Msg) {
	to := r.mustSend(apiRequest("STREAM.RESTORE."+name, object{"config": object{"name": name, "num_replicas": replicas}}), 0).DeliverSubject
	if _, err := r.machines[0].process.Load().app.Load().Request(to, archive, requestTimeout); err != nil {
		r.fail("upload %s: %v", name, err)
	}
	return nats.NewMsg(to)
}

// expectWholeOrAbsent checks that an interrupted restore has either brought the stream back or left its name free. It
// returns which.
func (r *round) expectWholeOrAbsent(name string) (isWhole bool) {
	r.awaitHealth()
	r.sleep(time.Second)
	info := r.mustSend(apiRequest("STREAM.INFO."+name, nil), streamNotFound)
	isWhole = info.Error.Code == 0
	if isWhole && info.State.Messages != 1 {
		r.fail("the restored stream %s has %d messages", name, info.State.Messages)
	}
	return isWhole
}

// Wherever the power fails at the end of a restore, the stream is whole afterwards, or its name is free. [J-73] [J-121]
func TestPowerFailsAtTheEndOfARestore(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		runScenario(t, func(r *round) {
			archive := r.makeBackup()
			outcomes := make(map[bool]int)
			for nth := 1; nth < 100 && outcomes[true] < 3 && !r.hasFailed(); nth += 2 {
				name := fmt.Sprintf("RESTORED%d_", nth)
				restorer := r.watchForCreator(name, func(*process) {})
				end := r.upload(name, replicas, archive)
				r.sleep(10 * time.Millisecond)
				p := restorer.Load()
				p.dieAtDiskOp(nth, rand.New(rand.NewPCG(uint64(nth), 0)))
				_ = r.machines[0].process.Load().app.Load().PublishRequest(end.Subject, nats.NewInbox(), nil) // its server may die
				r.sleep(200 * time.Millisecond)
				p.die("after the restore", rand.New(losesAllWrites{}))
				r.restorePower(p)
				p.newProcess(p.diskLeft).start()
				outcomes[r.expectWholeOrAbsent(name)]++
			}
			if len(outcomes) != 2 {
				r.fail("the failures do not cover the end of the restore: %v", outcomes)
			}
		})
	}
}

// The server that restores a stream does not hear that the assignment is committed, and reports a failure. If it keeps
// running, it withdraws the assignment. If it is killed first, it must still have the stream. [J-121]
func TestRestoreInDoubt(t *testing.T) {
	for _, isKilled := range []bool{false, true} {
		runScenario(t, func(r *round) {
			const name = "DOUBT"
			archive := r.makeBackup()
			restorer := r.watchForCreator(name, func(*process) {})
			end := r.upload(name, 1, archive)
			r.sleep(10 * time.Millisecond)
			p := restorer.Load()
			r.moveLeaders(move{metaLeader: true, to: (slices.Index(r.machines, p.machine) + 1) % len(r.machines)})
			r.sleep(time.Second)
			var ends []func()
			for _, other := range r.machines {
				ends = append(ends, r.net.Stall(other.ip, p.ip))
			}
			r.send(p.app.Load(), end)
			if isKilled {
				p.die("while the assignment is in doubt", nil)
			}
			for _, end := range ends {
				end()
			}
			if isKilled {
				p.newProcess(p.diskLeft).start()
			}
			r.sleep(5 * time.Second)
			if isWhole := r.expectWholeOrAbsent(name); isWhole != isKilled {
				r.fail("killed: %v, but the stream exists: %v", isKilled, isWhole)
			}
		})
	}
}

// A restored stream gets its Raft group after the response. If its server stalls then, the other replicas have nothing
// yet, but must not call the stream offline. [JC-21]
func TestRestoredStreamOutlastsAStall(t *testing.T) {
	runScenario(t, func(r *round) {
		const name = "STALLED"
		archive := r.makeBackup()
		restorer := r.watchForCreator(name, func(*process) {})
		end := r.upload(name, 3, archive)
		r.sleep(10 * time.Millisecond)
		p := restorer.Load()
		other := (slices.Index(r.machines, p.machine) + 1) % len(r.machines)
		r.moveLeaders(move{metaLeader: true, to: other})
		r.sleep(time.Second)
		var hasStalled atomic.Bool
		p.faults.SetHook(func(_ int, op vfs.Op, file string) error {
			isReopening := op == vfs.OpOpen && strings.Contains(file, name+"/msgs")
			if isReopening && !hasStalled.Swap(true) {
				time.AfterFunc(3500*time.Millisecond, r.isolate(p.machine))
			}
			return nil
		})
		if err := p.app.Load().PublishRequest(end.Subject, nats.NewInbox(), nil); err != nil {
			r.fail("%v", err)
		}
		r.sleep(100 * time.Millisecond)
		if !hasStalled.Load() {
			r.fail("the server has not stalled, so the test shows nothing")
		}
		info := r.send(r.machines[other].process.Load().app.Load(), apiRequest("STREAM.INFO."+name, nil))
		if info.problem != "" || info.State.Messages != 1 {
			r.fail("the info has %d messages: %s", info.State.Messages, info.problem)
		}
	})
}
