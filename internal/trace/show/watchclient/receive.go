package watchclient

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

// followCheckInterval is how often the command looks for followed messages that are late.
const followCheckInterval = 500 * time.Millisecond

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
	for outputErr == nil && receiving.Err() == nil {
		outputErr = l.receiveForAWhile(receiving, out)
	}
	stopLease()
	g.Wait()
	// Drain the queued results. Wait longer if the servers report having sent more results than have arrived. Events do
	// not prolong the wait, because streams send them for as long as the command subscribes.
	queued, _, _ := l.results.Pending() // 0 if the connection is closed
	for lastResult := time.Now(); outputErr == nil; queued-- {
		wait, count := watchDrainGap, out.summary.count
		if count < l.totals.Reported {
			wait = watchPeerTimeout
		}
		if queued <= 0 && time.Since(lastResult) > wait {
			break
		}
		if m, err := l.results.NextMsg(wait); err == nil {
			outputErr = out.add(m.Data)
		} else if !errors.Is(err, nats.ErrSlowConsumer) {
			break
		}
		if queued > 0 || out.summary.count > count {
			lastResult = time.Now()
		}
	}
	return cmp.Or(outputErr, leaseErr)
}

// receiveForAWhile passes results and events to out for followCheckInterval, and then checks the followed messages.
func (l *Lease) receiveForAWhile(receiving context.Context, out *Output) error {
	ctx, cancel := context.WithTimeout(receiving, followCheckInterval)
	defer cancel()
	for ctx.Err() == nil {
		m, err := l.results.NextMsgWithContext(ctx)
		switch {
		case err == nil:
			if err := out.add(m.Data); err != nil {
				return err
			}
		case ctx.Err() == nil && !errors.Is(err, nats.ErrSlowConsumer):
			<-receiving.Done() // the lease reports why the connection has failed
			return nil
		}
	}
	if queued, _, _ := l.results.Pending(); queued <= 0 {
		out.checkFollowed(time.Now())
	}
	return out.wrapWriteErr()
}
