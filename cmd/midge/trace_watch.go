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

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/watchclient"
	"github.com/midge-nats/midge/server"
)

// watchFlags are the flags of midge trace watch.
type watchFlags struct {
	connect     connectFlags
	spec        watch.Spec
	duration    time.Duration // value of --for; 0 means until interrupted
	tree, json  bool
	html        string // file name
	otlp        string // URL of a collector
	timeout     time.Duration
	stopTimeout time.Duration // how long the end of the watch waits for pending messages
	by          string        // what the summary groups by
	hasAccount  bool          // --account is given, even if empty
}

// maxStopWait limits how long the end of a watch waits for the responses to open requests, unless --timeout is given.
const maxStopWait = 10 * time.Second

// filterCostNotice states what the workloads req-64-watched and route-req-64-watched of test/compare measure. A watch
// without a filter traces no more messages than its rate.
const filterCostNotice = `This traces every matching message: a request can take 20 times its usual server CPU time.
On a busy subject, narrow the watch with --client or a more specific subject.`

func (p *program) traceWatchCommand() *cobra.Command {
	f := &watchFlags{}
	c := &cobra.Command{
		Use:   "watch SUBJECT [--account ACCOUNT]",
		Short: "Show where real messages go, without changing their publishers",
		Long: `Trace the messages that clients and leafnodes publish on SUBJECT, which may have
wildcards, on all midge servers of the system. Each message gets one line: who
published it, who received it and how long that took, or why it was not delivered.
A summary by path or by subject follows at the end. What a stream republishes is watched
too. What a consumer delivers is not: watch the stream's own subject instead.

A message that a stream stores gets a further line when its consumers have finished with
it, or are late; --tree draws its timeline. That is left out with --failed and --slower.
--failed has a line for each message that a consumer gives up, terminates or loses.
A watch of '>' leaves out pulls and acknowledgements: watch '$JS.>' for those.

A request is followed until its first response is back. It has failed if the response
was dropped, is a service error, or did not come within --response-timeout.
Without a response its duration is unknown, so --slower shows it too.

This needs a user of the system account. On midge dev and with --dev, if there is no
authentication, a client on loopback needs neither a user nor --account.

Without --account, it watches the only account that has a subscriber or stream for
SUBJECT, or the only one with clients. If there are several, it lists them.

Subscribers and streams get the same bytes as without the watch, and payloads are
never shown. The servers log who watches.`,
		Example: `  midge trace watch 'orders.>' --account APP --user admin --password secret
  midge trace watch 'orders.>' --account APP --for 1m --failed --html lost.html
  midge trace watch '>' --account APP --client checkout --slower 50ms --tree
  midge trace watch 'prices.>' --account APP --for 1m --rate 1000 --by subject
  midge trace watch 'orders.>' --account APP --json | jq .drops
  midge trace -- watch                   # traces a message to the subject "watch"`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return remedy.With(fmt.Errorf("trace watch takes one subject, got %d words", len(args)),
					"quote a subject with wildcards: midge trace watch 'orders.>' --account APP")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			f.spec.Subject, f.stopTimeout = args[0], f.timeout
			if !c.Flags().Changed("timeout") {
				f.stopTimeout = max(f.timeout, min(f.spec.ResponseTimeout, maxStopWait)+time.Second)
			}
			if err := checkResponseTimeout(f.spec.ResponseTimeout); err != nil {
				return err
			}
			f.hasAccount = c.Flags().Changed("account")
			return p.watch(f)
		},
	}
	flags := c.Flags()
	f.connect.register(flags, p.getenv)
	flags.StringVar(&f.spec.Account, "account", "", "`name` of the publishers' account; its public key in operator mode")
	flags.StringVar(&f.spec.Client, "client", "", "only messages from connections of this `name`")
	flags.StringVar(&f.spec.User, "client-user", "", "only messages from this `user`")
	flags.IntVar(&f.spec.Rate, "rate", watch.DefaultRate, fmt.Sprintf("`number` of messages a second on each server, at most %d", watch.MaxRate))
	flags.BoolVar(&f.spec.Failed, "failed", false, "only messages that reached nobody or that a receiver or consumer lost, and failed requests")
	flags.DurationVar(&f.spec.Slower, "slower", 0, "only messages that took longer than this `time`; a request until its response")
	flags.DurationVar(&f.spec.ResponseTimeout, "response-timeout", watch.DefaultResponseTimeout, "`time` after which a request without a response has failed")
	flags.StringVar(&f.by, "by", "path", "`what` the summary groups by: path, or subject with bytes and percentiles")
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
// "watch". If args are valid only for midge trace, or the next word is missing or can only be a payload, the watch
// command is removed from root.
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
		if word := strings.Join(words, ""); subject.Valid(word) && !strings.ContainsAny(word, `{["<`) {
			return
		}
		fmt.Fprintln(p.stderr, `Tracing a message on the subject "watch". To watch real messages, see midge trace watch --help.`)
	}
	c.Parent().RemoveCommand(c)
}

