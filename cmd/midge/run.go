package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/process"
)

// runServer handles a command line without a subcommand. Depending on the flags it shows the help or the version,
// signals another server, checks a configuration, or runs a server. If the flags request several of these actions,
// their precedence is the same as in nats-server. [C-11]
func (p *program) runServer(args []string) int {
	values, words, err := parseServerArgs(args)
	if err != nil {
		return p.reportBadUsage(args, err)
	}
	switch {
	case values.isTrue("version"):
		p.printVersion()
		return 0
	case values.isTrue("help"):
		p.printUsage()
		return 0
	case values.isTrue("help_tls"):
		fmt.Fprintf(p.stdout, helpTLS, p.name)
		return 0
	case len(words) > 0:
		return p.runPositionalArg(words[0])
	}
	if signal, ok := values.text("signal"); ok {
		if err := p.sendSignal(signal, values.isTrue("wait")); err != nil {
			return p.reportError(err)
		}
		return 0
	}
	if values.isTrue("wait") {
		return p.reportError(errWaitWithoutReload)
	}
	if err := p.addEnvAndImageFlags(values); err != nil {
		return p.reportError(err)
	}
	if values.isTrue("t") {
		return p.testConfig(values)
	}
	if _, ok := values.text("test_reload"); ok {
		return p.reportError(errors.New("--test_reload can only be used together with -t"))
	}
	return p.serve(values)
}

// reportBadUsage reports an invalid flag and returns the exit status. The status is 0 despite the error, because
// nats-server exits with 0 and scripts that probe for supported flags rely on that. [C-11]
//
// If the command line has --ready-json, reportBadUsage instead returns 1 and writes nothing to standard output, so that
// a parent process that waits for the JSON line notices the failure.
func (p *program) reportBadUsage(args []string, err error) int {
	fmt.Fprintln(p.stderr, err)
	if name, ok := strings.CutPrefix(err.Error(), "flag provided but not defined: -"); ok {
		if near := suggestFlag(name); near != "" {
			fmt.Fprintf(p.stderr, "  did you mean --%s?\n", near)
		}
	}
	if hasReadyJSONFlag(args) {
		fmt.Fprintf(p.stderr, "  %s --help shows all options\n", p.name)
		return 1
	}
	p.printUsage()
	return 0
}

// hasReadyJSONFlag reports whether args contains --ready-json. It is for command lines that could not be parsed.
func hasReadyJSONFlag(args []string) bool {
	return slices.ContainsFunc(args, func(a string) bool {
		name, value, _ := strings.Cut(strings.TrimLeft(a, "-"), "=")
		return name == "ready-json" && name != a && value != "false"
	})
}

// runPositionalArg handles a positional argument on the server's command line. Only "version" and "help" are valid
// there.
func (p *program) runPositionalArg(word string) int {
	switch strings.ToLower(word) {
	case "version":
		p.printVersion()
		return 0
	case "help":
		p.printUsage()
		return 0
	}
	err := fmt.Errorf("unrecognized command: %q", word)
	if isCommand(word) {
		return p.reportError(remedy.With(err, "write the command first: %s %s ...", p.name, word))
	}
	if near := wording.CorrectTypo(word, commandNames); near != "" {
		return p.reportError(remedy.With(err, "did you mean %q?", near))
	}
	return p.reportError(err)
}

// sendSignal implements --signal and --wait. [C-12]
func (p *program) sendSignal(value string, wait bool) error {
	exe, err := os.Executable()
	if err != nil {
		return errors.New("own executable unknown: give a process id, as in --signal reload=1234")
	}
	s := process.Sender{
		Program:     p.name,
		ListServers: func() ([]int, error) { return process.FindServers("/proc", filepath.Base(exe), os.Getpid(), isCommand) },
		Kill:        process.Kill,
	}
	if wait {
		s.Kill = reloadAndWait
	}
	return s.Send(value)
}
