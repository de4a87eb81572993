package watcher

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/group"
)

// Limits on the results that wait to be printed. Further ones are dropped, and counted in the summary.
const (
	maxPendingResults     = 16 << 10
	maxPendingResultBytes = 32 << 20
)

// watchDrainGap is how long the command waits for each further in-flight result after the watch has stopped.
const watchDrainGap = 100 * time.Millisecond

// Receive passes results to out until ctx ends or an error occurs, and then stops the watch.
func (l *Lease) Receive(ctx context.Context, out *Output) error {
	strays := &strayFinder{connect: l.opts.Connect, numServers: l.NumWatching()}
	defer strays.close()
	out.strays = strays
	ctx, stopLease := context.WithCancel(ctx)
	receiving, stopReceiving := context.WithCancel(context.Background())
	var leaseErr, outputErr error
	var g group.Group
	// The lease has its own goroutine, so that it is renewed and stopped on time even if the output blocks.
	g.Go("watch lease", func() {
		defer stopReceiving()
		leaseErr = l.keepAlive(ctx)
		l.stop()
	})
	for outputErr == nil {
		if m, err := l.results.NextMsgWithContext(receiving); err == nil {
			outputErr = out.add(m.Data)
		} else if !errors.Is(err, nats.ErrSlowConsumer) {
			<-receiving.Done() // the lease reports why the connection has failed
			break
		}
	}
	stopLease()
	g.Wait()
	// Drain the queued results. Wait longer if the servers report having sent more results than have arrived.
	for outputErr == nil {
		wait := watchDrainGap
		if out.summary.count < l.totals.Reported {
			wait = watchPeerTimeout
		}
		if m, err := l.results.NextMsg(wait); err == nil {
			outputErr = out.add(m.Data)
		} else if !errors.Is(err, nats.ErrSlowConsumer) {
			break
		}
	}
	return cmp.Or(outputErr, leaseErr)
}
