package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/otel/exporter"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
)

// badUsageExitStatus is the exit status for invalid flags. exportCloseTimeout is the timeout for sending the remaining
// spans at shutdown. [O-33] [O-44]
const (
	badUsageExitStatus = 2
	exportCloseTimeout = 5 * time.Second
)

// exportFlags are the flags of midge trace export.
type exportFlags struct {
	connect    connectFlags
	otlp       conf.OTLP
	headers    []string      // each in the form "key=value"
	attributes []string      // each in the form "key=value"
	redact     []string      // what to omit from spans: "subjects", "names" or both
	queue      string        // queue group name; with --stream, the name of the durable consumer
	stream     string        // name of the stream to read trace messages from; empty to subscribe instead
	timeout    time.Duration // connect timeout
	verbose    bool
}

func (p *program) traceExportCommand() *cobra.Command {
	f := &exportFlags{}
	c := &cobra.Command{
		Use:   "export SUBJECT...",
		Short: "Send trace messages of any NATS servers to OpenTelemetry",
		Long: `Receive the trace messages that NATS servers publish on SUBJECT, and send them as
spans to an OpenTelemetry collector, until it is stopped.

Works with every NATS server from 2.11 on. SUBJECT is the destination of traces: the
account's msg_trace, or what programs write into the header Nats-Trace-Dest. Messages
that were published with a sampled traceparent appear below the publisher's span.
Messages that a midge server exports itself are left out.

Flags that are not given are read from OpenTelemetry's environment variables, such as
OTEL_EXPORTER_OTLP_ENDPOINT.`,
		Example: `  midge trace export trace.app --server nats://10.0.0.5:4222 --otlp http://127.0.0.1:4318
  midge trace export trace.app --creds app.creds --headers api-key=SECRET --redact subjects
  midge trace export --stream TRACES     # loses nothing while the collector is away
  midge trace -- export                  # traces a message to the subject "export"`,
		Args: func(_ *cobra.Command, args []string) error { return f.checkArgs(args) },
		RunE: func(c *cobra.Command, args []string) error {
			if (c.Flags().Changed("limit") && f.otlp.Limit == 0) || (f.stream != "" && !c.Flags().Changed("limit")) {
				f.otlp.Limit = -1 // no limit: either --limit is 0, or --stream was given without --limit
			}
			if c.Flags().Changed("otlp-timeout") && f.otlp.Timeout == 0 {
				f.otlp.Timeout = conf.OTLPNoTimeout
			}
			return p.exportTraces(f, args)
		},
	}
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		// The error from pflag quotes the flag's value, which may be secret, so it is replaced.
		if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok && e.GetFlag().Name == "headers" {
			err = errors.New("--headers takes key=value pairs with commas between them")
		}
		return withExitStatus(remedy.With(err, "midge trace export --help shows all flags"), badUsageExitStatus)
	})
	f.connect.register(c.Flags(), p.getenv)
	f.register(c.Flags())
	return c
}

// register adds the OTLP export flags, which mirror the options in the otlp block of a server's configuration. [otel.md
// 3]
func (f *exportFlags) register(flags *pflag.FlagSet) {
	o := &f.otlp
	flags.StringVar(&o.URL, "otlp", "", "`url` of the collector (default http://localhost:4318)")
	flags.StringSliceVar(&f.headers, "headers", nil, "`key=value,...` to send to the collector")
	flags.StringVar(&o.Compression, "compression", "", "gzip or none (default gzip)")
	flags.DurationVar(&o.Timeout, "otlp-timeout", 0, "for one request to the collector, 0 for no limit (default 10s)")
	flags.StringVar(&o.CAFile, "otlp-ca", "", "`file` of the authority that signed the collector's certificate")
	flags.StringVar(&o.CertFile, "otlp-cert", "", "client certificate `file` for the collector")
	flags.StringVar(&o.KeyFile, "otlp-key", "", "private key `file` of that certificate")
	flags.StringVar(&o.Service, "service", "", "service `name` of all servers (default the name of their cluster)")
	flags.StringSliceVar(&f.attributes, "attributes", nil, "`key=value,...` to add to each server, such as deployment.environment.name=test")
	flags.StringSliceVar(&o.Accounts, "accounts", nil, "export messages of these accounts only")
	flags.IntVar(&o.Limit, "limit", 0, "`number` of messages a second, 0 for any (default 100, with --stream any)")
	flags.DurationVar(&o.Interval, "interval", 0, "how long trace messages wait for those of other servers (default 1s)")
	flags.IntVar(&o.Queue, "queue-size", 0, "`number` of spans that may wait (default 4096)")
	flags.IntVar(&o.Batch, "batch", 0, "`number` of spans in a request (default 512)")
	flags.StringSliceVar(&f.redact, "redact", nil, "leave out `subjects`, names, or both")
	flags.StringVar(&f.queue, "queue", "", "share the work with other processes that use the same `name`")
	flags.StringVar(&f.stream, "stream", "", "read trace messages from the stream of this `name`")
	flags.DurationVar(&f.timeout, "timeout", 5*time.Second, "for connecting to the server")
	flags.BoolVar(&f.verbose, "verbose", false, "print a line for each trace message")
}

