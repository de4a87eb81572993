package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/watch"
)

// Limits on the results that wait to be printed. Further ones are dropped, and counted in the summary.
const (
	maxPendingResults     = 16 << 10
	maxPendingResultBytes = 32 << 20
)

// watchDrainGap is how long the command waits for each further in-flight result after the watch has stopped.
const watchDrainGap = 100 * time.Millisecond

// watchFlags are the flags of midge trace watch.
type watchFlags struct {
	connect    connectFlags
	spec       watch.Spec
	duration   time.Duration // value of --for; 0 means until interrupted
	tree, json bool
	html       string // file name
	otlp       string // URL of a collector
	timeout    time.Duration
}

func (p *program) traceWatchCommand() *cobra.Command {
	f := &watchFlags{}
	c := &cobra.Command{
		Use:   "watch SUBJECT --account ACCOUNT",
		Short: "Show where real messages go, without changing their publishers",
		Long: `Trace the messages that clients and leafnodes publish on SUBJECT, which may have
wildcards, on all midge servers of the system. Each message gets one line: who
published it, who received it and how long that took, or why it was not delivered.
A summary by path follows at the end.

This needs a user of the system account. Subscribers and streams get the same bytes
as without the watch, and payloads are never shown. The servers log who watches.`,
		Example: `  midge trace watch 'orders.>' --account APP --user admin --password secret
  midge trace watch 'orders.>' --account APP --for 1m --failed --html lost.html
  midge trace watch '>' --account APP --client checkout --slower 50ms --tree
  midge trace watch 'orders.>' --account APP --json | jq .drops
  midge trace -- watch                   # traces a message to the subject "watch"`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return remedy.With(fmt.Errorf("trace watch takes one subject, got %d words", len(args)),
					"quote a subject with wildcards: midge trace watch 'orders.>' --account APP")
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			f.spec.Subject = args[0]
			return p.watch(f)
		},
	}
	flags := c.Flags()
	f.connect.register(flags, p.getenv)
	flags.StringVar(&f.spec.Account, "account", "", "`name` of the publishers' account; its public key in operator mode")
	flags.StringVar(&f.spec.Client, "client", "", "only messages from connections of this `name`")
	flags.StringVar(&f.spec.User, "client-user", "", "only messages from this `user`")
	flags.IntVar(&f.spec.Rate, "rate", watch.DefaultRate, fmt.Sprintf("`number` of messages a second on each server, at most %d", watch.MaxRate))
	flags.BoolVar(&f.spec.Failed, "failed", false, "only messages that reached nobody, or that some receiver lost")
	flags.DurationVar(&f.spec.Slower, "slower", 0, "only messages that took longer than this `time`")
	flags.DurationVar(&f.duration, "for", 0, "end after this `time` (default: at Ctrl-C)")
	flags.BoolVar(&f.tree, "tree", false, "show the whole path of each message")
	flags.BoolVar(&f.json, "json", false, "print a line of JSON for each message, and the summary on standard error")
	flags.StringVar(&f.html, "html", "", "also write the summary and a trace of each path to a `file`, as a self-contained HTML page")
	flags.StringVar(&f.otlp, "otlp", "", "also send the messages as spans to the OpenTelemetry collector at this `url`")
	flags.DurationVar(&f.timeout, "timeout", 5*time.Second, "for connecting, and for the server's response")
	c.MarkFlagsMutuallyExclusive("tree", "json")
	return c
}

// allowWatchAsSubject resolves an ambiguity: "midge trace watch" can also mean tracing a message on the subject
// "watch". If args are valid for midge trace, which has no --account flag, the watch command is removed from root.
// The exception is a next word that looks like a subject rather than a payload: the user has then probably forgotten
// --account.
func (p *program) allowWatchAsSubject(root *cobra.Command, args []string) {
	c, rest, err := root.Find(args)
	if err != nil || c.Name() != "watch" {
		return
	}
	parse := func(c *cobra.Command) (words []string, ok bool) {
		c.Flags().SetOutput(io.Discard)
		err := c.Flags().Parse(rest)
		return c.Flags().Args(), err == nil && c.Flags().NArg() <= 1
	}
	if _, ok := parse(p.traceCommand()); !ok {
		return
	}
	if words, ok := parse(p.traceWatchCommand()); ok {
		if word := strings.Join(words, ""); subject.Valid(word) && strings.ContainsAny(word, ".*>") && !strings.ContainsAny(word, `{["<`) {
			return
		}
		fmt.Fprintln(p.stderr, `Tracing a message on the subject "watch". To watch real messages, see midge trace watch --help.`)
	}
	c.Parent().RemoveCommand(c)
}

