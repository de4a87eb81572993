package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/pflag"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// The exit statuses of the commands that investigate streams. [I-2]
const (
	exitUnhealthy = 1 // the answer shows that something is wrong
	exitNoAnswer  = 2 // the question could not be asked
	exitNotDone   = 3 // the work is under way, or its end is unknown
)

// jetStreamFlags select a JetStream API. They have the same names as in the nats CLI, and override its context. [I-2]
type jetStreamFlags struct {
	domain, apiPrefix string
}

func (f *jetStreamFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.domain, "js-domain", "", "JetStream `domain` to ask")
	flags.StringVar(&f.apiPrefix, "js-api-prefix", "", "`subject` under which the account imports another account's JetStream API")
}

// connect returns a client of the selected API. The caller must close its connection.
func (f *jetStreamFlags) connect(c *connectFlags, name string, timeout time.Duration, more ...nats.Option) (*jsclient.Client, error) {
	if err := c.mergeSettingSources(); err != nil {
		return nil, err
	}
	if *f == (jetStreamFlags{}) && c.loaded != nil {
		f.domain, f.apiPrefix = c.loaded.JSDomain, c.loaded.JSAPIPrefix
	}
	prefix, err := f.subjectPrefix()
	if err != nil {
		return nil, err
	}
	nc, err := c.connect(name, timeout, more...)
	if err != nil {
		return nil, err
	}
	return jsclient.New(nc, prefix, timeout), nil
}

// subjectPrefix returns the prefix of the API's subjects, with its final dot.
func (f *jetStreamFlags) subjectPrefix() (string, error) {
	switch prefix := strings.TrimSuffix(f.apiPrefix, "."); {
	case f.domain != "" && f.apiPrefix != "":
		return "", remedy.With(errors.New("--js-domain and --js-api-prefix exclude each other"), "leave one of them out")
	case f.domain != "" && (!subject.ValidLiteral(f.domain) || strings.Contains(f.domain, ".")):
		return "", remedy.With(fmt.Errorf("--js-domain: %q is not a domain", f.domain), "a domain is one token, such as hub")
	case f.domain != "":
		return "$JS." + f.domain + ".API.", nil
	case f.apiPrefix == "":
		return api.Prefix, nil
	case !subject.ValidLiteral(prefix):
		return "", remedy.With(fmt.Errorf("--js-api-prefix: %q is not a subject to publish to", f.apiPrefix), "a prefix looks like JS.SHOP.API")
	default:
		return prefix + ".", nil
	}
}

// adviseImport adds a remedy to the error of a request under --js-api-prefix that had no responders. names are the
// requests that the command needs.
func (f *jetStreamFlags) adviseImport(err error, names ...string) error {
	list := func(prefix string) string { return wording.Text(prefix + strings.Join(names, " and "+prefix)) }
	return remedy.With(err, "the stream's account must export the service %s, and this account must import that as %s; "+
		"or connect as a user of the stream's account, without the prefix", list(api.Prefix), list(strings.TrimSuffix(f.apiPrefix, ".")+"."))
}
