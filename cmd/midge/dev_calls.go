package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/control"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
)

// controlCall describes a subcommand of midge dev that makes one call of the control API.
type controlCall struct {
	name, short, example string

	route  string // method and path of the call
	params []controlParam
	// routeWithoutArgs, if set, replaces route when the command has no arguments.
	routeWithoutArgs string
}

// controlParam is a parameter of a call. It is sent in the path if the route names it. Otherwise it is sent in the
// query of a GET, or in the body of a POST. Each parameter has a flag, unless it is in the path.
type controlParam struct {
	name     string // the name in the API
	help     string
	arg      string // if set, the parameter may be a positional argument with this placeholder; optional if in brackets
	isNumber bool
}

func (p controlParam) flagName() string { return strings.ReplaceAll(p.name, "_", "-") }

func newServerActionCall(action, short string) controlCall {
	return controlCall{
		name: action, short: short, example: "s2", route: "POST /servers/{name}/" + action, params: []controlParam{{name: "name", arg: "SERVER"}},
	}
}

func newClientActionCall(action, short string) controlCall {
	return controlCall{name: action, short: short, example: "worker", route: "POST /clients/" + action, params: []controlParam{
		{name: "client", arg: "CLIENT", help: "`name` of the connections"}, devAccountParam,
	}}
}

var (
	devAccountParam = controlParam{name: "account", help: "only in the account with this `name`"}
	devClientParam  = controlParam{name: "client", help: "only messages from connections with this `name`"}
)

var devCalls = []controlCall{
	{
		name: "fault", short: "Inject a fault into messages that clients publish or receive",
		example: "'orders.*' drop_reply --count 1", route: "POST /faults", params: []controlParam{
			{name: "subject", arg: "SUBJECT", help: "`subject` of the messages, wildcards allowed"},
			{
				name: "action", arg: "ACTION",
				help: "`action`: drop, duplicate, delay, drop_reply, no_responders, reject, disconnect, drop_delivery or delay_delivery",
			},
			devAccountParam,
			{name: "client", help: "only messages from connections with this `name`, or deliveries to them"},
			{name: "count", isNumber: true, help: "end the fault after this `number` of messages (default unlimited)"},
			{name: "probability", isNumber: true, help: "`fraction` of the matching messages that are hit (default 1)"},
			{name: "delay", help: "`duration` of the actions delay and delay_delivery"},
			{name: "err_code", isNumber: true, help: "JetStream error `code` of the action reject"},
		},
	},
	{name: "faults", short: "List the faults with their hits", route: "GET /faults"},
	{name: "clear", short: "Remove one fault, or all", example: "1", route: "DELETE /faults/{id}", routeWithoutArgs: "DELETE /faults",
		params: []controlParam{{name: "id", arg: "[ID]"}}},
	{name: "servers", short: "List the servers with their states", route: "GET /servers"},
	newServerActionCall("kill", "End a server without notice to clients or other servers; its store stays"),
	newServerActionCall("stop", "Shut a server down in an orderly way"),
	newServerActionCall("start", "Start a server again, with the same ports and store"),
	newServerActionCall("lame-duck", "Shut a server down through lame duck mode"),
	newServerActionCall("isolate", "Cut a server off from the other servers; its clients stay connected"),
	newServerActionCall("heal", "Reconnect an isolated server"),
	newClientActionCall("disconnect", "Close the connections that have a name"),
	newClientActionCall("stall", "Freeze the connections that have a name; they stay open"),
	newClientActionCall("resume", "End the stall of the connections that have a name"),
	{name: "step-down", short: "Make a stream elect another leader", example: "ORDERS", route: "POST /streams/{name}/step-down",
		params: []controlParam{{name: "name", arg: "STREAM"}, devAccountParam}},
	{name: "clock", short: "Advance the streams' clock", example: "61m", route: "POST /clock",
		params: []controlParam{{name: "advance", arg: "DURATION", help: "`duration` by which the clock advances"}}},
	{
		name: "messages", short: "Show what clients have published, and what became of it",
		example: "'orders.>' --wait 2s --count 1", route: "GET /messages", params: []controlParam{
			{name: "subject", arg: "[SUBJECT]", help: "only messages on this `subject`, wildcards allowed"},
			devAccountParam, devClientParam,
			{name: "wait", help: "wait up to this `duration` for the messages"},
			{name: "count", isNumber: true, help: "`number` of messages to wait for (default 1)"},
		},
	},
	{name: "reset", short: "Return servers, streams, faults, the record and the clock to their initial state; running consumers end", route: "POST /reset"},
	{name: "openapi", short: "Print the OpenAPI description of the control API", route: "GET /openapi.json"},
}

func (d controlCall) isInPath(p controlParam) bool { return strings.Contains(d.route, "{"+p.name+"}") }

