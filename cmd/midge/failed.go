package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/cmd/midge/internal/failed"
	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	defaultFailedLimit = 100
	oldServerAdvice    = "check that all servers are upgraded, because midge 0.7.0 ignores the request"
)

// failureFlags are the flags and arguments that midge failed and midge retry share. [I-93]
type failureFlags struct {
	connect          connectFlags
	jetStream        jetStreamFlags
	stream, consumer string
	seqs             []string
	all, json        bool
	timeout          time.Duration
}

func (f *failureFlags) register(flags *pflag.FlagSet, getenv func(string) string) {
	f.connect.register(flags, getenv)
	f.jetStream.register(flags)
	flags.StringSliceVar(&f.seqs, "seq", nil, "the failed messages with these `sequences`, such as 7 or 10-20; may be repeated")
	flags.BoolVar(&f.all, "all", false, "all failed messages of the consumer")
	flags.BoolVar(&f.json, "json", false, "print the result as JSON")
	flags.DurationVar(&f.timeout, "timeout", defaultFindTimeout, "how long to wait for each response")
}

func (f *failureFlags) parseArgs(args []string) error {
	for i, name := range args {
		if !api.ValidName(name) {
			return fmt.Errorf("%q is not the name of a %s", name, [...]string{"stream", "consumer"}[i])
		}
	}
	args = append(args, "", "")
	f.stream, f.consumer = args[0], args[1]
	return nil
}

// parseSeqs returns the ranges of --seq, sorted and without overlaps.
func (f *failureFlags) parseSeqs() ([]api.SeqRange, error) {
	var ranges []api.SeqRange
	for _, text := range f.seqs {
		from, to, isRange := strings.Cut(text, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 64)
		last, lastErr := strconv.ParseUint(to, 10, 64)
		if firstErr != nil || lastErr != nil || first == 0 || last < first {
			return nil, remedy.With(fmt.Errorf("--seq: %q is no sequence", text), "write a number from 1 on, or a range such as 10-20")
		}
		ranges = append(ranges, api.SeqRange{first, last})
	}
	return api.MergeRanges(ranges), nil
}

// parseRequest returns the request that --seq or --all asks for.
func (f *failureFlags) parseRequest() (api.RetryRequest, error) {
	ranges, err := f.parseSeqs()
	if err == nil && f.all == (len(ranges) > 0) {
		err = remedy.With(errors.New("give one of --seq and --all"), "midge failed lists the sequences")
	}
	return api.RetryRequest{All: f.all, Ranges: ranges}, err
}

// addRemedy adds what the user can do about a failed request with the given name.
func (f *failureFlags) addRemedy(ctx context.Context, client *jsclient.Client, prefix string, err error) error {
	name := prefix + f.stream + "." + f.consumer
	switch {
	case errors.Is(err, failed.ErrNoPermit):
		return remedy.With(err, "allow it to publish to %s", wording.Text(client.Subject("STREAM.MSG.GET."+f.stream)))
	case errors.Is(err, jsclient.ErrUnsupported):
		return remedy.With(err, "only a current midge keeps a list of failed messages")
	case f.consumer == "" && errors.Is(err, nats.ErrPermissionViolation):
		return remedy.With(err, "the user needs to publish to %s, for all streams also to %s, and to subscribe to its inbox",
			client.Subject("STREAM.EXPLAIN.<stream>"), client.Subject("STREAM.NAMES"))
	case f.consumer == "":
	case errors.Is(err, nats.ErrTimeout):
		return remedy.With(err, "%s; or try a longer --timeout", oldServerAdvice)
	case errors.Is(err, nats.ErrPermissionViolation):
		return remedy.With(err, "the user needs to publish to %s, and to subscribe to its inbox", wording.Text(client.Subject(name)))
	case errors.Is(err, nats.ErrNoResponders) && f.jetStream.apiPrefix != "":
		return f.jetStream.adviseImport(err, name)
	case errors.Is(err, nats.ErrNoResponders):
		return remedy.With(err, "connect as a user of the stream's account, to a server of midge 0.8.0 or later; for another domain, use --js-domain")
	}
	flags := consumerFlags{jetStream: f.jetStream, stream: f.stream, consumer: f.consumer, allStreams: f.stream == ""}
	return flags.addRemedy(ctx, client, f.connect.repeatFlags(), err)
}

// failedFlags are the flags of midge failed.
type failedFlags struct {
	failureFlags
	query        failed.Query
	since, until string
	dismisses    bool
}

var listingFlagNames = []string{"limit", "subject", "since", "until", "show"}

