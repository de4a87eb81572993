package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/cmd/midge/internal/duration"
	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/jetstream/api"
)

// defaultFindTimeout is how long a search waits for each response.
const defaultFindTimeout = 5 * time.Second

// findFlags are the flags of midge find.
type findFlags struct {
	connect   connectFlags
	jetStream jetStreamFlags
	query     finder.Query
	json      bool
	timeout   time.Duration

	header, since, until string // parsed into query
}

func (p *program) findCommand() *cobra.Command {
	f := &findFlags{}
	c := &cobra.Command{
		Use:   "find (ID | --stream S --seq N | --header K:V | --trace-id ID | --subject SUBJECT)",
		Short: "Show what became of a message",
		Long: `Show where a message is stored, what each consumer has done with it, and what has
removed it, or why it never reached a stream. Copies in mirrors and sourcing
streams are listed too. A search by sequence, or by id in all streams, also lists
the messages with the same trace id. Nothing has to be switched on beforehand.

The servers search all streams of the account, the newest messages first, and send
no payload. A search by id, header, trace id or subject needs the permission to
get the stream's messages.

Exit status 0 if all is known to be done; 1 if nothing is found, or if a message was
dropped, given up, terminated or removed before a consumer had handled it; 2 if the
question could not be asked, or if nothing is found and a stream could not be
searched; 3 if a message is under way, or its end is unknown.`,
		Example: `  midge find o-4711
  midge find --stream ORDERS --seq 17
  midge find --header Customer:42 --subject 'orders.>' --since 2h
  midge find --trace-id 4bf92f3577b34da6a3ce929d0e0e4736 --json | jq .messages`,
		Annotations: map[string]string{investigatesAnnotation: ""},
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return remedy.With(errors.New("midge find takes one id"), "quote an id that has spaces; for a sequence, use --stream and --seq")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.parseQuery(c.Flags(), args, time.Now()); err != nil {
				return err
			}
			return p.find(f)
		},
	}
	flags := c.Flags()
	f.connect.register(flags, p.getenv)
	f.jetStream.register(flags)
	flags.StringVar(&f.query.ID, "id", "", "the message's Nats-Msg-Id, which may also be given as the argument")
	flags.Uint64Var(&f.query.Seq, "seq", 0, "the message's `sequence` in --stream")
	flags.StringVar(&f.header, "header", "", "a header of the message, as `name:value`")
	flags.StringVar(&f.query.TraceID, "trace-id", "", "the trace `id` in the message's traceparent")
	flags.StringVar(&f.query.Stream, "stream", "", "search only this `stream`, and its mirrors and sourcing streams")
	flags.StringVar(&f.query.Subject, "subject", "", "search only messages on this `subject`, which may have wildcards")
	flags.StringVar(&f.since, "since", "", "search no further back than this `time`, such as 2h, 14:00 or 2026-05-01T14:00:00Z")
	flags.StringVar(&f.until, "until", "", "search no messages after this `time`")
	flags.IntVar(&f.query.Limit, "limit", finder.DefaultLimit, "stop after this many `messages`")
	flags.BoolVar(&f.json, "json", false, "print the result as JSON")
	flags.DurationVar(&f.timeout, "timeout", defaultFindTimeout, "how long to wait for each response")
	return c
}