// checkArgs validates the subjects given as arguments. At least one is required unless --stream is set.
func (f *exportFlags) checkArgs(args []string) error {
	if len(args) == 0 && f.stream == "" {
		return withExitStatus(remedy.With(errors.New("the subject of the trace messages is missing"),
			"it is the account's msg_trace, for example: midge trace export trace.app"), badUsageExitStatus)
	}
	for _, s := range args {
		if !subject.Valid(s) {
			return withExitStatus(remedy.With(fmt.Errorf("%q is not a subject to subscribe to", s), "such as trace.app or trace.>"), badUsageExitStatus)
		}
	}
	return nil
}

// settings returns the OTLP export settings, resolved from the flags and the environment.
func (f *exportFlags) settings(getenv func(string) string) (s *otlp.Settings, warnings []string, err error) {
	o := &f.otlp
	o.Headers, err = parsePairs("headers", f.headers)
	if err != nil {
		return nil, nil, err
	}
	o.Attributes, err = parsePairs("attributes", f.attributes)
	if err != nil {
		return nil, nil, err
	}
	for _, what := range f.redact {
		switch what {
		case "subjects":
			o.RedactSubjects = true
		case "names":
			o.RedactNames = true
		default:
			return nil, nil, fmt.Errorf("--redact takes subjects and names, not %q", what)
		}
	}
	s, warnings, err = otlp.Resolve(o, getenv)
	if err == nil && s == nil {
		err = remedy.With(errors.New("OTEL_SDK_DISABLED switches the export off"), "unset it for this command")
	}
	return s, warnings, err
}

// parsePairs parses a list of key=value pairs. It returns nil for an empty list. Its errors do not include the
// values, which may be secret. [O-13]
func parsePairs(flag string, list []string) (map[string]string, error) {
	if len(list) == 0 {
		return nil, nil
	}
	m := make(map[string]string, len(list))
	for i, pair := range list {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("--%s: number %d is not key=value", flag, i+1)
		}
		m[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return m, nil
}

// exportTraces runs midge trace export. [O-40]
func (p *program) exportTraces(f *exportFlags, subjects []string) error {
	settings, warnings, err := f.settings(p.getenv)
	log := &stderrLogger{p}
	for _, w := range warnings {
		log.Warnf("%s", w)
	}
	if err != nil {
		return withExitStatus(err, badUsageExitStatus)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	closed := make(chan struct{})
	nc, err := f.connectWithReconnect(log, closed)
	if err != nil {
		return err
	}
	defer func() {
		// Flush the pending acknowledgements; otherwise the stream would redeliver those messages. An error is ignored,
		// since it only leads to redeliveries.
		_ = nc.FlushTimeout(time.Second)
		nc.Close()
	}()
	o := exporter.Options{Version: server.Build(), Log: log, SeesPartialTraces: f.queue != "" || f.stream != "", RetryForever: f.stream != ""}
	if f.verbose {
		o.OnMessage = log.logExportOutcome
	}
	x := exporter.New(settings, o)
	defer x.Close(exportCloseTimeout)
	source := &traceSource{nc: nc, context: f.connect.loaded, exporter: x, log: log}
	if f.stream != "" {
		err = source.readStream(ctx, f.stream, f.queue, subjects)
	} else {
		err = source.subscribe(f.queue, subjects)
	}
	if err != nil {
		return err
	}
	defer source.stop()
	fmt.Fprintf(p.stderr, "Trace messages of %s go to %s until Ctrl-C\n", source, settings.Address())
	select {
	case <-ctx.Done():
		return nil
	case <-closed:
		return errConnectionLost(nc)
	}
}

// stderrLogger is a logger that prints each log message as one line on stderr. [O-44]
type stderrLogger struct{ p *program }

// Warnf implements [otlp.Log].
func (l *stderrLogger) Warnf(format string, v ...any) { l.print(format, v...) }

// Noticef implements [otlp.Log].
func (l *stderrLogger) Noticef(format string, v ...any) { l.print(format, v...) }

func (l *stderrLogger) print(format string, v ...any) {
	fmt.Fprintf(l.p.stderr, "%s %s\n", time.Now().Format("15:04:05"), collapseWhitespace(fmt.Sprintf(format, v...)))
}

// logExportOutcome logs what the exporter did with a trace message. m is nil if the message could not be parsed.
func (l *stderrLogger) logExportOutcome(m *trace.Message, what string) {
	if m == nil {
		l.print("no trace message, %s", what)
		return
	}
	l.print("server %q, subject %q: %s", m.Server.Name, m.Ingress().Subject, what)
}