// request validates the flags, and builds the request for the servers from them.
func (f *watchFlags) request() (watch.Request, error) {
	const idLength = 12 // 60 random bits
	r := watch.Request{ID: rand.Text()[:idLength], Spec: f.spec}
	switch {
	case r.Account == "":
		return r, remedy.With(errors.New("a watch needs the account of the publishers"),
			"add --account NAME, or --account '$G' for users without an account.\n"+
				`To trace a message on the subject "watch" instead: midge trace -- watch PAYLOAD`)
	case f.duration < 0:
		return r, remedy.With(errors.New("--for must not be negative"), "for example: --for 1m")
	case f.timeout <= 0:
		return r, remedy.With(errors.New("--timeout must be positive"), "for example: --timeout 5s")
	}
	if err := r.Validate(); err != nil {
		return r, remedy.With(err, "for example: midge trace watch 'orders.>' --account APP --rate 100 --slower 50ms")
	}
	return r, nil
}

// watch runs midge trace watch. [D-20] [D-23] [D-24]
func (p *program) watch(f *watchFlags) error {
	request, err := f.request()
	if err != nil {
		return err
	}
	out, err := p.newWatchOutput(f)
	if err != nil {
		return err
	}
	defer out.close()
	lease, err := f.connectWatch(request, &stderrLogger{p})
	if err != nil {
		return err
	}
	defer lease.nc.Close()
	results, err := lease.nc.SubscribeSync(watch.ResultPrefix + request.ID)
	if err == nil {
		err = results.SetPendingLimits(maxPendingResults, maxPendingResultBytes)
	}
	if err != nil {
		return fmt.Errorf("subscribe to the results: %w", err)
	}
	ctx, restoreSignals := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer restoreSignals()
	context.AfterFunc(ctx, restoreSignals) // a second Ctrl-C ends the process at once
	if err := lease.start(ctx); err != nil {
		lease.stop()
		return err
	}
	until := "until Ctrl-C"
	if f.duration > 0 {
		until = "for " + f.duration.String()
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.duration)
		defer cancel()
	}
	fmt.Fprintf(p.stderr, "Watching %s, on %s, %s\n", f.spec.Describe(), formatCount(lease.numWatching(), "server"), until)
	err = showWatchResults(ctx, lease, results, out)
	return cmp.Or(err, out.finish(lease.totals, lease.describeCaveats()))
}

// showWatchResults passes results to out until ctx ends or an error occurs, and then stops the watch.
func showWatchResults(ctx context.Context, lease *watchLease, results *nats.Subscription, out *watchOutput) error {
	ctx, stopLease := context.WithCancel(ctx)
	receiving, stopReceiving := context.WithCancel(context.Background())
	var leaseErr, outputErr error
	var g group.Group
	// The lease has its own goroutine, so that it is renewed and stopped on time even if the output blocks.
	g.Go("watch lease", func() {
		defer stopReceiving()
		leaseErr = lease.keepAlive(ctx)
		lease.stop()
	})
	for outputErr == nil {
		if m, err := results.NextMsgWithContext(receiving); err == nil {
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
		if out.summary.count < lease.totals.Reported {
			wait = watchPeerTimeout
		}
		if m, err := results.NextMsg(wait); err == nil {
			outputErr = out.add(m.Data)
		} else if !errors.Is(err, nats.ErrSlowConsumer) {
			break
		}
	}
	return cmp.Or(outputErr, leaseErr)
}