// request validates the flags, and builds the request for the servers from them.
func (f *watchFlags) request() (watch.Request, error) {
	const idLength = 12 // 60 random bits
	r := watch.Request{ID: rand.Text()[:idLength], Spec: f.spec, Follow: !f.spec.Failed && f.spec.Slower == 0}
	if r.ResponseTimeout == watch.DefaultResponseTimeout {
		r.ResponseTimeout = 0 // keeps the request within a small max_payload
	}
	switch {
	case r.Account == "":
		return r, remedy.With(errors.New("a watch needs the account of the publishers"),
			"add --account NAME, or --account '$G' for users without an account.\n"+
				"In operator mode, give the account's public key. Only a user of the system account can watch.\n"+
				`To trace a message on the subject "watch" instead: midge trace -- watch PAYLOAD`)
	case f.duration < 0:
		return r, remedy.With(errors.New("--for must not be negative"), "for example: --for 1m")
	case f.by != "path" && f.by != "subject":
		return r, remedy.With(fmt.Errorf("the summary cannot be grouped by %q", f.by), "use --by path or --by subject")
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
	if f.spec.Account == "" {
		var err error
		f.spec.Account, err = p.chooseWatchAccount(f)
		if err != nil {
			return err
		}
	}
	request, err := f.request()
	if err != nil {
		return err
	}
	out, err := p.newWatchOutput(f)
	if err != nil {
		return err
	}
	defer out.Close()
	lease, err := watchclient.Connect(request, watchclient.Options{
		Connect: func(options ...nats.Option) (*nats.Conn, error) {
			return f.connect.connect(watch.ClientName, f.timeout, options...)
		},
		Timeout: f.timeout, StopTimeout: f.stopTimeout, Log: &stderrLogger{p}, SystemUserAdvice: systemUserAdvice,
	})
	if err != nil {
		return err
	}
	defer lease.Close()
	ctx, restoreSignals := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer restoreSignals()
	context.AfterFunc(ctx, restoreSignals) // a second Ctrl-C ends the process at once
	if err := lease.Start(ctx); err != nil {
		return err
	}
	until := "until Ctrl-C"
	if f.duration > 0 {
		until = "for " + f.duration.String()
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.duration)
		defer cancel()
	}
	fmt.Fprintf(p.stderr, "Watching %s, on %s, %s\n", f.spec.Describe(), wording.Count(lease.NumWatching(), "server"), until)
	if f.spec.Failed || f.spec.Slower > 0 {
		fmt.Fprintln(p.stderr, filterCostNotice)
	}
	err = lease.Receive(ctx, out)
	return cmp.Or(err, out.Finish(lease))
}

// newWatchOutput checks the destinations that the flags name. The caller must close the result.
func (p *program) newWatchOutput(f *watchFlags) (*watchclient.Output, error) {
	o := watchclient.OutputOptions{Stdout: p.stdout, Stderr: p.stderr, Spec: f.spec, Tree: f.tree, JSON: f.json, HTMLFile: f.html, BySubject: f.by == "subject"}
	if f.html != "" {
		if err := checkOverwritable(f.html); err != nil {
			return nil, err
		}
	}
	if f.otlp == "" {
		return watchclient.NewOutput(o), nil
	}
	log := &stderrLogger{p}
	settings, warnings, err := otlp.Resolve(&conf.OTLP{URL: f.otlp}, p.getenv)
	for _, w := range warnings {
		log.Warnf("%s", w)
	}
	if err != nil {
		return nil, remedy.With(err, "--otlp takes the address of a collector, such as http://127.0.0.1:4318")
	}
	if settings == nil {
		return nil, remedy.With(errors.New("OTEL_SDK_DISABLED switches the export off"), "unset it for this command")
	}
	o.Sender = otlp.NewSender(settings, otlp.Options{Version: server.Build(), Log: log})
	o.CloseTimeout = exportCloseTimeout
	o.Maker = &spans.Maker{Version: server.Build(), Service: settings.Service, Attributes: settings.Attributes}
	return watchclient.NewOutput(o), nil
}
