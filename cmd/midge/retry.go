package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/failed"
	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/jetstream/api"
)

func (p *program) retryCommand() *cobra.Command {
	f := &failureFlags{}
	var wait time.Duration
	c := &cobra.Command{
		Use:   "retry STREAM CONSUMER (--seq N | --all)",
		Short: "Deliver failed messages again, to one consumer only",
		Long: `Deliver the messages that midge failed lists again, to that consumer only. They come
with the same sequence, headers and payload, and have max_deliver further attempts.
New messages go on in between. The retry waits for a worker, and outlasts this command.

With --wait, exit status 0 only if all were acknowledged; 1 if any has failed again;
3 if some are still open. Without it, 0 if the retry has begun. In both cases, 1 if any
is no longer stored; 3 if none of --seq had failed; 2 after an error.`,
		Example: `  midge retry ORDERS billing --seq 17 --wait 10s
  midge retry ORDERS billing --all --wait 5m --json`,
		Annotations: map[string]string{investigatesAnnotation: ""},
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 2 {
				return remedy.With(errors.New("midge retry takes a stream and a consumer"), "for example: midge retry ORDERS billing --all")
			}
			return f.parseArgs(args)
		},
		RunE: func(c *cobra.Command, _ []string) error { return p.retry(f, wait, c.Flags().Changed("wait")) },
	}
	f.register(c.Flags(), p.getenv)
	c.Flags().DurationVar(&wait, "wait", 0, "wait this long for the acknowledgements, and say how many have come")
	return c
}

func (p *program) retry(f *failureFlags, wait time.Duration, waits bool) error {
	q, err := f.parseRequest()
	if err != nil {
		return err
	}
	client, err := f.jetStream.connect(&f.connect, "midge retry", f.timeout, reconnectForever)
	if err != nil {
		return err
	}
	defer client.Conn().Close()
	ctx, restoreSignals := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer restoreSignals()
	r, err := f.begin(ctx, client, q)
	if err != nil {
		return err
	}
	if waits {
		waiting, stop := context.WithTimeout(ctx, wait)
		defer stop()
		line := p.newProgressLine()
		err = r.Wait(waiting, func() { line.update(r.FormatProgress) })
		line.end()
	}
	if err != nil {
		err = fmt.Errorf("the retry has begun, but its end is unknown (last seen: %s): %w", r.FormatProgress(), err)
		if !client.Conn().IsConnected() {
			return remedy.With(err, "the connection is lost; once a server is back, midge failed lists what is left")
		}
		return f.addRemedy(context.WithoutCancel(ctx), client, api.FailedPrefix, err)
	}
	status := r.Status()
	if !waits && status == outcome.UnderWay {
		status = outcome.Done
	}
	return cmp.Or(p.printAnswer(f.json, r, func() string { return r.Format(f.connect.repeatFlags()) }), exitForStatus(status))
}

// begin sends a retry or a dismissal.
func (f *failureFlags) begin(ctx context.Context, client *jsclient.Client, q api.RetryRequest) (*failed.Retry, error) {
	r, err := failed.Begin(ctx, client, f.stream, f.consumer, q)
	switch n := r.Retried + r.Dismissed; {
	case err == nil:
		return r, nil
	case n > 0:
		return nil, remedy.With(fmt.Errorf("after %s: %w", wording.CountThousands(n, "message"), err), "repeat the command for the others")
	case errors.Is(err, nats.ErrTimeout):
		return nil, remedy.With(err, "the request may have taken effect, and repeating it does no harm; %s", oldServerAdvice)
	}
	return nil, f.addRemedy(ctx, client, api.RetryPrefix, err)
}