// parseQuery checks the flags and the argument, and completes f.query.
func (f *findFlags) parseQuery(flags *pflag.FlagSet, args []string, now time.Time) (err error) {
	q := &f.query
	if len(args) > 0 {
		if flags.Changed("id") {
			return remedy.With(errors.New("the id is given twice"), "leave out either --id or the argument")
		}
		if err := flags.Set("id", args[0]); err != nil {
			return err
		}
	}
	for _, name := range []string{"id", "header", "trace-id", "stream", "subject", "since", "until"} {
		if flag := flags.Lookup(name); flag.Changed && flag.Value.String() == "" {
			return fmt.Errorf("--%s is empty", name)
		} else if !utf8.ValidString(flag.Value.String()) { // JSON would change it
			return remedy.With(fmt.Errorf("--%s is not UTF-8", name), "select the message in another way, such as --stream with --seq")
		}
	}
	if f.header != "" {
		name, value, ok := strings.Cut(f.header, ":")
		q.Header = &api.FindHeader{Name: strings.TrimSpace(name), Value: strings.TrimSpace(value)}
		if !ok || q.Header.Name == "" {
			return remedy.With(fmt.Errorf("--header: %q is not a header", f.header), "write it as name:value, such as Customer:42")
		}
	}
	q.TraceID, err = parseTraceID(q.TraceID)
	if err != nil {
		return err
	}
	q.Since, err = parseTimeFlag("since", f.since, now)
	if err != nil {
		return err
	}
	q.Until, err = parseTimeFlag("until", f.until, now)
	if err != nil {
		return err
	}
	switch {
	case flags.Changed("seq") && q.Seq == 0:
		return errors.New("--seq must be at least 1")
	case q.Seq != 0 && q.Stream == "":
		return remedy.With(errors.New("--seq needs a stream"), "name it with --stream")
	case q.Stream != "" && (!subject.ValidLiteral(q.Stream) || strings.ContainsAny(q.Stream, ".*>")):
		return fmt.Errorf("--stream: %q is not the name of a stream", q.Stream)
	case q.Subject != "" && !subject.Valid(q.Subject):
		return fmt.Errorf("--subject: %q is not a subject", q.Subject)
	case q.Limit < 1:
		return fmt.Errorf("--limit must be at least 1, got %d", q.Limit)
	case !q.Until.IsZero() && q.Until.Before(q.Since):
		return remedy.With(errors.New("--until is earlier than --since"), "a duration counts back from now, as in --since 2h --until 1h")
	case q.ID == "" && q.Seq == 0 && q.Header == nil && q.TraceID == "" && q.Subject == "":
		return remedy.With(errors.New("no message is selected"), "give its id, or use --stream with --seq, --header, --trace-id or --subject")
	}
	return nil
}

// parseTraceID returns the trace id in text, which may also be a whole traceparent, or empty.
func parseTraceID(text string) (string, error) {
	id := strings.ToLower(text)
	if fields := strings.Split(id, "-"); len(fields) == 4 {
		id = fields[1]
	}
	if _, err := hex.DecodeString(id); text != "" && (err != nil || len(id) != 32) {
		return "", remedy.With(fmt.Errorf("--trace-id: %q is not a trace id", text), "a trace id has 32 hex digits, and is the second field of a traceparent")
	}
	return id, nil
}

// parseTimeFlag parses a duration before now, a date, or the latest past occurrence of a time of day. It returns the
// zero time for "".
func parseTimeFlag(name, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if d, err := duration.Parse(text); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return t, nil
		}
	}
	for _, layout := range []string{time.TimeOnly, "15:04"} {
		if t, err := time.Parse(layout, text); err == nil {
			t = time.Date(now.Year(), now.Month(), now.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), now.Location())
			if t.After(now) {
				t = t.AddDate(0, 0, -1)
			}
			return t, nil
		}
	}
	return time.Time{}, remedy.With(fmt.Errorf("--%s: %q is not a time", name, text),
		"write a duration of at most 290 years such as 90m or 2d, a time of day such as 14:00, or a date such as 2026-05-01T14:00:00Z")
}

