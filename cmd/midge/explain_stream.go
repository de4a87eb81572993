package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis/report"
	"github.com/midge-nats/midge/jetstream/api"
)

// consumersClientName differs from explain.ClientName, with which a development server would admit the command to the
// system account, where there are no streams.
const consumersClientName = "midge explain --stream"

// consumerFlags select the consumers that midge explain looks at. [I-10] [I-11]
type consumerFlags struct {
	jetStream        jetStreamFlags
	stream, consumer string
	allStreams       bool
}

// The flags that belong to only one of the two forms of midge explain.
var (
	consumerFlagNames = []string{"stream", "consumer", "all-streams", "js-domain", "js-api-prefix"}
	subjectFlagNames  = []string{"as", "account", "topic", "size", "config"}
)

func (f *consumerFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.stream, "stream", "", "`stream` whose consumers to explain, instead of SUBJECT")
	flags.StringVar(&f.consumer, "consumer", "", "`consumer` of --stream to explain, with its unacknowledged messages")
	flags.BoolVar(&f.allStreams, "all-streams", false, "explain the consumers of all streams of the account")
	f.jetStream.register(flags)
}

// asksAboutConsumers reports whether the command line has the form of midge explain that is about consumers.
func asksAboutConsumers(c *cobra.Command) bool {
	return slices.ContainsFunc(consumerFlagNames, c.Flags().Changed)
}

// check returns an error if the flags and arguments do not make one question.
func (f *consumerFlags) check(c *cobra.Command, args []string) error {
	const example = "for example: midge explain --stream ORDERS --consumer billing"
	if i := slices.IndexFunc(subjectFlagNames, c.Flags().Changed); i >= 0 {
		return remedy.With(fmt.Errorf("--%s is for a subject, not for consumers", subjectFlagNames[i]),
			"connect as a user of the stream's account, with --user or --creds")
	}
	hasStream, hasConsumer := c.Flags().Changed("stream"), c.Flags().Changed("consumer")
	switch {
	case len(args) > 0:
		return remedy.With(errors.New("a question about consumers takes no subject"), example)
	case f.allStreams && (hasStream || hasConsumer):
		return remedy.With(errors.New("--all-streams excludes --stream and --consumer"), "leave one of them out")
	case !f.allStreams && !hasStream:
		return remedy.With(errors.New("the stream is missing"), "name it with --stream, or use --all-streams")
	case hasStream && !api.ValidName(f.stream):
		return remedy.With(fmt.Errorf("--stream: %q is not the name of a stream", f.stream), example)
	case hasConsumer && !api.ValidName(f.consumer):
		return remedy.With(fmt.Errorf("--consumer: %q is not the name of a consumer", f.consumer), example)
	}
	return nil
}

// explainConsumers runs midge explain for consumers.
func (p *program) explainConsumers(f *explainFlags) error {
	ctx, q := context.Background(), &f.consumers
	client, err := q.jetStream.connect(&f.connect, consumersClientName, f.timeout)
	if err != nil {
		return err
	}
	defer client.Conn().Close()
	if q.consumer != "" {
		x, err := client.ExplainConsumer(ctx, q.stream, q.consumer)
		if errors.Is(err, jsclient.ErrUnsupported) {
			x, err = client.ExplainConsumerFromInfo(ctx, q.stream, q.consumer)
		} else if errors.Is(err, nats.ErrTimeout) {
			if offline, infoErr := client.ExplainConsumerFromInfo(ctx, q.stream, q.consumer); infoErr == nil && offline.Cause == api.CauseNoLeader {
				x, err = offline, nil
			}
		}
		if err != nil {
			return q.addRemedy(ctx, client, f.connect.repeatFlags(), err)
		}
		if diagnosis.MayHideFinding(&x.ConsumerSummary) {
			diagnosis.AddFinding(&x.ConsumerSummary, q.askFindings(ctx, client).Findings)
		}
		err = p.printAnswer(f.json, x, func() string { return report.FormatConsumer(x, f.connect.repeatFlags(), client.PermitError(q.stream)) })
		return cmp.Or(err, judgeConsumers(&report.ConsumerList{Consumers: []api.ConsumerSummary{x.ConsumerSummary}}))
	}
	list, err := q.listConsumers(ctx, client)
	if err != nil {
		return q.addRemedy(ctx, client, f.connect.repeatFlags(), err)
	}
	return cmp.Or(p.printAnswer(f.json, list, list.Format), judgeConsumers(list))
}

// judgeConsumers returns nil if all in the list is known to be well.
func judgeConsumers(list *report.ConsumerList) error {
	switch {
	case !list.IsHealthy():
		return silentExitError(exitUnhealthy)
	case len(list.Errors) > 0:
		return fmt.Errorf("%s could not be asked", wording.Count(len(list.Errors), "stream"))
	case list.Stale:
		return remedy.With(errors.New("the list of streams may be incomplete"), "start a majority of the cluster's servers")
	case list.HasUnknownCause():
		return silentExitError(exitNoAnswer)
	}
	return nil
}

