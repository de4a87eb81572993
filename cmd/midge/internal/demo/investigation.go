package demo

import (
	"fmt"
	"strings"
)

// investigation describes a fault in which the message does arrive, and the commands that show what goes wrong after
// that.
type investigation struct {
	addedUser string // the configuration of a user whose permissions are wrong, if any; it joins the account of the fault's user
	setting   string // describes the clients and streams that prepare adds
	prepare   func(*System) error
	commands  []string // the arguments of midge, without connection flags; none of them needs quotes in a shell
	template  string   // the first command, with placeholders for the names
	hasTrace  bool     // the commands take --html and --svg
}

// IsInvestigation reports whether the fault is shown by commands of its own, instead of by one trace. f may be nil.
func (f *Fault) IsInvestigation() bool { return f != nil && f.investigation != nil }

// HasTrace reports whether the fault has a trace to draw.
func (f *Fault) HasTrace() bool { return f.investigation == nil || f.investigation.hasTrace }

// withAddedUser returns a demo configuration with the user that the fault needs, if any, on the line after the fault's
// own user.
func (f *Fault) withAddedUser(config string) string {
	if f.investigation == nil || f.investigation.addedUser == "" {
		return config
	}
	own := fmt.Sprintf("{ user: %s, password: demo }", f.user)
	before, after, _ := strings.Cut(config, own)
	column := len(before) - strings.LastIndexByte(before, '\n') - 1
	return before + own + "\n" + strings.Repeat(" ", column) + f.investigation.addedUser + after
}

// investigate prints the fault's scenario, and runs its commands as if the user had typed them.
func (d *Demo) investigate() error {
	fault := d.Fault
	fault.printScenario(d.Stdout)
	for i, command := range fault.investigation.commands {
		if i > 0 {
			fmt.Fprintln(d.Stdout)
		}
		var flags []string
		if fault.investigation.hasTrace {
			flags = []string{"--html", d.Pages.HTML, "--svg", d.Pages.SVG}
		}
		if err := d.runAs(fault.user, command, flags...); err != nil {
			return err
		}
	}
	return nil
}

// runAs shows a command and runs it, with further flags that it does not show.
func (d *Demo) runAs(user, command string, flags ...string) error {
	fmt.Fprintf(d.Stdout, "$ midge %s\n", command)
	args := strings.Fields(command + " --no-context " + d.system.formatConnectFlags(user))
	if !d.RunCommand(append(args, flags...)) {
		return fmt.Errorf("midge %s has failed", command)
	}
	return nil
}

// formatConnectFlags returns the flags with which a command connects to the demo's first server.
func (s *System) formatConnectFlags(user string) string {
	return fmt.Sprintf("--server %s --user %s --password demo", s.startOrder[0].ClientURL(), user)
}