// find runs a search, and prints its result. After an interrupt it prints what it has found so far.
func (p *program) find(f *findFlags) error {
	client, err := f.jetStream.connect(&f.connect, "midge find", f.timeout)
	if err != nil {
		return err
	}
	defer client.Conn().Close()
	ctx, restoreSignals := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer restoreSignals()
	f.query.IsImported = !subject.Matches(client.Subject("X"), "$JS.>") // for the other prefixes, the streams say so
	result := p.runWithProgress(ctx, finder.New(&jsclient.FindAPI{Client: client}, f.query))
	if err := checkSearched(result, &f.jetStream); err != nil {
		return err
	}
	if f.json {
		out := json.NewEncoder(p.stdout)
		out.SetIndent("", "  ")
		err = out.Encode(result)
	} else {
		flags := finder.ConnectFlags{SameUser: f.connect.repeatFlags(), AnyUser: f.connect.repeatServerFlags()}
		_, err = fmt.Fprint(p.stdout, finder.FormatResult(result, &f.query, flags, time.Now()))
	}
	switch {
	case err != nil:
		return err
	case result.HasFailed():
		return explainFindFailure(result, &f.jetStream)
	case result.IsEmpty():
		return silentExitError(exitUnhealthy)
	}
	return exitForStatus(result.Status)
}

// runWithProgress runs a search, and reports on stderr how far it has come if it takes long. [I-20]
func (p *program) runWithProgress(ctx context.Context, search *finder.Search) *finder.Result {
	line := p.newProgressLine()
	defer line.end()
	done := make(chan *finder.Result, 1)
	var g group.Group
	defer g.Wait()
	g.Go("find", func() { done <- search.Run(ctx) })
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			line.show(finder.FormatProgress(search.Progress(), now))
		case result := <-done:
			return result
		}
	}
}

// checkSearched returns an error if a search has no result that is worth showing.
func checkSearched(r *finder.Result, js *jetStreamFlags) error {
	switch {
	case len(r.Searched) > 0:
	case r.IsSystemAccount && r.IsEmpty():
		return remedy.With(errors.New("this is the wrong user: it is in the system account, which sees neither the streams nor the drops of other accounts"),
			"connect as a user of the account in which the message was published")
	case r.HasFailed():
		return explainFindFailure(r, js)
	}
	return nil
}

// explainFindFailure returns the error for a search that has failed; see finder.Result.HasFailed.
func explainFindFailure(r *finder.Result, js *jetStreamFlags) error {
	u, err := r.Unknown[0], errors.New(strings.Join(r.DescribeUnknown(), "\n  "))
	switch {
	case errors.Is(u.Err, finder.ErrNoPermit):
		return remedy.With(err, "allow the user to publish to %s, or search with --stream and --seq", wording.Text(api.Prefix+"STREAM.MSG.GET."+u.Stream))
	case errors.Is(u.Err, nats.ErrPermissionViolation):
		return remedy.With(err,
			"connect as a user of the message's account who may publish to $JS.API.STREAM.NAMES and $JS.API.STREAM.FIND.*, and subscribe to its inbox")
	case errors.Is(u.Err, jsclient.ErrUnsupported), errors.Is(u.Err, jsclient.ErrNoDropHistory):
		return remedy.With(err, "only a current midge can search")
	case errors.Is(u.Err, nats.ErrMaxPayload):
		return remedy.With(err, "the request does not fit; raise max_payload of the server, the account or the user")
	case errors.Is(u.Err, api.ErrStreamNotFound):
		return remedy.With(err, "leave out --stream to search all streams of the account")
	case errors.Is(u.Err, nats.ErrNoResponders) && js.apiPrefix != "" && u.What == finder.UnknownStreams:
		return js.adviseImport(err, "STREAM.NAMES", api.FindPrefix+"*", "STREAM.MSG.GET.*")
	case errors.Is(u.Err, nats.ErrNoResponders) && js.apiPrefix != "" && u.What == finder.UnknownStream:
		return js.adviseImport(err, api.FindPrefix+u.Stream, "STREAM.MSG.GET."+u.Stream)
	case errors.Is(u.Err, nats.ErrNoResponders), errors.Is(u.Err, nats.ErrTimeout), errors.Is(u.Err, api.ErrNotEnabledForAccount):
		return remedy.With(err, "check that the account has JetStream, and --js-domain or --js-api-prefix if its streams are elsewhere")
	}
	return err
}