func (p *program) printAnswer(asJSON bool, answer any, format func() string) (err error) {
	if asJSON {
		e := json.NewEncoder(p.stdout)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		err = e.Encode(answer)
	} else {
		_, err = fmt.Fprint(p.stdout, format())
	}
	if err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	return nil
}

// listConsumers explains the consumers and sources of the selected streams.
func (f *consumerFlags) listConsumers(ctx context.Context, client *jsclient.Client) (list *report.ConsumerList, err error) {
	names, isStale := []string{f.stream}, false
	if f.allStreams {
		names, isStale, err = client.ListStreamNames(ctx)
		if err != nil {
			return nil, err
		}
	}
	list, err = client.ExplainStreams(ctx, names)
	if err != nil {
		return nil, err
	}
	list.Stale = isStale
	if !f.allStreams && !slices.ContainsFunc(list.Consumers, func(c api.ConsumerSummary) bool { return diagnosis.MayHideFinding(&c) }) {
		return list, nil
	}
	r := f.askFindings(ctx, client)
	for i := range list.Consumers {
		diagnosis.AddFinding(&list.Consumers[i], r.Findings)
	}
	if f.allStreams {
		list.Verdict, list.HasAllFindings = r.Verdict, r.Findings != nil && summary.SeesAll(r)
	}
	return list, nil
}

// askFindings returns a report with the open findings, or an empty one. A nats-server has none, and a user need not be
// allowed to ask for them.
func (f *consumerFlags) askFindings(ctx context.Context, client *jsclient.Client) *flows.Report {
	if f.jetStream.domain != "" || f.jetStream.apiPrefix != "" { // they would be those of other streams
		return &flows.Report{}
	}
	r, err := client.Flows(ctx, flows.Query{Findings: true})
	if err != nil {
		return &flows.Report{}
	}
	return r
}

// addRemedy adds what the user can do about a failed request. connection has the flags for a suggested command.
func (f *consumerFlags) addRemedy(ctx context.Context, client *jsclient.Client, connection string, err error) error {
	const elsewhere = "if the streams are in another domain or account, use --js-domain or --js-api-prefix"
	switch {
	case errors.Is(err, api.ErrStreamNotFound) && !f.allStreams:
		err = fmt.Errorf("stream %q not found", f.stream)
		names, _, _ := client.ListStreamNames(ctx) // without them there is only no suggestion
		if name := wording.CorrectTypo(f.stream, names); name != "" {
			return remedy.With(err, "did you mean %q?", name)
		}
		return remedy.With(err, "%s. To list the account's consumers:\n  midge explain --all-streams%s", elsewhere, connection)
	case errors.Is(err, api.ErrConsumerNotFound):
		e, ok := errors.AsType[*api.Error](err)
		err = fmt.Errorf("consumer %q not found in stream %q", f.consumer, f.stream)
		if ok && e.Deletion != "" {
			err = fmt.Errorf("%w: %s", err, wording.Escape(e.Deletion))
			return remedy.With(err, "create it again; a consumer lasts if it is durable, has no inactive_threshold, "+
				"and its client does not delete it on unsubscribe or drain")
		}
		return remedy.With(err,
			"a consumer with an inactive_threshold is deleted when nobody uses it. To list the stream's consumers:\n  midge explain --stream %s%s",
			shell.Quote(f.stream), connection)
	case errors.Is(err, nats.ErrPermissionViolation):
		return remedy.With(err, "the user needs to publish to %s, %s and, for --all-streams, %s, and to subscribe to its inbox",
			client.Subject("STREAM.EXPLAIN.<stream>.*"), client.Subject("STREAM.EXPLAIN.<stream>"), client.Subject("STREAM.NAMES"))
	case errors.Is(err, nats.ErrNoResponders) && f.jetStream.apiPrefix != "" && f.allStreams:
		return f.jetStream.adviseImport(err, "STREAM.NAMES", "STREAM.EXPLAIN.*")
	case errors.Is(err, nats.ErrNoResponders) && f.jetStream.apiPrefix != "":
		return f.jetStream.adviseImport(err, strings.TrimSuffix("STREAM.EXPLAIN."+f.stream+"."+f.consumer, "."))
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, api.ErrNotEnabledForAccount):
		return remedy.With(err, "connect as a user of the stream's account; %s, and import the request's subject", elsewhere)
	case errors.Is(err, api.ErrClusterNotAvail) && f.allStreams:
		return remedy.With(err, "listing the streams needs a majority of the cluster's servers; --stream does not")
	case errors.Is(err, nats.ErrTimeout):
		return remedy.With(err, "try a longer --timeout, and check that permissions, imports and links carry the request; %s", elsewhere)
	}
	return err
}
