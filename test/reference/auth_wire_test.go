package reference_test

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"strings"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// wire is the far end of a connection that speaks one of the NATS protocols. Unlike a server or a client library, it
// sends whatever it is given, and does not keep to the permissions that it is told.
type wire struct {
	net.Conn
	in *bufio.Reader
}

func newWire(c net.Conn) *wire { return &wire{Conn: c, in: bufio.NewReader(c)} }

// readNonce reads the server's INFO.
func (w *wire) readNonce() (string, error) {
	line, err := w.in.ReadString('\n')
	if err != nil {
		return "", err
	}
	var info struct{ Nonce string }
	err = json.Unmarshal([]byte(strings.TrimPrefix(line, "INFO ")), &info)
	return info.Nonce, err
}

// exchange sends operations and a PING, and returns the lines that arrive before the PONG. The error says that the
// connection has ended instead.
func (w *wire) exchange(operations string) (lines []string, err error) {
	io.WriteString(w, operations+"PING\r\n") // if this fails, so does reading
	for {
		line, err := w.in.ReadString('\n')
		if err != nil || line == "PONG\r\n" {
			return lines, err
		}
		if line == "PING\r\n" {
			io.WriteString(w, "PONG\r\n")
			continue
		}
		lines = append(lines, strings.TrimSpace(line))
	}
}

// firstArguments returns the first argument of each of the lines that have the given operation.
func firstArguments(lines []string, operation string) (arguments []string) {
	for _, line := range lines {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == operation {
			arguments = append(arguments, fields[1])
		}
	}
	return arguments
}

// controlLine returns an operation whose argument is JSON.
func controlLine(operation string, argument any) string {
	return operation + " " + string(testutil.Must(json.Marshal(argument))) + "\r\n"
}