func (p *program) failedCommand() *cobra.Command {
	f := &failedFlags{}
	c := &cobra.Command{
		Use:   "failed [STREAM [CONSUMER]]",
		Short: "List the messages that consumers have given up or terminated",
		Long: `List the messages that a consumer has given up at max_deliver, or that a client
has terminated. Without a consumer, count them for each. A message stays on the
list until it is acknowledged, as after midge retry, or dismissed.

Subjects, ids, headers and payloads need the permission to get the stream's messages.

Exit status 0 if none has failed, or after --dismiss; 1 if any has; 2 if the
question could not be asked, or not of all consumers.`,
		Example: `  midge failed
  midge failed ORDERS billing --since 2h --subject 'orders.eu.>'
  midge failed ORDERS billing --seq 17 --show
  midge failed ORDERS billing --dismiss --seq 17`,
		Annotations: map[string]string{investigatesAnnotation: ""},
		Args:        cobra.MaximumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.parse(c.Flags(), args, time.Now()); err != nil {
				return err
			}
			if f.dismisses {
				return p.dismiss(&f.failureFlags)
			}
			return p.listFailed(f)
		},
	}
	flags := c.Flags()
	f.register(flags, p.getenv)
	flags.IntVar(&f.query.Limit, "limit", defaultFailedLimit, "list at most this many `messages`; all are counted")
	flags.StringVar(&f.query.Subject, "subject", "", "only messages on this `subject`, which may have wildcards")
	flags.StringVar(&f.since, "since", "", "only messages stored from this `time` on, such as 2h, 14:00 or 2026-05-01T14:00:00Z")
	flags.StringVar(&f.until, "until", "", "only messages stored up to this `time`")
	flags.BoolVar(&f.query.ShowsMessages, "show", false, "show the headers and the payload of each")
	flags.BoolVar(&f.dismisses, "dismiss", false, "take the messages of --seq or --all off the list, although nobody has handled them")
	return c
}

func (f *failedFlags) parse(flags *pflag.FlagSet, args []string, now time.Time) (err error) {
	if err := f.parseArgs(args); err != nil {
		return err
	}
	q := &f.query
	q.Stream, q.Consumer = f.stream, f.consumer
	needConsumer := append([]string{"dismiss", "seq"}, listingFlagNames[1:]...)
	if i := slices.IndexFunc(needConsumer, flags.Changed); i >= 0 && f.consumer == "" {
		return remedy.With(fmt.Errorf("--%s needs a stream and a consumer", needConsumer[i]), "for example: midge failed ORDERS billing")
	}
	if i := slices.IndexFunc(listingFlagNames, flags.Changed); i >= 0 && f.dismisses {
		return remedy.With(fmt.Errorf("--%s is for listing", listingFlagNames[i]), "--dismiss takes only --seq or --all")
	}
	var sinceErr, untilErr error
	q.Seqs, err = f.parseSeqs()
	q.Since, sinceErr = parseTimeFlag("since", f.since, now)
	q.Until, untilErr = parseTimeFlag("until", f.until, now)
	switch {
	case f.all && !f.dismisses:
		return remedy.With(errors.New("--all is for --dismiss"), "to list more messages, raise --limit")
	case flags.Changed("subject") && !subject.Valid(q.Subject):
		return fmt.Errorf("--subject: %q is not a subject", q.Subject)
	case q.Limit < 0:
		return fmt.Errorf("--limit must not be negative, got %d", q.Limit)
	case !q.Until.IsZero() && q.Until.Before(q.Since):
		return remedy.With(errors.New("--until is earlier than --since"), "a duration counts back from now, as in --since 2h --until 1h")
	}
	return cmp.Or(err, sinceErr, untilErr)
}

func (p *program) listFailed(f *failedFlags) error {
	client, err := f.jetStream.connect(&f.connect, "midge failed", f.timeout)
	if err != nil {
		return err
	}
	defer client.Conn().Close()
	ctx := context.Background()
	if f.consumer == "" {
		return p.countFailed(ctx, client, &f.failureFlags)
	}
	line := p.newProgressLine()
	list, err := failed.Find(ctx, client, &f.query, func(seen, all uint64) {
		line.update(func() string {
			return fmt.Sprintf("Read %s of %s", wording.Thousands(seen), wording.CountThousands(all, "message"))
		})
	})
	line.end()
	if err != nil {
		return f.addRemedy(ctx, client, api.FailedPrefix, err)
	}
	err = p.printAnswer(f.json, list, func() string { return list.Format(f.connect.repeatFlags()) })
	if err == nil && list.Total > 0 {
		return silentExitError(exitUnhealthy)
	}
	return err
}

func (p *program) countFailed(ctx context.Context, client *jsclient.Client, f *failureFlags) error {
	o, err := failed.Count(ctx, client, f.stream)
	if err != nil {
		return f.addRemedy(ctx, client, "", err)
	}
	switch err := p.printAnswer(f.json, o, func() string { return o.Format(f.connect.repeatFlags()) }); {
	case err != nil:
		return err
	case o.Total > 0:
		return silentExitError(exitUnhealthy)
	case len(o.Unknown) > 0:
		return silentExitError(exitNoAnswer)
	}
	return nil
}

func (p *program) dismiss(f *failureFlags) error {
	q, err := f.parseRequest()
	if err != nil {
		return err
	}
	client, err := f.jetStream.connect(&f.connect, "midge failed", f.timeout)
	if err != nil {
		return err
	}
	defer client.Conn().Close()
	q.Dismiss = true
	r, err := f.begin(context.Background(), client, q)
	if err != nil {
		return err
	}
	answer := map[string]any{"stream": f.stream, "consumer": f.consumer, "dismissed": r.Dismissed}
	return p.printAnswer(f.json, answer, func() string { return r.Format(f.connect.repeatFlags()) })
}
