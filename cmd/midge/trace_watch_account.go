package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/watchclient"
)

// maxListedAccounts limits the accounts that an error offers for a watch.
const maxListedAccounts = 20

// chooseWatchAccount returns the account for a watch without --account, or "" if the servers suggest none.
func (p *program) chooseWatchAccount(f *watchFlags) (string, error) {
	admitted, err := f.connect.isAdmittedAsLoopbackUser(watch.ClientName, f.timeout)
	switch {
	case err != nil:
		return "", err
	case admitted:
		return conf.GlobalAccount, nil
	case f.hasAccount || !subject.Valid(f.spec.Subject): // an empty value is probably a variable that was not set
		return "", nil
	}
	nc, err := f.connect.connect(watch.ClientName, f.timeout, watchclient.IgnoreErrors())
	if err != nil {
		return "", err
	}
	defer nc.Close()
	accounts, has := watchclient.FindAccounts(nc, f.spec.Subject, f.timeout)
	switch len(accounts) {
	case 0:
		return "", nil
	case 1:
		a := accounts[0]
		fmt.Fprintf(p.stderr, "Only account %s has %s. To watch another, add %s.\n", wording.Text(cmp.Or(a.Name, a.ID)), has, accountFlagLike(a))
		return a.ID, nil
	}
	lines := []string{"add " + accountFlagLike(accounts[0]) + " for the account of the publishers:"}
	for _, a := range accounts[:min(len(accounts), maxListedAccounts)] {
		line := fmt.Sprintf("  midge trace watch %s --account %s%s", shell.Quote(f.spec.Subject), shell.Quote(a.ID), f.connect.repeatFlags())
		if a.Name != "" && a.Name != a.ID {
			line += "  # " + wording.Text(a.Name)
		}
		lines = append(lines, line)
	}
	if more := len(accounts) - maxListedAccounts; more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more", more))
	}
	return "", remedy.With(fmt.Errorf("a watch needs the account of the publishers, and %d accounts have %s", len(accounts), has),
		"%s", strings.Join(lines, "\n"))
}

// accountFlagLike returns the form of --account on the servers that have a. In operator mode, it does not take a name.
func accountFlagLike(a watchclient.Account) string {
	if nkeys.IsValidPublicAccountKey(a.ID) {
		return "--account PUBLIC_KEY"
	}
	return "--account NAME"
}
