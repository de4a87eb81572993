// Command midge is a NATS server that can show the path of any message, together with its command-line tools.
//
// Without a subcommand it runs the server, with the same flags as nats-server: midge -p 4222 -DV -c midge.conf. The
// tools are subcommands, such as midge check and midge trace. [C-11]
//
// Each subcommand has its own file, with a cobra.Command and the functions that implement it. These functions do all
// input and output through the fields of the program struct, so that they can be tested without starting a process.
package main

import (
	"io"
	"os"
	"path/filepath"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// program holds the name, standard streams and environment of one invocation of midge. Tests substitute their own.
type program struct {
	name   string // base name of the executable, for messages
	stdin  io.Reader
	stdout io.Writer
	stderr io.Writer
	getenv func(string) string
}

func main() {
	memlimit.Apply()
	p := &program{name: filepath.Base(os.Args[0]), stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, getenv: os.Getenv}
	os.Exit(p.run(os.Args[1:]))
}

// run executes the command line args and returns the exit status.
func (p *program) run(args []string) int {
	args = p.trimImageProgramName(args)
	if len(args) == 0 || !isCommand(args[0]) {
		return p.runServer(args)
	}
	if args[0] == "help" && !isHelpTopic(args[1:]) {
		return p.runServer(args)
	}
	return p.runCommand(args)
}
