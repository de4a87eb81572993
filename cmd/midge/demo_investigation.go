package main

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/base/remedy"
)

// demoInvestigation describes a fault in which the message does arrive, and the commands that show what goes wrong after that.
type demoInvestigation struct {
	addedUser string // the configuration of the user whose permissions are wrong; it joins the account of the fault's user
	setting   string // describes the clients and streams that prepare adds
	prepare   func(*demoSystem) error
	commands  []string // the arguments of midge, without connection flags; none of them needs quotes in a shell
	template  string   // the first command, with placeholders for the names
	hasTrace  bool     // the commands take --html and --svg
}

// checkPages returns an error if --html or --svg is given and cannot be written.
func (f *demoFault) checkPages(pages *pageOutputFlags) error {
	if f.investigation != nil && !f.investigation.hasTrace && len(pages.outputFiles()) > 0 {
		return remedy.With(fmt.Errorf("--html and --svg draw a trace, and --fault %s has none", f.name), "use --keep, and open the live page")
	}
	return pages.check()
}

// withAddedUser returns a demo configuration with the user that the fault needs, if any, on the line after the fault's own user.
func (f *demoFault) withAddedUser(config string) string {
	if f.investigation == nil {
		return config
	}
	own := fmt.Sprintf("{ user: %s, password: demo }", f.user)
	before, after, _ := strings.Cut(config, own)
	column := len(before) - strings.LastIndexByte(before, '\n') - 1
	return before + own + "\n" + strings.Repeat(" ", column) + f.investigation.addedUser + after
}

// investigateDemo prints the fault's scenario, and runs its commands as if the user had typed them.
func (p *program) investigateDemo(s *demoSystem, fault *demoFault, pages pageOutputFlags) error {
	fault.printScenario(p.stdout)
	isolated := *p
	isolated.getenv = func(string) string { return "" } // the user's own credentials are not for the demo's servers
	for i, command := range fault.investigation.commands {
		if i > 0 {
			fmt.Fprintln(p.stdout)
		}
		fmt.Fprintf(p.stdout, "$ midge %s\n", command)
		args := append(strings.Fields(command+" "+s.formatConnectFlags(fault.user)), "--no-context")
		if fault.investigation.hasTrace {
			args = append(args, "--html", pages.html, "--svg", pages.svg)
		}
		// exitUnhealthy is what the demo is there to show.
		if isolated.runCommand(args) == exitNoAnswer {
			return fmt.Errorf("midge %s has failed", command)
		}
	}
	return nil
}

// formatConnectFlags returns the flags with which a command connects to the demo's first server.
func (s *demoSystem) formatConnectFlags(user string) string {
	return fmt.Sprintf("--server %s --user %s --password demo", s.startOrder[0].ClientURL(), user)
}