// controlCallCommand returns the subcommand for a call. The command prints the JSON of the response.
func (p *program) controlCallCommand(d controlCall) *cobra.Command {
	c := &cobra.Command{Use: d.name, Short: d.short, Example: strings.TrimRight("  midge dev "+d.name+" "+d.example, " ")}
	defaultURL := "http://127.0.0.1:" + strconv.Itoa(defaultControlPort)
	base := c.Flags().String("control", cmp.Or(p.getenv("MIDGE_CONTROL"), defaultURL), "`url` of the control API ($MIDGE_CONTROL)")
	for _, param := range d.params {
		if param.arg != "" {
			c.Use += " " + param.arg
		}
		if !d.isInPath(param) {
			c.Flags().String(param.flagName(), "", param.help)
		}
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		values, err := d.collectParamValues(c, args)
		if err != nil {
			return remedy.With(err, "for example: %s", strings.TrimSpace(c.Example))
		}
		req, err := d.newRequest(*base, values)
		if err != nil {
			return err
		}
		return sendControlRequest(req, p.stdout)
	}
	return c
}

// collectParamValues returns the parameters that the command line gives, by name.
func (d controlCall) collectParamValues(c *cobra.Command, args []string) (map[string]string, error) {
	values := map[string]string{}
	for _, param := range d.params {
		switch {
		case c.Flags().Changed(param.flagName()):
			values[param.name] = c.Flag(param.flagName()).Value.String()
		case param.arg != "" && len(args) > 0:
			values[param.name], args = args[0], args[1:]
		case param.arg != "" && !strings.HasPrefix(param.arg, "["):
			return nil, fmt.Errorf("%s needs the argument %s", c.CommandPath(), param.arg)
		}
	}
	if len(args) > 0 {
		return nil, fmt.Errorf("unexpected argument %q", args[0])
	}
	return values, nil
}

func (d controlCall) newRequest(base string, values map[string]string) (*http.Request, error) {
	route := d.route
	if len(values) == 0 {
		route = cmp.Or(d.routeWithoutArgs, route)
	}
	method, path, _ := strings.Cut(route, " ")
	query, fields := url.Values{}, map[string]any{}
	for _, param := range d.params {
		value, given := values[param.name]
		if !given {
			continue
		}
		switch {
		case d.isInPath(param) && strings.Trim(value, ".") == "":
			return nil, fmt.Errorf("%q is not a valid %s", value, param.name)
		case d.isInPath(param):
			path = strings.Replace(path, "{"+param.name+"}", url.PathEscape(value), 1)
		case method == http.MethodGet:
			query.Set(param.name, value)
		case param.isNumber:
			number, ok := parseNumber(value)
			if !ok {
				return nil, fmt.Errorf("--%s must be a number, not %q", param.flagName(), value)
			}
			fields[param.name] = number
		default:
			fields[param.name] = value
		}
	}
	var body bytes.Buffer
	if len(fields) > 0 {
		if err := json.NewEncoder(&body).Encode(fields); err != nil {
			return nil, err
		}
	}
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	req, err := http.NewRequest(method, strings.TrimRight(base, "/")+path, &body)
	if err != nil {
		return nil, fmt.Errorf("--control: %w", err)
	}
	req.URL.RawQuery = query.Encode()
	req.Header.Set("Content-Type", "application/json")
	return req, nil
}

// parseNumber returns a number that JSON can represent. It keeps all digits of an integer.
func parseNumber(text string) (number any, ok bool) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, true
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil && !math.IsNaN(f) && !math.IsInf(f, 0)
}

// sendControlRequest makes a call and copies the response to out. If the call is refused, it returns the reason.
func sendControlRequest(req *http.Request, out io.Writer) error {
	const advice = "pass the control URL that midge dev prints to --control, or set MIDGE_CONTROL"
	resp, err := (&http.Transport{DisableKeepAlives: true, DialContext: dialControl}).RoundTrip(req)
	if err != nil {
		return remedy.With(err, advice)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		body, err := io.ReadAll(resp.Body)
		if err == nil {
			_, err = out.Write(wording.EscapeJSON(body))
		}
		return err
	}
	const maxErrorBytes = 1 << 20
	var refusal control.ErrorResponse
	if json.NewDecoder(io.LimitReader(resp.Body, maxErrorBytes)).Decode(&refusal) != nil || refusal.Error == "" {
		return remedy.With(fmt.Errorf("%s responded with %s", req.URL.Host, resp.Status), advice)
	}
	return fmt.Errorf("%s", collapseWhitespace(refusal.Error))
}

// dialControl connects to the control port. It keeps trying for two seconds, because a script may have started midge
// dev in the background just before.
func dialControl(ctx context.Context, network, addr string) (net.Conn, error) {
	for deadline := time.Now().Add(2 * time.Second); ; <-time.After(20 * time.Millisecond) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return c, err
		}
	}
}
