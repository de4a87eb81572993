package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/monitor"
)

// auditFlags are the flags of midge interest-audit.
type auditFlags struct {
	connect        connectFlags
	json           bool
	timeout        time.Duration
	maxResponseGap time.Duration // stop collecting responses after this long without one
	rounds         int           // a difference is reported only if this many consecutive rounds find it
}

// auditResult is the output of midge interest-audit.
type auditResult struct {
	Servers     []string                     `json:"servers"`  // servers that reported their interest
	Unsupported []string                     `json:"silent"`   // servers of the system that do not respond to INTERESTZ
	Compared    int                          `json:"compared"` // number of server-to-server links compared, once per direction
	Differences []monitor.InterestDifference `json:"differences"`
}

func (p *program) auditCommand() *cobra.Command {
	f := &auditFlags{}
	c := &cobra.Command{
		Use:   "interest-audit",
		Short: "Check that servers know each other's subscriptions",
		Long: `Ask every midge server of the system which subscriptions it has announced to the
others, by route, gateway and leafnode, and compare them with what the others have
recorded. A subscription that the other server does not know means lost messages; one
that has ended means needless traffic. Exit status 1 if there are differences.

This needs a user of the system account. Announcements may be under way, so only
differences found --again times in a row are reported. Servers that do not respond
or are not midge cannot be compared, and are listed.`,
		Example: `  midge interest-audit --user admin --password secret
  midge interest-audit --creds sys.creds --json | jq '.differences'`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return p.auditInterest(f) },
	}
	f.connect.register(c.Flags(), p.getenv)
	c.Flags().BoolVar(&f.json, "json", false, "print the result as JSON")
	c.Flags().DurationVar(&f.timeout, "timeout", 5*time.Second, "for connecting, and for the first response")
	c.Flags().DurationVar(&f.maxResponseGap, "wait", 500*time.Millisecond, "stop waiting after this `time` without another response")
	c.Flags().IntVar(&f.rounds, "again", 3, "report what differs this `many` times in a row")
	return c
}

// auditInterest runs midge interest-audit.
func (p *program) auditInterest(f *auditFlags) error {
	nc, err := f.connect.connect("midge interest-audit", f.timeout)
	if err != nil {
		return err
	}
	defer nc.Close()
	var r *auditResult
	for i := range max(f.rounds, 1) {
		next, err := f.queryInterest(nc)
		if err != nil {
			return err
		}
		if i > 0 {
			next.Differences = intersect(next.Differences, r.Differences)
			// A server that joins or leaves during a round may respond to only one of its requests.
			next.Unsupported = intersect(next.Unsupported, r.Unsupported)
		}
		r = next
		if len(r.Differences) == 0 && len(r.Unsupported) == 0 {
			break
		}
	}
	if err := p.printAudit(f, r); err != nil {
		return err
	}
	if len(r.Differences) > 0 {
		return silentExitError(1)
	}
	return nil
}

// intersect removes from list what other does not contain.
func intersect[T comparable](list, other []T) []T {
	return slices.DeleteFunc(list, func(v T) bool { return !slices.Contains(other, v) })
}

// queryInterest runs one round of the audit: it requests the subscription interest of all servers and compares the
// responses.
func (f *auditFlags) queryInterest(nc *nats.Conn) (*auditResult, error) {
	var all []*monitor.Interestz
	var known []string // the servers that the system is known to have
	r := &auditResult{Servers: []string{}, Unsupported: []string{}, Differences: []monitor.InterestDifference{}}
	err := gatherResponses(nc, "$SYS.REQ.SERVER.PING.INTERESTZ", nil, f.timeout, f.maxResponseGap, func(data []byte) error {
		var response struct {
			Data *monitor.Interestz `json:"data"`
		}
		err := json.Unmarshal(data, &response)
		if err == nil && response.Data == nil {
			err = errNoData
		}
		if err != nil {
			return fmt.Errorf("response from a server: %w", err)
		}
		all = append(all, response.Data)
		r.Servers = append(r.Servers, response.Data.Name)
		for _, l := range response.Data.Links {
			if l.Type != "leafnode" && l.Peer != "" { // a leafnode may have another system account
				known = append(known, l.Peer)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = gatherResponses(nc, "$SYS.REQ.SERVER.PING", nil, f.timeout, f.maxResponseGap, func(data []byte) error {
		var response struct {
			Server struct {
				Name string `json:"name"`
			} `json:"server"`
		}
		if err := json.Unmarshal(data, &response); err != nil {
			return fmt.Errorf("response from a server: %w", err)
		}
		known = append(known, response.Server.Name)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(r.Servers)
	slices.Sort(known)
	for _, name := range slices.Compact(known) {
		if !slices.Contains(r.Servers, name) {
			r.Unsupported = append(r.Unsupported, name)
		}
	}
	found, compared := monitor.CompareInterest(all)
	r.Compared = compared
	r.Differences = append(r.Differences, found...)
	return r, nil
}

// errNoData is the error for a server response that lacks the "data" field.
var errNoData = errors.New("it has no data")

// printAudit prints the result of the audit, as text or as JSON.
func (p *program) printAudit(f *auditFlags, r *auditResult) error {
	if f.json {
		e := json.NewEncoder(p.stdout)
		e.SetIndent("", "  ")
		return e.Encode(r)
	}
	fmt.Fprintf(p.stdout, "%s, %s in one direction compared: %s\n", wording.Count(len(r.Servers), "server"), wording.Count(r.Compared, "link"),
		wording.Count(len(r.Differences), "difference"))
	for _, name := range r.Unsupported {
		fmt.Fprintf(p.stdout, "  %s cannot be compared: it does not respond, or is not midge\n", name)
	}
	for _, d := range r.Differences {
		fmt.Fprintf(p.stdout, "  %v\n", d)
	}
	return nil
}
