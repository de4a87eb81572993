package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
	"github.com/midge-nats/midge/trace"
)

// traceFlags are the flags of midge trace.
type traceFlags struct {
	connect connectFlags
	pages   pageOutputFlags // --html and --svg
	header  []string        // each in the form "key:value"
	reply   string
	topic   string // the MQTT topic that takes the place of the subject
	deliver bool   // deliver the message as well as tracing it
	json    bool
	mermaid bool
	timeout time.Duration
	follow  time.Duration // how long to keep showing what happens to the message in streams
	explain string        // value of --explain: the configuration file or server URL to get the rules from

	explainCreds string // credentials file for the server that is asked for the rules

	isRequest       bool // deliver the message as a request, and trace the response
	responseTimeout time.Duration

	timeline io.Writer // takes the timeline of --follow in place of standard output; may be nil
}

func (p *program) traceCommand() *cobra.Command {
	f := &traceFlags{}
	c := &cobra.Command{
		Use:   "trace (SUBJECT | --topic TOPIC) [PAYLOAD]",
		Short: "Show the path of a message through any NATS system",
		Long: `Show which servers, accounts, streams and receivers a message on SUBJECT reaches,
and how long each step takes.

Works with every NATS server from 2.11 on. The message is only traced: no client
receives it and no stream stores it, unless --deliver is given. A nats-server acts on
subjects such as $JS.ACK even if the message is only traced, so the command refuses
to trace them there.

--request delivers the message as a request, and also shows how long the responder
took, and the way of the response back, or where it was dropped and why.

For a delivered message, the exit status is 0 if all is known to be done, 1 if
something has failed, and 3 if it is under way or unknown. Consumers count only with
--follow. With --request, an error of the command has the status 2.

--topic converts an MQTT topic to its subject. The message is still that of a NATS
client, so MQTT subscribers get it with QoS 0.`,
		Example: `  midge trace orders.new
  midge trace orders.new '{"n":1}' --server nats://10.0.0.5:4222 --creds me.creds
  midge trace orders.new '{"n":1}' --deliver --header Nats-Msg-Id:42
  midge trace orders.new '{"n":1}' --deliver --follow 1m
  midge trace --request prices.get '{"sku":7}'
  midge trace orders.new --html trace.html     # a page to look at, and to send to others
  midge trace orders.new --mermaid
  midge trace --topic home/kitchen/lamp
  midge trace orders.new --json | jq '.messages[].server.name'`,
		Annotations: map[string]string{investigatesAnnotation: "request"},
		Args: func(c *cobra.Command, args []string) error {
			hasTopic := c.Flags().Changed("topic")
			if hasTopic && len(args) > 1 {
				return errSubjectAndTopic
			}
			if (len(args) < 1 && !hasTopic) || len(args) > 2 {
				return remedy.With(fmt.Errorf("trace takes a subject and at most one payload, got %d words", len(args)),
					"quote a payload with spaces: midge trace orders.new '{\"n\": 1}'")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("response-timeout") && !f.isRequest {
				return errTimeoutNeedsRequest
			}
			args, err := prependTopicSubject(c, f.topic, args)
			if err == nil {
				_, err = p.trace(f, args)
			}
			return err
		},
	}
	f.registerRequestFlags(c)
	f.register(c.Flags(), p.getenv)
	f.pages.register(c.Flags())
	c.Flags().BoolVar(&f.deliver, "deliver", false, "deliver the message too, instead of only tracing it")
	c.Flags().StringVar(&f.topic, "topic", "", "MQTT `topic` to publish on, instead of SUBJECT")
	c.Flags().StringVar(&f.reply, "reply", "", "reply `subject` of the message")
	c.Flags().BoolVar(&f.json, "json", false, "print the trace messages as the servers sent them")
	c.Flags().BoolVar(&f.mermaid, "mermaid", false, "print a Mermaid diagram, to paste into a page or an issue")
	c.Flags().DurationVar(&f.follow, "follow", 0, "how long to show what happens to the message in streams")
	c.Flags().StringVar(&f.explain, "explain", "", "also show which rules decide: `where` is a configuration file, or the url of a midge server\n"+
		"with a user of its system account, such as nats://admin:secret@10.0.0.5:4222")
	c.Flags().StringVar(&f.explainCreds, "explain-creds", "", "credentials `file` of a user of the system account, for --explain in operator mode;\n"+
		"without --explain, the server in --server is asked")
	c.Flags().BoolP("timestamp", "T", false, "accepted as by nats trace; times are always shown")
	c.MarkFlagsMutuallyExclusive("json", "mermaid")
	c.MarkFlagsMutuallyExclusive("follow", "mermaid")
	c.AddCommand(p.traceExpectCommand(), p.traceExportCommand(), p.traceRouteCommand(), p.traceWatchCommand())
	return c
}

// register adds the flags that are common to all commands that trace messages.
func (f *traceFlags) register(flags *pflag.FlagSet, getenv func(string) string) {
	f.connect.register(flags, getenv)
	flags.StringArrayVarP(&f.header, "header", "H", nil, "`key:value` to send with the message, may be repeated")
	flags.DurationVar(&f.timeout, "timeout", 5*time.Second, "how long to wait for all traces")
}

// request validates the arguments and flags, and builds the message to trace from them.
func (f *traceFlags) request(args []string) (tracer.Request, error) {
	r := tracer.Request{Subject: args[0], Reply: f.reply, Deliver: f.deliver, Compress: !f.json, Header: nats.Header{}}
	r.ServerFlags = f.connect.repeatServerFlags()
	if f.isRequest {
		if err := checkResponseTimeout(f.responseTimeout); err != nil {
			return r, err
		}
		r.Deliver, r.ResponseTimeout = true, f.responseTimeout
	}
	if len(args) > 1 {
		r.Payload = []byte(args[1])
	}
	for _, s := range []string{r.Subject, r.Reply} {
		if s != "" && !subject.ValidLiteral(s) {
			return r, remedy.With(fmt.Errorf("%q is not a subject to publish to", s),
				"it needs tokens joined by dots, without spaces and wildcards, such as orders.new")
		}
	}
	if r.Subject == "" {
		return r, errors.New("the subject is empty")
	}
	if f.follow > 0 && !r.Deliver {
		return r, errFollowNeedsDeliver
	}
	if f.follow > 0 {
		r.Follow = min(f.follow, trace.MaxFollowTime-followMargin) + followMargin
	}
	for _, h := range f.header {
		key, value, ok := strings.Cut(h, ":")
		key = strings.TrimSpace(key)
		if !ok || key == "" || strings.ContainsAny(h, "\r\n") {
			return r, remedy.With(fmt.Errorf("header %q is not key:value", h), "such as --header Nats-Msg-Id:42")
		}
		if strings.HasPrefix(key, "Nats-Trace-") {
			return r, remedy.With(fmt.Errorf("header %q is set by this command", key), "--deliver chooses whether the message is delivered")
		}
		r.Header[key] = append(r.Header[key], strings.TrimSpace(value))
	}
	return r, nil
}

// connectTracer connects to the server and returns a tracer for r. The caller must close the tracer's connection.
func (f *traceFlags) connectTracer(r tracer.Request, more ...nats.Option) (*tracer.Tracer, error) {
	// The channel is large enough to hold all the errors that one traced message can cause.
	refused := make(chan error, 8)
	report := func(err error) {
		select {
		case refused <- err:
		default:
		}
	}
	nc, err := f.connect.connect("midge trace", f.timeout, append(more,
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { report(err) }),
		nats.ClosedHandler(func(nc *nats.Conn) { report(errConnectionLost(nc)) }))...)
	if err != nil {
		return nil, err
	}
	t, err := tracer.New(nc, r, refused)
	if err != nil {
		nc.Close()
		return nil, err
	}
	return t, nil
}

