package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// manCommand returns the command that writes the man pages. It does not use cobra's generator, which converts from
// Markdown and would add two module dependencies.
func (p *program) manCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIR",
		Short:   "Write man pages to a directory",
		Example: "  midge man ./share/man/man1",
		Args:    requireOneArgument,
		Hidden:  true,
		RunE: func(c *cobra.Command, args []string) error {
			root := c.Root()
			pages := map[string]string{"midge.1": p.serverManPage(root)}
			addManPages(pages, root)
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return fmt.Errorf("man pages: %w", err)
			}
			for name, text := range pages {
				if err := os.WriteFile(filepath.Join(args[0], name), []byte(text), 0o644); err != nil {
					return fmt.Errorf("man pages: %w", err)
				}
			}
			return nil
		},
	}
}

// addManPages generates a man page for each subcommand of c, recursively, and stores it in the map under its file name.
func addManPages(pages map[string]string, c *cobra.Command) {
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "help" {
			pages[manName(sub)+".1"] = subcommandManPage(sub)
			addManPages(pages, sub)
		}
	}
}

// manName returns the name of a command's page, such as midge-store-check.
func manName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// serverManPage returns the man page midge(1), which it generates from serverFlags.
func (p *program) serverManPage(root *cobra.Command) string {
	var b strings.Builder
	writeManHeader(&b, "midge", root.Short)
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.B midge\n[options]\n.br\n.B midge\n\\fIcommand\\fR [arguments]\n")
	for _, g := range serverFlags {
		fmt.Fprintf(&b, ".SH %s\n", escapeRoff(strings.ToUpper(g.title)))
		for _, f := range g.flags {
			text := f.help
			if f.defaultValue != "" {
				text += " (default: " + f.defaultValue + ")"
			}
			if !f.isAction {
				text += ". Variable: " + f.envName()
			}
			fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", escapeRoff(strings.TrimSpace(f.dashedNames())), escapeRoff(text))
		}
	}
	fmt.Fprintf(&b, ".SH COMMANDS\n")
	for _, sub := range root.Commands() {
		if sub.IsAvailableCommand() {
			fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", escapeRoff(sub.Name()), escapeRoff(sub.Short))
		}
	}
	fmt.Fprintf(&b, ".SH NOTES\n.nf\n%s\n.fi\n", escapeRoff(strings.TrimSpace(helpEnvironment)))
	return b.String()
}

func subcommandManPage(c *cobra.Command) string {
	var b strings.Builder
	writeManHeader(&b, manName(c), c.Short)
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.B %s\n", escapeRoff(c.UseLine()))
	if c.Long != "" {
		fmt.Fprintf(&b, ".SH DESCRIPTION\n.nf\n%s\n.fi\n", escapeRoff(c.Long))
	}
	fmt.Fprintf(&b, ".SH OPTIONS\n")
	option := func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, text := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", escapeRoff(strings.TrimSpace(name+" "+value)), escapeRoff(text))
	}
	c.LocalFlags().VisitAll(option)
	c.InheritedFlags().VisitAll(option)
	if c.Example != "" {
		fmt.Fprintf(&b, ".SH EXAMPLES\n.nf\n%s\n.fi\n", escapeRoff(c.Example))
	}
	fmt.Fprintf(&b, ".SH SEE ALSO\n.BR midge (1)\n")
	return b.String()
}

func writeManHeader(b *strings.Builder, title, short string) {
	fmt.Fprintf(b, ".TH %s 1 \"\" \"midge %s\"\n.SH NAME\n%s \\- %s\n", escapeRoff(strings.ToUpper(title)), version, escapeRoff(title), escapeRoff(short))
}

// escapeRoff escapes text for troff: backslashes, dashes, and lines that troff would interpret as formatting commands.
func escapeRoff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			lines[i] = `\&` + l
		}
	}
	return strings.Join(lines, "\n")
}
