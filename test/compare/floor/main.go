// Floor is the least that a Go process can do to pass messages from a publisher to its subscribers.
// It has exact subjects only, and no accounts, permissions, headers, limits, statistics or handling
// of slow consumers. It is a yardstick, not a server: it shows how much of a server's cost is the
// network's and the runtime's. It trusts its clients, and so listens on loopback only.
package main

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"regexp"
)

const usage = `Floor passes NATS messages with the least work, as a yardstick for test/compare.

Example:
  go build -o floor ./test/compare/floor
  go run ./test/compare -bin midge=./midge -bin floor=./floor -run '^(idle|pub-|p1s1|p4s4|fan)'

Flags:
`

func main() {
	config := flag.String("c", "", "a configuration `file`, of which only the line \"listen: 127.0.0.1:PORT\" is read")
	version := flag.Bool("version", false, "print the name and exit")
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	switch {
	case *version:
		fmt.Fprintln(os.Stdout, "floor")
	case *config == "":
		flag.Usage()
		os.Exit(2)
	default:
		fmt.Fprintln(os.Stderr, "floor:", serve(*config))
		os.Exit(1)
	}
}

// serve accepts connections until that fails, and returns the error.
func serve(configFile string) error {
	config, err := os.ReadFile(configFile)
	if err != nil {
		return err
	}
	match := regexp.MustCompile(`(?m)^listen: (127\.0\.0\.1:\d+)$`).FindSubmatch(config)
	if match == nil {
		return errors.New("the configuration has no line \"listen: 127.0.0.1:PORT\"")
	}
	listener, err := net.Listen("tcp", string(match[1]))
	if err != nil {
		return err
	}
	all := &table{bySubject: map[string][]subscription{}}
	for {
		socket, err := listener.Accept()
		if err != nil {
			return err
		}
		go (&conn{socket: socket, table: all}).serve()
	}
}
