package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/rescue"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/jetstream/api"
)

// rescueFlags are the flags of midge js rescue.
type rescueFlags struct {
	connect        connectFlags
	account        string
	dryRun, yes    bool // dryRun only prints the plan; yes skips the confirmation prompt
	timeout        time.Duration
	maxResponseGap time.Duration // stop collecting responses after this long without one
}

func (p *program) jsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "js",
		Short:   "Rescue replicated streams whose servers are lost",
		Long:    `Manage replicated streams.`,
		Example: `  midge js rescue --user admin --password secret --dry-run`,
	}
	c.AddCommand(p.rescueCommand())
	return c
}

func (p *program) rescueCommand() *cobra.Command {
	f := &rescueFlags{}
	c := &cobra.Command{
		Use:   "rescue [STREAM...]",
		Short: "Continue without lost servers, if they were the majority",
		Long: `Replicated streams, and the meta group, stop while a majority of their
servers is offline. If those are lost for good, this command makes the remaining servers
continue without them: for all streams that have stopped, or for the ones named.

The most complete of the remaining replicas becomes the leader, and the others follow it.
Acknowledged messages that are missing in it are lost. The command shows its plan and
asks for confirmation. It refuses groups with enough servers to continue on their own.

Servers that come back later leave the group before they serve. They move their old data
to separate directories, which their logs name, and get new replicas.

This needs a user of the system account.`,
		Example: `  midge js rescue --user admin --password secret --dry-run
  midge js rescue --user admin --password secret
  midge js rescue ORDERS --account APP --creds sys.creds --yes`,
		RunE: func(_ *cobra.Command, args []string) error { return p.rescue(f, args) },
	}
	f.connect.register(c.Flags(), p.getenv)
	c.Flags().StringVar(&f.account, "account", "", "`name` or public key of the streams' account (default all accounts)")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	c.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation")
	c.Flags().DurationVar(&f.timeout, "timeout", 5*time.Second, "for connecting, and for each response")
	c.Flags().DurationVar(&f.maxResponseGap, "wait", time.Second, "stop waiting after this `time` without another response")
	return c
}

// rescue implements `midge js rescue`, which lets Raft groups continue after they have lost their majority for good.
func (p *program) rescue(f *rescueFlags, streams []string) error {
	nc, err := f.connect.connect("midge js rescue", f.timeout)
	if err != nil {
		return err
	}
	defer nc.Close()
	groups, err := f.queryReplicas(nc)
	if err != nil {
		return err
	}
	if f.account != "" && !slices.ContainsFunc(groups, func(g *rescue.Group) bool { return g.Account == f.account }) {
		f.account, err = f.resolveAccount(nc)
		if err != nil {
			return err
		}
	}
	stuck, err := rescue.SelectStuck(groups, f.account, streams)
	if err != nil {
		return err
	}
	if len(stuck) == 0 {
		if err := rescue.CheckLeaders(groups); err != nil {
			return err
		}
		fmt.Fprintln(p.stdout, "Nothing needs to be rescued: everything has a leader, except any stream without a surviving replica.")
		fmt.Fprintln(p.stdout,
			"Streams whose servers are all offline or have lost their disks cannot be rescued, and are not checked. To give one up, delete it.")
		return nil
	}
	p.printRescuePlan(stuck)
	if f.dryRun {
		return nil
	}
	if err := p.confirm(f.yes); err != nil {
		return err
	}
	// The meta group goes last. Its rescue makes the other survivors rejoin it, and until they have, they cannot find a
	// stream's group by its name.
	if stuck[0].Name == api.ListGroup {
		stuck = slices.Concat(stuck[1:], stuck[:1])
	}
	failed := 0
	for _, g := range stuck {
		if err := f.rescueGroup(nc, g); err != nil {
			failed++
			fmt.Fprintf(p.stdout, "%s: %v\n", g, err)
			continue
		}
		fmt.Fprintf(p.stdout, "%s: %s leads\n", g, g.Survivors[0].Server)
	}
	if failed > 0 {
		return remedy.With(fmt.Errorf("%s of %d could not be rescued", wording.Count(failed, "group"), len(stuck)), "run the command again to retry those")
	}
	return nil
}

// queryReplicas requests the state of all Raft replicas from all servers, and returns the replicas organized by Raft
// group.
func (f *rescueFlags) queryReplicas(nc *nats.Conn) ([]*rescue.Group, error) {
	var survey rescue.Survey
	err := gatherResponses(nc, "$SYS.REQ.SERVER.PING.RAFTZ", []byte(`{"all":true}`), f.timeout, f.maxResponseGap, survey.Add)
	return survey.Groups(), err
}

// resolveAccount converts the value of --account to the ID under which RAFTZ lists the account's Raft groups. In
// operator mode that ID is the account's public key, whereas the user may have given the name from the account JWT.
func (f *rescueFlags) resolveAccount(nc *nats.Conn) (string, error) {
	var accounts []*api.AccountDetail
	q := fmt.Appendf(nil, `{"accounts":true,"limit":%d}`, math.MaxInt32)
	err := gatherResponses(nc, "$SYS.REQ.SERVER.PING.JSZ", q, f.timeout, f.maxResponseGap, func(data []byte) error {
		var a struct {
			Data api.Jsz `json:"data"`
		}
		if err := json.Unmarshal(data, &a); err != nil {
			return fmt.Errorf("response from a server: %w", err)
		}
		accounts = append(accounts, a.Data.Details...)
		return nil
	})
	if err != nil {
		return "", err
	}
	return findAccount(accounts, f.account)
}

