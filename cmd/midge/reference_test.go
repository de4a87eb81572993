package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The path of the command reference, and the marker lines that enclose its generated part.
const (
	referencePage  = "../../docs/reference/commands.md"
	regenerate     = "go test ./cmd/midge -run TestCommandReference -rewrite"
	generatedBegin = "<!-- Generated from the commands' help: " + regenerate + " -->\n"
	generatedEnd   = "<!-- End of the generated part. -->\n"
)

// The reference page matches the current commands and flags.
func TestCommandReference(t *testing.T) {
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), generatedBegin)
	have, after, ok := strings.Cut(rest, generatedEnd)
	if !ok {
		t.Fatalf("%s has no generated part", referencePage)
	}
	switch want := commandReference(newTestProgram(nil).rootCommand()); {
	case *rewrite:
		golden(t, referencePage, before+generatedBegin+want+generatedEnd+after)
	case have != want:
		t.Errorf("%s is stale, run: %s", referencePage, regenerate)
	}
}

// commandReference returns the generated part, in Markdown.
func commandReference(root *cobra.Command) string {
	var b strings.Builder
	commands := documentedCommands(root)
	b.WriteString("\n| Command | Description |\n|---|---|\n| [`midge`](#server-flags) | Run a server |\n")
	for _, c := range commands {
		fmt.Fprintf(&b, "| [`%s`](#%s) | %s |\n", c.CommandPath(), manName(c), markdownCell(c.Short))
	}
	b.WriteString("\n## Server flags\n")
	for _, g := range serverFlags {
		fmt.Fprintf(&b, "\n### %s\n\n%s", strings.TrimSuffix(g.title, " Options"), flagTableHead)
		for _, f := range g.flags {
			variable := f.envName()
			if f.isAction {
				variable = ""
			}
			b.WriteString(flagRow(strings.TrimSpace(f.dashedNames()), variable, f.defaultValue, f.help))
		}
	}
	shared := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(connectFlags).register(shared, func(string) string { return "" })
	b.WriteString("\n## Connection flags\n\nThe tools that connect to a server share these.\n\n" + flagTable(shared, nil))
	for _, c := range commands {
		writeCommand(&b, c, shared)
	}
	return b.String() + "\n"
}

// documentedCommands returns the subcommands of c that the reference describes. It omits those of "completion", which
// cobra provides, one for each shell.
func documentedCommands(c *cobra.Command) (list []*cobra.Command) {
	for _, sub := range c.Commands() {
		list = append(list, sub)
		if sub.Name() != "completion" {
			list = append(list, documentedCommands(sub)...)
		}
	}
	return list
}

func writeCommand(b *strings.Builder, c *cobra.Command, shared *pflag.FlagSet) {
	use := c.UseLine()
	if !c.Runnable() || (c.Use == c.Name() && c.HasSubCommands()) {
		var names []string
		for _, sub := range c.Commands() {
			names = append(names, sub.Name())
		}
		use = c.CommandPath() + " " + strings.Join(names, "|")
	}
	text := strings.TrimSpace(c.Long)
	if text == "" {
		text = c.Short + "."
	}
	fmt.Fprintf(b, "\n## %s\n\n```\n%s\n```\n\n%s\n", c.CommandPath(), use, helpToMarkdown(text))
	if c.Example != "" {
		fmt.Fprintf(b, "\n```sh\n%s\n```\n", regexp.MustCompile(`(?m)^  `).ReplaceAllString(c.Example, ""))
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(c.LocalFlags())
	flags.AddFlagSet(c.InheritedFlags())
	if table := flagTable(flags, shared); table != flagTableHead {
		b.WriteString("\n" + table)
	}
	if isShared(flags.Lookup("server"), shared) {
		b.WriteString("\nIt also takes the [connection flags](#connection-flags).\n")
	}
}

// isShared reports whether f is one of the shared flags. Either argument may be nil.
func isShared(f *pflag.Flag, shared *pflag.FlagSet) bool {
	if f == nil || shared == nil {
		return false
	}
	other := shared.Lookup(f.Name)
	return other != nil && other.Usage == f.Usage && other.DefValue == f.DefValue
}

const flagTableHead = "| Flag | Variable | Default | Description |\n|---|---|---|---|\n"

// These patterns match the environment variable and the default value that a flag's help text gives in parentheses.
var (
	helpVariable = regexp.MustCompile(` \(\$([\w, $]+)\)`)
	helpDefault  = regexp.MustCompile(` \(default ([^)]*)\)`)
)

// flagTable lists the flags that are not among the shared ones.
func flagTable(flags, shared *pflag.FlagSet) string {
	table := flagTableHead
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || isShared(f, shared) {
			return
		}
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		value, help := pflag.UnquoteUsage(f)
		if value != "" {
			name += " <" + value + ">"
		}
		take := func(from *regexp.Regexp) string {
			m := from.FindStringSubmatch(help)
			if m == nil {
				return ""
			}
			help = strings.Replace(help, m[0], "", 1)
			return m[1]
		}
		variable, fallback := take(helpVariable), take(helpDefault)
		if d := f.DefValue; fallback == "" && d != "false" && d != "0" && d != "0s" && d != "[]" {
			fallback = d
		}
		table += flagRow(name, variable, fallback, help)
	})
	return table
}

func flagRow(name, variable, fallback, help string) string {
	if variable != "" {
		variable = "`" + strings.ReplaceAll(variable, ", $", "`, `") + "`"
	}
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", strings.ReplaceAll(name, "|", `\|`), variable, markdownCell(fallback), markdownCell(help))
}

var markdownEscapes = strings.NewReplacer("<", `\<`, "*", `\*`, "|", `\|`, "$", `\$`)

func markdownCell(text string) string { return markdownEscapes.Replace(collapseWhitespace(text)) }

// helpToMarkdown converts a help text to Markdown. A paragraph with indented lines is treated as a listing and keeps
// its layout.
func helpToMarkdown(text string) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		if strings.Contains("\n"+p, "\n ") {
			paragraphs[i] = "```\n" + p + "\n```"
		} else {
			paragraphs[i] = markdownEscapes.Replace(p)
		}
	}
	return strings.Join(paragraphs, "\n\n")
}
