package main

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/jetstream/api"
)

// explainFlags are the flags of midge explain.
type explainFlags struct {
	connect   connectFlags
	question  explain.Question
	consumers consumerFlags
	config    string // path of the configuration file; if empty, a running server is queried
	json      bool
	timeout   time.Duration
	forTrace  bool // the request comes from midge trace --explain, which has different flags
}

func (p *program) explainCommand() *cobra.Command {
	f := &explainFlags{}
	c := &cobra.Command{
		Use:   "explain (SUBJECT | --topic TOPIC) (--as USER | --account A) | --stream S [--consumer C] | --all-streams",
		Short: "Show whether a message would be delivered, or why a consumer is stuck",
		Long: `Show whether a message that a user publishes to SUBJECT would be delivered, and to
whom, or which rule prevents it: a permission, a missing import, a mapping, a missing
subscription, a limit, the rule of a link or a stream, with its place in the configuration.

With -c it reads a configuration; nothing is started. Otherwise it asks a running
midge, which also knows who subscribes; that needs a user of the system account.
On midge dev and with --dev, if there is no authentication, a client on loopback
needs neither a user nor --account.

Nothing is published. Exit status 1 if the message would not be delivered or after an
error, and 2 if the verdict is unknown because a server or stream did not answer.

With --topic, the publisher is an MQTT client. The result also shows the topic's subject,
whether the user may connect by MQTT, and whether the account keeps sessions.

With --stream and --consumer, it shows why that consumer is stuck, and its oldest
unacknowledged messages. --stream alone prints one line for each consumer, mirror and
source of the stream, and --all-streams for those of the account. That needs only a user
of the stream's account. Notes add what else may explain missing or repeated messages, such
as refused publishes. Exit status 0 if all are healthy, paused or not started, 1 if not or
if a note is a problem, and 2 if the question could not be asked.`,
		Example: `  midge explain orders.new --as alice -c midge.conf
  midge explain orders.new --as alice --server nats://10.0.0.5:4222 --user sys --password secret
  midge explain --topic home/kitchen/lamp --as device -c midge.conf
  midge explain orders.new --account SHOP -c midge.conf --json | jq .because
  midge explain --stream ORDERS --consumer billing
  midge explain --all-streams --js-domain hub`,
		Annotations: map[string]string{investigatesAnnotation: strings.Join(consumerFlagNames, " ")},
		Args: func(c *cobra.Command, args []string) error {
			if meant := f.guessConsumerCommand(c, args); meant != "" {
				return remedy.With(errors.New("a stream and a consumer are named with flags"), "did you mean: %s", meant)
			}
			if asksAboutConsumers(c) {
				return f.consumers.check(c, args)
			}
			if !c.Flags().Changed("topic") {
				return requireOneArgument(c, args)
			}
			if len(args) > 0 {
				return errSubjectAndTopic
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if asksAboutConsumers(c) {
				return p.explainConsumers(f)
			}
			args, err := prependTopicSubject(c, f.question.Topic, args)
			if err != nil {
				return err
			}
			f.question.Subject = args[0]
			if f.question.User != "" && f.question.Account != "" {
				return remedy.With(errors.New("--as and --account exclude each other"), "leave one of them out")
			}
			if f.question.User == "" && f.question.Account == "" {
				admitted := false
				if f.config == "" {
					admitted, err = f.connect.isAdmittedAsLoopbackUser(explain.ClientName, f.timeout)
					if err != nil {
						return err
					}
				}
				if !admitted {
					return f.errNoPublisher()
				}
				f.question.Account = conf.GlobalAccount
			}
			if f.config != "" && c.Flags().Changed("server") {
				return remedy.With(errors.New("-c and --server exclude each other"), "leave one of them out")
			}
			return p.explain(f)
		},
	}
	f.connect.register(c.Flags(), p.getenv)
	f.consumers.register(c.Flags())
	c.Flags().StringVar(&f.question.User, "as", "", "`user` who publishes, by name or key")
	c.Flags().StringVar(&f.question.Account, "account", "", "`account` that publishes, without permissions of a user")
	c.Flags().StringVar(&f.question.Topic, "topic", "", "MQTT `topic` to publish on, instead of SUBJECT")
	c.Flags().Int64Var(&f.question.Size, "size", 0, "`bytes` of the message, for limits")
	c.Flags().StringVarP(&f.config, "config", "c", "", "configuration `file` to read, instead of asking a server")
	c.Flags().BoolVar(&f.json, "json", false, "print the result as JSON")
	c.Flags().DurationVar(&f.timeout, "timeout", 5*time.Second, "how long to wait for the server's response")
	if err := c.MarkFlagFilename("config"); err != nil {
		panic(err) // fails only if the flag is not defined
	}
	return c
}

// guessConsumerCommand returns the command that was meant if the arguments are a stream and a consumer, or one of them
// beside the flag for the other. Otherwise it returns "".
func (f *explainFlags) guessConsumerCommand(c *cobra.Command, args []string) string {
	names := slices.DeleteFunc(slices.Concat([]string{f.consumers.stream}, args, []string{f.consumers.consumer}), func(s string) bool { return s == "" })
	isInvalid := func(name string) bool { return !api.ValidName(name) }
	namesConsumer := len(args) > 0 && len(names) == 2 && !slices.ContainsFunc(names, isInvalid)
	if !namesConsumer || slices.ContainsFunc(subjectFlagNames, c.Flags().Changed) {
		return ""
	}
	return "midge explain --stream " + shell.Quote(names[0]) + " --consumer " + shell.Quote(names[1]) + f.connect.repeatFlags()
}

// errNoPublisher returns the error for a subject without --as or --account. A single word may be meant as a stream.
func (f *explainFlags) errNoPublisher() error {
	advice := "name a user with --as, or an account with --account; '$G' is that of users without an account"
	if name := f.question.Subject; api.ValidName(name) && f.question.Topic == "" && f.config == "" {
		advice += "\nfor the consumers of a stream: midge explain --stream " + shell.Quote(name) + f.connect.repeatFlags()
	}
	return remedy.With(errors.New("the publisher is missing"), "%s", advice)
}
