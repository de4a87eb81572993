package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/server"
)

func (p *program) checkCommand() *cobra.Command {
	var file string
	c := &cobra.Command{
		Use:   "check [-c] FILE",
		Short: "Explain the mistakes in a configuration file",
		Long: `Explain the mistakes in a configuration file. Exit status 1 if a server would not
start with the file, or would start with a warning. That includes a warning about an
option that is not used, such as a resolver without an operator; a note about a tuning
option without effect does not count.

The check has three steps, and stops after a step that finds an error, so run it again
after each correction. First it reports a syntax error. Next it reports all unknown
options and invalid values together, each with its place, the line itself, and a
suggestion if there is one. Last it reports options that do not fit together, such as
max_payload above max_pending; most of these come one at a time, and without a line.

Nothing is started, and no port is opened. -t is less strict: it reports mistakes as
nats-server does, and also uses the other flags.`,
		Example: `  midge check -c midge.conf
  midge check midge.conf && midge --signal reload`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if file == "" && len(args) > 0 {
				file = args[0]
			}
			if file == "" {
				file = p.getenv("MIDGE_CONFIG")
			}
			if file == "" {
				return remedy.With(errors.New("no configuration file to check"), "name it: midge check -c midge.conf")
			}
			return p.checkConfigFile(file)
		},
	}
	c.Flags().StringVarP(&file, "config", "c", "", "configuration `file` ($MIDGE_CONFIG)")
	if err := c.MarkFlagFilename("config"); err != nil {
		panic(err) // fails only if the flag is not defined
	}
	return c
}

// checkConfigFile validates a configuration file. It prints the problems that it finds to stderr. If there are no
// errors or warnings, it confirms on stdout that the file is valid. [C-5]
func (p *program) checkConfigFile(file string) error {
	opts, report, err := conf.Load(file)
	e := problemFormatter{file: file, lines: map[string][]string{}}
	var unused []conf.Problem
	if err == nil {
		unused = opts.Unused()
		_, err = server.NewServer(opts)
	}
	var list *conf.Errors
	switch {
	case errors.As(err, &list):
		for _, problem := range list.Problems {
			e.addProblem("error", problem)
		}
	case err != nil && opts == nil:
		e.addProblem("error", problemFromParseError(file, err))
	case err != nil:
		e.addProblem("error", conf.Problem{Text: err.Error()})
	}
	if report != nil {
		for _, w := range report.Warnings {
			e.addProblem("warning", w)
		}
		for _, n := range report.Notes {
			if slices.Contains(unused, n) {
				e.addProblem("warning", n)
			} else {
				e.addProblem("note", n)
			}
		}
	}
	if err == nil && opts.UI && opts.HTTPPort == 0 && opts.HTTPSPort == 0 {
		e.addProblem("warning", conf.Problem{
			Text: `"ui" has no effect without a monitoring port`,
			More: `the live page is served there; add one, such as http: "127.0.0.1:8222"`,
		})
	}
	fmt.Fprint(p.stderr, e.text.String())
	if e.numErrorsAndWarnings > 0 {
		fmt.Fprintf(p.stderr, "%s: %s\n", file, wording.Count(e.numErrorsAndWarnings, "problem"))
		return silentExitError(1)
	}
	fmt.Fprintf(p.stdout, "%s: valid (%s)\n", file, report.Digest)
	return nil
}

// problemFormatter formats the problems of a configuration file, each with the source line that caused it.
type problemFormatter struct {
	file                 string              // file name to show for problems that have no position
	text                 strings.Builder     // the output so far
	numErrorsAndWarnings int                 // problems formatted so far, excluding notes
	lines                map[string][]string // cached lines of configuration files, by file name
}