// trace runs midge trace. It returns the time at which the message was published.
func (p *program) trace(f *traceFlags, args []string) (published time.Time, err error) {
	request, err := f.request(args)
	if err != nil {
		return published, err
	}
	if err := f.pages.check(); err != nil {
		return published, err
	}
	t, err := f.connectTracer(request)
	if err != nil {
		return published, err
	}
	defer t.Conn().Close()
	result, err := f.traceOnce(t)
	if err != nil {
		return published, p.explainWithoutTrace(f, request, err)
	}
	outages := describeMissingSubscriber(t.Conn(), &request, result, f.explain != "")
	if r := result.Response; r != nil && len(outages) > 0 {
		r.Remedy = strings.Join(outages, "\n")
	}
	var why *explain.Answer
	var explainErr error // the trace is printed, and the files are written, in spite of it
	if result.Collector.Root() != nil {
		why, explainErr = f.fetchExplanation(request, result)
	}
	switch {
	case f.json:
		err = p.printTraceJSON(request, result)
	case f.mermaid:
		err = p.printTraceMermaid(result)
	default:
		err = tracer.WriteText(p.stdout, request, result, why, outages)
	}
	if err != nil {
		return result.Published, err
	}
	if result.Collector.Root() == nil { // only the outcome of a request is known
		if files := f.pages.outputFiles(); len(files) > 0 {
			fmt.Fprintf(p.stderr, "Without a trace, there is nothing to write to %s\n", strings.Join(files, ", "))
		}
		return result.Published, exitForMessage(&request, result)
	}
	err = cmp.Or(p.writeFiles(f, request, result, why), explainErr)
	if err == nil && f.follow > 0 {
		err = p.followStreamEvents(t, result, f, func() error { return f.pages.write(request, result, why) })
	}
	return result.Published, cmp.Or(err, exitForMessage(&request, result))
}

// traceOnce publishes the message and collects its traces.
func (f *traceFlags) traceOnce(t *tracer.Tracer) (*tracer.Message, error) {
	if f.isRequest {
		return t.TraceRequest(f.timeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), f.timeout)
	defer cancel()
	return t.Trace(ctx)
}

// writeFiles writes the files requested with --html and --svg, and prints the lines that end the text. why may be nil.
func (p *program) writeFiles(f *traceFlags, r tracer.Request, s *tracer.Message, why *explain.Answer) error {
	text := !f.json && !f.mermaid
	if why == nil && text {
		p.printTopicHint(f.topic, r.Subject, s.Collector.Root())
	}
	if err := f.pages.write(r, s, why); err != nil {
		return err
	}
	if files := f.pages.outputFiles(); len(files) > 0 && text {
		fmt.Fprintf(p.stdout, "\nDiagram: %s\n", strings.Join(files, ", "))
	}
	return nil
}
