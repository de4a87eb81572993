package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/trace/link"
)

// explainFlags are the flags of midge explain.
type explainFlags struct {
	connect  connectFlags
	question explain.Question
	config   string // path of the configuration file; if empty, a running server is queried
	json     bool
	timeout  time.Duration
	forTrace bool // the request comes from midge trace --explain, which has different flags
}

func (p *program) explainCommand() *cobra.Command {
	f := &explainFlags{}
	c := &cobra.Command{
		Use:   "explain (SUBJECT | --topic TOPIC) (--as USER | --account A)",
		Short: "Show whether a message would be delivered, and which rule decides",
		Long: `Show whether a message that a user publishes to SUBJECT would be delivered, and to
whom, or which rule prevents it: a permission, a missing import, a mapping, a missing
subscription or a limit, with its place in the configuration.

With -c it reads a configuration; nothing is started. Otherwise it asks a running
midge, which also knows who subscribes; that needs a user of the system account.
On midge dev and with --dev, if there is no authentication, a client on loopback
needs neither a user nor --account.

Nothing is published. Exit status 1 if the message would not be delivered.

With --topic, the publisher is an MQTT client. The result also shows the topic's subject,
whether the user may connect by MQTT, and whether the account keeps sessions.`,
		Example: `  midge explain orders.new --as alice -c midge.conf
  midge explain orders.new --as alice --server nats://10.0.0.5:4222 --user sys --password secret
  midge explain --topic home/kitchen/lamp --as device -c midge.conf
  midge explain orders.new --account SHOP -c midge.conf --json | jq .because`,
		Args: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("topic") {
				return requireOneArgument(c, args)
			}
			if len(args) > 0 {
				return errSubjectAndTopic
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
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
					if admitted, err = f.connect.isAdmittedAsLoopbackUser(explain.ClientName, f.timeout); err != nil {
						return err
					}
				}
				if !admitted {
					return remedy.With(errors.New("the publisher is missing"),
						"name a user with --as, or an account with --account; '$G' is that of users without an account")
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

// explain runs midge explain.
func (p *program) explain(f *explainFlags) error {
	ask := f.explainFromServer
	if f.config != "" {
		ask = f.explainFromConfig
	}
	a, err := ask()
	if err != nil {
		return err
	}
	if f.json {
		e := json.NewEncoder(p.stdout)
		e.SetIndent("", "  ")
		err = e.Encode(a)
	} else {
		_, err = a.WriteTo(p.stdout)
	}
	if err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	if a.Verdict == explain.NotDelivered {
		return silentExitError(1)
	}
	return nil
}

// explainFromConfig computes the explanation from a configuration file, without contacting a server.
func (f *explainFlags) explainFromConfig() (*explain.Answer, error) {
	o, _, err := conf.Load(f.config)
	if err != nil {
		return nil, remedy.With(fmt.Errorf("configuration %q: %w", f.config, err), "midge check -c %s explains the mistakes", f.config)
	}
	o.SetDefaults()
	return explain.New(o, nil, nil).Ask(f.question)
}

var errNotSystemUser = errors.New("--explain: the URL names no user of a midge server's system account")

// explainFromServer connects to a server and requests the explanation from it.
func (f *explainFlags) explainFromServer() (*explain.Answer, error) {
	nc, err := f.connect.connect(explain.ClientName, f.timeout)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	// For midge trace, do not send the request from outside the system account: with no responder, it would count as a
	// dropped message in the account being traced. midge explain does send it, because the account may import the
	// service.
	if f.forTrace && !nc.IsSystemAccount() {
		return nil, remedy.With(errNotSystemUser,
			"use --explain nats://USER:PASSWORD@HOST:PORT with such a user, or --explain FILE with the server's configuration\n%s",
			addSystemUserAdvice(nc))
	}
	request, err := json.Marshal(f.question)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), f.timeout)
	defer cancel()
	m, err := nc.RequestWithContext(ctx, "$SYS.REQ.SERVER."+nc.ConnectedServerId()+".EXPLAIN", request)
	switch {
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, context.DeadlineExceeded):
		return nil, f.errNoResponse(nc)
	case err != nil:
		return nil, fmt.Errorf("ask the server: %w", err)
	}
	answer, err := parseExplanation(m.Data)
	if err != nil && nc.Opts.UserJWT != nil && nkeys.IsValidPublicKey(cmp.Or(f.question.User, f.question.Account)) {
		if other := f.explainFromAnyServer(nc, request); other != nil {
			return other, nil
		}
	}
	return answer, err
}

// explainFromAnyServer sends the request to all servers, and returns the first explanation, or nil if none arrives in
// time. In operator mode, only the servers to which a user is connected know that user and its account.
func (f *explainFlags) explainFromAnyServer(nc *nats.Conn, request []byte) *explain.Answer {
	sub, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil || nc.PublishRequest("$SYS.REQ.SERVER.PING.EXPLAIN", sub.Subject, request) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), f.timeout)
	defer cancel()
	for {
		m, err := sub.NextMsgWithContext(ctx)
		if err != nil {
			return nil
		}
		if answer, err := parseExplanation(m.Data); err == nil {
			return answer
		}
	}
}

// parseExplanation parses a server's response to an EXPLAIN request.
func parseExplanation(data []byte) (*explain.Answer, error) {
	var response struct {
		Data  *explain.Answer `json:"data"`
		Error *struct {
			Description string `json:"description"`
		} `json:"error"`
	}
	if err := json.Unmarshal(data, &response); err != nil {
		return nil, fmt.Errorf("response from the server: %w", err)
	}
	switch {
	case response.Error != nil:
		return nil, errors.New(response.Error.Description)
	case response.Data == nil:
		return nil, errors.New("the server's response is empty")
	}
	return response.Data, nil
}

// errNoResponse returns the error for an EXPLAIN request on nc that got no response.
func (f *explainFlags) errNoResponse(nc *nats.Conn) error {
	flag := "-c"
	if f.forTrace {
		flag = "--explain"
	}
	if !nc.IsSystemAccount() {
		err := fmt.Errorf("server %q offers no explanations to this user", link.ShortName(nc.ConnectedServerName()))
		return remedy.With(err, "%s\nOr use %s FILE to read a configuration instead.", systemUserAdvice(nc), flag)
	}
	if denied := nc.LastError(); errors.Is(denied, nats.ErrPermissionViolation) {
		return remedy.With(denied, "the user must be allowed to publish to $SYS.REQ.SERVER.*.EXPLAIN, and to subscribe to its inbox")
	}
	return remedy.With(errors.New("the server does not respond"), "is it midge? If not, use %s FILE to read a configuration instead", flag)
}