// addProblem formats one problem: its message, the source line with the position underlined, and a hint.
func (e *problemFormatter) addProblem(severity string, problem conf.Problem) {
	if severity != "note" {
		e.numErrorsAndWarnings++
	}
	at := e.file + ": "
	switch {
	case problem.Pos.Line > 0 && problem.Pos.Col == noColumn:
		at = fmt.Sprintf("%s:%d: ", problem.Pos.File, problem.Pos.Line)
	case problem.Pos.Line > 0:
		at = problem.Pos.String() + ": "
	}
	fmt.Fprintf(&e.text, "%s%s: %s\n", at, severity, redact.Text(problem.Text))
	if line, ok := e.sourceLine(problem.Pos); ok && strings.TrimSpace(line) != "" {
		// If the key is a misspelling of a secret option such as "password", its value has to be hidden too.
		if redact.IsSecretName(problem.Hint) {
			line = redact.Config(line, strings.Trim(wordAt(line, problem.Pos), `"'`))
		}
		margin := strconv.Itoa(problem.Pos.Line)
		fmt.Fprintf(&e.text, "  %s | %s\n", margin, line)
		if mark := caretUnderline(line, problem.Pos); mark != "" {
			fmt.Fprintf(&e.text, "  %s | %s\n", strings.Repeat(" ", len(margin)), mark)
		}
	}
	if problem.More != "" {
		fmt.Fprintf(&e.text, "  %s\n", problem.More)
	}
	if problem.Hint != "" {
		fmt.Fprintf(&e.text, "  did you mean %q?\n", problem.Hint)
	} else if remedy := remedyFor(problem); remedy != "" {
		fmt.Fprintf(&e.text, "  %s\n", remedy)
	}
	e.text.WriteString("\n")
}

// maxConfigBytes limits a configuration file that a command reads as text.
const maxConfigBytes = 64 << 20

// sourceLine returns the source line at the given position, with secrets redacted. It returns false if the line cannot
// be read.
func (e *problemFormatter) sourceLine(at conf.Pos) (string, bool) {
	if at.Line <= 0 {
		return "", false
	}
	lines, ok := e.lines[at.File]
	if !ok {
		if text, err := textfile.Read(at.File, maxConfigBytes); err == nil {
			lines = strings.Split(redact.Config(text), "\n")
		}
		e.lines[at.File] = lines
	}
	if at.Line > len(lines) {
		return "", false
	}
	return strings.TrimRight(lines[at.Line-1], "\r"), true
}

// caretUnderline returns a line of carets that underlines the word at the given position in line. Tabs before the word
// are kept as tabs, so that the carets line up with the word.
func caretUnderline(line string, at conf.Pos) string {
	column, ok := offsetInLine(line, at)
	if !ok {
		return ""
	}
	indent := strings.Map(func(r rune) rune {
		if r == '\t' {
			return '\t'
		}
		return ' '
	}, line[:column])
	return indent + strings.Repeat("^", max(1, len([]rune(wordAt(line, at)))))
}

// offsetInLine returns the byte offset in line of the given position, and reports whether that offset is within the
// line.
func offsetInLine(line string, at conf.Pos) (int, bool) {
	// Columns count from 0 in the first line of a file, and from 1 in all other lines. [C-5]
	column := at.Col
	if at.Line > 1 {
		column--
	}
	return column, column >= 0 && column < len(line)
}

// wordAt returns the word that begins at the given position in line.
func wordAt(line string, at conf.Pos) string {
	column, ok := offsetInLine(line, at)
	if !ok {
		return ""
	}
	word := line[column:]
	if end := strings.IndexAny(word, " \t:={}[],;#"); end > 0 {
		word = word[:end]
	}
	return word
}

// noColumn is the value of conf.Pos.Col for a parse error, which has a line number but no column.
const noColumn = -1

// syntaxError is an error of the parser in package conf.
type syntaxError interface {
	error
	Explain() (line int, remedy string)
}

// problemFromParseError converts the error for a file that cannot be read or parsed.
func problemFromParseError(file string, err error) conf.Problem {
	problem := conf.Problem{Text: err.Error(), Pos: conf.Pos{File: file, Col: noColumn}}
	if e, ok := errors.AsType[syntaxError](err); ok {
		problem.Pos.Line, problem.Remedy = e.Explain()
	}
	return problem
}

// remedyFor returns the advice for a problem, or "" if there is none. A problem has the error of a file that an option
// names only as the system's text.
func remedyFor(problem conf.Problem) string {
	if problem.Remedy == "" && strings.Contains(problem.Text, syscall.ENOENT.Error()) {
		return "check the path; that of an include is relative to the file it is in"
	}
	return problem.Remedy
}
