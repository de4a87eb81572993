package replica

import (
	"fmt"
	"hash/maphash"

	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file takes and installs Raft snapshots on the stream's goroutine, without blocking the Raft groups.

// asyncCallResult is the result of a function that runOnStreamAsync has queued for the stream's goroutine.
type asyncCallResult struct {
	data []byte
	err  error
	done bool
}

// Snapshot implements raft.StateMachine.
func (rep *Replica) Snapshot(index uint64, request []byte) ([]byte, error) {
	if request != nil && len(request) == 0 && rep.results[requestKey("state", index, nil)] == nil {
		// The caller is retrying, to collect a snapshot that it requested earlier. But the attempt has failed, and
		// another replica's request got the error. This error makes the group begin again at its current index.
		return nil, store.ErrUncommitted
	}
	return rep.runOnStreamAsync("state", index, request, func() ([]byte, error) { return rep.stateMachine.Snapshot(index, request) })
}

// NewSnapshotPredictor implements raft.SnapshotPredictor.
func (rep *Replica) NewSnapshotPredictor() func(request, part []byte) []byte {
	return stream.NewSnapshotPredictor()
}

// InstallSnapshot implements raft.StateMachine.
func (rep *Replica) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	rep.servesDirect.Store(false)
	rep.addUnsavedBytes(len(part))
	return rep.runOnStreamAsync("install", index, part, func() ([]byte, error) { return rep.installSnapshotPart(index, part, first) })
}

// requestSeed is the seed of the hash in requestKey.
var requestSeed = maphash.MakeSeed()

// requestKey returns the key of a request in Replica.results. The request's data may be a whole part of a snapshot,
// so the key contains only a hash of the data.
func requestKey(operation string, index uint64, input []byte) string {
	return fmt.Sprintf("%s %d %x", operation, index, maphash.Bytes(requestSeed, input))
}

// runOnStreamAsync runs f on the stream's goroutine without waiting for it. The first call for a request queues f and
// returns raft.ErrPending. When f has finished, the group repeats the call, and runOnStreamAsync returns f's result.
func (rep *Replica) runOnStreamAsync(operation string, index uint64, input []byte, f func() ([]byte, error)) ([]byte, error) {
	key := requestKey(operation, index, input)
	if a := rep.results[key]; a != nil {
		if !a.done {
			return nil, raft.ErrPending
		}
		// Replicas that restart together wait for the same part, so they share it. But a failed call must run again,
		// and so must the installation of a part that equals the one before.
		if operation != "state" || a.err != nil {
			delete(rep.results, key)
		}
		return a.data, a.err
	}
	a := new(asyncCallResult)
	rep.results[key] = a
	rep.queueOnStreamGoroutine(false, func() error {
		data, err := f()
		rep.opt.Groups.Enqueue(func() {
			a.data = data
			a.err = err
			a.done = true
			if rep.group != nil {
				rep.group.RetryStateMachineCalls()
			}
			if rep.results[key] == a {
				delete(rep.results, key)
			}
		})
		return nil
	})
	return nil, raft.ErrPending
}
