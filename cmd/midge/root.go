package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/server"
)

// commandNames are the names of the subcommands, including the hidden ones that cobra uses for shell completion.
var commandNames = []string{
	"check", "completion", "demo", "dev", "explain", "failed", "find", "flows", "healthcheck", "help", "interest-audit", "js", "man", "retry",
	"store", "trace", "version", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd,
}

func isCommand(word string) bool {
	return slices.Contains(commandNames, word)
}

// isHelpTopic reports whether the arguments after "help" name a subcommand. If they do not, "midge help" shows the
// server's flags, as nats-server does. [C-11]
func isHelpTopic(words []string) bool {
	return len(words) > 0 && isCommand(words[0]) && words[0] != "help"
}

// rootCommand returns the root of the cobra command tree. The server's flags are registered on it only for shell
// completion; they are parsed by parseServerArgs.
func (p *program) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "midge [options]",
		Short:         "A NATS server that can show the path of any message",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.ArbitraryArgs,
		Version:       version,

		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			if err := p.applyTimeoutFromEnv(c); err != nil {
				return err
			}
			return checkDurationFlags(c)
		},
	}
	root.SetOut(p.stdout)
	root.SetErr(p.stderr)
	for _, g := range serverFlags {
		for _, f := range g.flags {
			f.register(root)
		}
	}
	commandHelp := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c == root {
			p.printUsage()
			return
		}
		commandHelp(c, args)
	})
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return remedy.With(err, "%s --help shows all flags", c.CommandPath())
	})
	root.AddCommand(
		p.checkCommand(), p.demoCommand(), p.devCommand(), p.explainCommand(), p.findCommand(), p.flowsCommand(), p.healthcheckCommand(),
		p.failedCommand(), p.retryCommand(), p.auditCommand(), p.storeCommand(), p.jsCommand(), p.traceCommand(), p.versionCommand(), p.manCommand(),
	)
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Example = "  midge completion bash >/etc/bash_completion.d/midge\n  source <(midge completion zsh)"
		}
	}
	return root
}

// register adds f to a cobra command under its canonical name, with its one-letter name, if any, as the shorthand.
func (f serverFlag) register(c *cobra.Command) {
	name, letter := f.names[0], ""
	for _, n := range f.names[1:] {
		if len(n) == 1 {
			letter = n
		}
	}
	if len(name) == 1 {
		name, letter = "test", name
	}
	flags := c.Flags()
	if f.kind == boolFlag {
		flags.BoolP(name, letter, f.defaultValue == "true", f.help)
		return
	}
	flags.StringP(name, letter, "", f.help)
	var err error
	switch f.arg {
	case "file":
		err = c.MarkFlagFilename(name)
	case "dir":
		err = c.MarkFlagDirname(name)
	}
	if err != nil {
		panic(err) // fails only if the flag is not defined
	}
}

// runCommand runs a subcommand, prints its error if it fails, and returns the exit status.
func (p *program) runCommand(args []string) int {
	if hasFlag(args, "json") {
		withJSON := *p
		withJSON.stdout = &jsonWriter{to: p.stdout}
		p = &withJSON
	}
	root := p.rootCommand()
	p.allowWatchAsSubject(root, args)
	root.SetArgs(args)
	c, err := root.ExecuteC()
	if err == nil {
		return 0
	}
	if isInvestigation(c, args) {
		err = withExitStatus(err, exitNoAnswer)
	}
	return p.reportError(err)
}

// isInvestigation reports whether c exits with exitNoAnswer after any error, also one in its flags, because its status
// 1 is a verdict. [I-2]
func isInvestigation(c *cobra.Command, args []string) bool {
	flags, ok := c.Annotations[investigatesAnnotation]
	if !ok || flags == "" {
		return ok
	}
	return hasFlag(args, strings.Fields(flags)...)
}

// hasFlag reports whether one of the named flags is given, and not turned off. It looks at the words, because the
// parser stops at a faulty flag.
func hasFlag(args []string, names ...string) bool {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	return slices.ContainsFunc(args, func(arg string) bool {
		name, value, _ := strings.Cut(arg, "=")
		name, isFlag := strings.CutPrefix(name, "--")
		isOn, err := strconv.ParseBool(value)
		return isFlag && (isOn || err != nil) && slices.Contains(names, name)
	})
}

// investigatesAnnotation marks a command for isInvestigation. Its value is empty, or lists the flags that make the
// command one. Its other forms keep the status 1 for errors, on which scripts may rely.
const investigatesAnnotation = "investigates"

func (p *program) versionCommand() *cobra.Command {
	build := false
	c := &cobra.Command{
		Use:     "version",
		Short:   "Show the version",
		Long:    "Show midge's own version, and that of the nats-server whose protocol it speaks.",
		Example: "  midge version\n  midge version --build",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if build {
				fmt.Fprintln(p.stdout, server.Build())
				return nil
			}
			p.printVersion()
			fmt.Fprintf(p.stdout, "This is midge %s, which speaks the protocol of nats-server %s.\n", server.Build(), version)
			return nil
		},
	}
	c.Flags().BoolVar(&build, "build", false, "show only midge's own version, for scripts")
	return c
}

// collapseWhitespace returns s with each run of white space, including line breaks, replaced by one space.
func collapseWhitespace(s string) string {
	return strings.Join(strings.Fields(s), " ")
}