// findAccount returns the ID of the only account that has the given name or ID.
func findAccount(accounts []*api.AccountDetail, name string) (string, error) {
	var ids []string
	for _, acc := range accounts {
		if (acc.Name == name || acc.ID == name) && !slices.Contains(ids, acc.ID) {
			ids = append(ids, acc.ID)
		}
	}
	switch len(ids) {
	case 0:
		return "", remedy.With(fmt.Errorf("no server that responds has JetStream for an account %q", name),
			"midge js rescue --dry-run, without --account, shows all streams that wait, with their accounts")
	case 1:
		return ids[0], nil
	}
	slices.Sort(ids)
	return "", remedy.With(fmt.Errorf("%s have the name %q", wording.Count(len(ids), "account"), name), "use a public key: %s", strings.Join(ids, " or "))
}

// printRescuePlan prints the rescue plan: the replica from which each group will continue, and which servers are
// missing or have lost their data.
func (p *program) printRescuePlan(stuck []*rescue.Group) {
	var missing, empty []string
	for _, g := range stuck {
		missing, empty = append(missing, g.MissingServers...), append(empty, g.EmptyServers...)
		best := g.Survivors[0]
		fmt.Fprintf(p.stdout, "%s: %s continues from entry %d", g, best.Server, best.LastIndex)
		if best.LastIndex > best.Committed {
			fmt.Fprintf(p.stdout, ", the last %d of which may never have been acknowledged", best.LastIndex-best.Committed)
		}
		for _, c := range g.Survivors[1:] {
			if !c.CatchingUp {
				fmt.Fprintf(p.stdout, "; %s has %d", c.Server, c.LastIndex)
			}
		}
		if len(g.EmptyServers) > 0 {
			fmt.Fprintf(p.stdout, "; %s running, but without the data", joinNamesWithIsOrAre(g.EmptyServers))
		}
		if len(g.MissingServers) > 0 {
			fmt.Fprintf(p.stdout, "; %s missing, last heard %s ago", joinNamesWithIsOrAre(g.MissingServers), g.SinceLastSeen.Round(time.Second))
		}
		fmt.Fprintln(p.stdout)
	}
	missing, empty = sortedSet(missing), sortedSet(empty)
	fmt.Fprintf(p.stdout, `
Messages that only %s had will be lost.
Streams with no replica on another server are not listed, and stay offline. To give one up, delete it afterwards.
`, strings.Join(sortedSet(slices.Concat(missing, empty)), " and "))
	if len(missing) > 0 {
		fmt.Fprintf(p.stdout, "Do this only if %s lost for good, or stopped.\n", joinNamesWithIsOrAre(missing))
	}
	if len(empty) > 0 {
		fmt.Fprintf(p.stdout, "Do this only if the data of %s is lost for good: check the store_dir, and that its disk is mounted.\n",
			strings.Join(empty, " and "))
	}
}

// sortedSet sorts names in place, and returns them without duplicates.
func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// joinNamesWithIsOrAre joins server names and appends the matching verb, as in "n1 is" or "n1 and n2 are".
func joinNamesWithIsOrAre(servers []string) string {
	if len(servers) == 1 {
		return servers[0] + " is"
	}
	return strings.Join(servers, " and ") + " are"
}

// confirm asks the user for confirmation, and returns an error if it is not given. If the yes argument is true, confirm
// does not ask.
func (p *program) confirm(yes bool) error {
	if yes {
		return nil
	}
	fmt.Fprint(p.stdout, "Continue without them? Type yes: ")
	line, err := bufio.NewReader(p.stdin).ReadString('\n')
	if strings.TrimSpace(line) == "yes" {
		return nil
	}
	if err != nil {
		fmt.Fprintln(p.stdout)
	}
	return remedy.With(errors.New("nothing was changed"), "type yes, or use --yes in scripts")
}

// rescueGroup tells the most up-to-date surviving replica to continue without the other members, and waits until it
// is the leader.
func (f *rescueFlags) rescueGroup(nc *nats.Conn, g *rescue.Group) error {
	best := g.Survivors[0]
	q, err := json.Marshal(api.RescueRequest{Account: g.Account, Group: g.Name})
	if err != nil {
		return err
	}
	var response struct {
		Error *struct {
			Description string `json:"description"`
		} `json:"error"`
		Data api.Raftz `json:"data"`
	}
	ask := func(what string) error {
		m, err := nc.Request("$SYS.REQ.SERVER."+best.ServerID+"."+what, q, f.timeout)
		if err != nil {
			return fmt.Errorf("%s does not respond: %w", best.Server, err)
		}
		if err := json.Unmarshal(m.Data, &response); err != nil {
			return fmt.Errorf("response from %s: %w", best.Server, err)
		}
		if response.Error != nil {
			return fmt.Errorf("%s: %s", best.Server, response.Error.Description)
		}
		return nil
	}
	if err := ask("RESCUE"); err != nil {
		return err
	}
	for deadline := time.Now().Add(f.timeout); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if err := ask("RAFTZ"); err != nil {
			return err
		}
		if x := response.Data[g.Account][g.Name]; x != nil && x.Leader != "" {
			return nil
		}
	}
	return fmt.Errorf("%s is not the leader yet; see its log", best.Server)
}
