package control

import (
	"cmp"
	"context"
	_ "embed" // for openapi.json
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/midge-nats/midge/cmd/midge/internal/duration"
	"github.com/midge-nats/midge/internal/devcluster"
	"github.com/midge-nats/midge/internal/sandbox"
)

//go:embed openapi.json
var openAPI []byte

// API implements the endpoints of the control API for a set of test servers.
type API struct{ System *devcluster.System }

// Routes returns all endpoints of the control API.
func Routes() []Route {
	return []Route{
		{Pattern: "POST /faults", HasBody: true, handle: (*API).addFault},
		{Pattern: "GET /faults", handle: (*API).listFaults},
		{Pattern: "DELETE /faults", handle: (*API).clearFaults},
		{Pattern: "DELETE /faults/{id}", handle: (*API).removeFault},
		{Pattern: "GET /servers", handle: (*API).listServers},
		serverRoute("kill", (*devcluster.Node).Kill),
		serverRoute("stop", (*devcluster.Node).Stop),
		serverRoute("start", (*devcluster.Node).Start),
		serverRoute("lame-duck", (*devcluster.Node).LameDuck),
		serverRoute("isolate", (*devcluster.Node).Isolate),
		serverRoute("heal", (*devcluster.Node).Heal),
		clientRoute("disconnect", "disconnected", (*sandbox.Sandbox).DisconnectClients),
		clientRoute("stall", "stalled", (*sandbox.Sandbox).StallClients),
		clientRoute("resume", "resumed", (*sandbox.Sandbox).ResumeClients),
		{Pattern: "POST /streams/{name}/step-down", HasBody: true, handle: (*API).stepDown},
		{Pattern: "POST /clock", HasBody: true, handle: (*API).advanceClock},
		{Pattern: "GET /messages", Query: []string{"subject", "account", "client", "wait", "count"}, handle: (*API).listMessages},
		{Pattern: "POST /reset", handle: (*API).reset},
		{Pattern: "GET /openapi.json", handle: func(*API, *request) (any, error) { return json.RawMessage(openAPI), nil }},
	}
}

// jsonObject is a JSON object in a response.
type jsonObject map[string]any

func (a *API) addFault(r *request) (any, error) {
	var f sandbox.Fault
	if err := r.decode(&f); err != nil {
		return nil, err
	}
	if err := a.System.CheckAccount(f.Account); err != nil {
		return nil, err
	}
	return a.System.Sandbox.Faults.Add(f)
}

func (a *API) listFaults(*request) (any, error) { return a.System.Sandbox.Faults.List(), nil }

func (a *API) clearFaults(*request) (any, error) {
	a.System.Sandbox.Faults.Clear()
	return jsonObject{}, nil
}

func (a *API) removeFault(r *request) (any, error) {
	if id, err := strconv.Atoi(r.PathValue("id")); err != nil || !a.System.Sandbox.Faults.Remove(id) {
		return nil, fmt.Errorf("there is no fault with the id %q", r.PathValue("id"))
	}
	return jsonObject{}, nil
}

func describeServer(n *devcluster.Node) jsonObject {
	return jsonObject{"name": n.Name, "state": n.State()}
}

func (a *API) listServers(*request) (any, error) {
	var list []jsonObject
	for _, n := range a.System.Nodes() {
		list = append(list, describeServer(n))
	}
	return list, nil
}

// serverRoute returns the endpoint that applies an operation to one server.
func serverRoute(action string, operation func(*devcluster.Node, context.Context) error) Route {
	return Route{Pattern: "POST /servers/{name}/" + action, handle: func(a *API, r *request) (any, error) {
		n, err := a.System.Node(r.PathValue("name"))
		if err != nil {
			return nil, err
		}
		err = operation(n, r.Context())
		return describeServer(n), err
	}}
}

// clientRoute returns the endpoint that applies an operation to the connections of one name. The response has their
// number under the key result.
func clientRoute(action, result string, operation func(sb *sandbox.Sandbox, account, name string) int) Route {
	return Route{Pattern: "POST /clients/" + action, HasBody: true, handle: func(a *API, r *request) (any, error) {
		var body struct {
			Client  string `json:"client"`
			Account string `json:"account"`
		}
		if err := r.decode(&body); err != nil {
			return nil, err
		}
		if body.Client == "" {
			return nil, fmt.Errorf("client is missing; it is the name of the connections to %s", action)
		}
		if err := a.System.CheckAccount(body.Account); err != nil {
			return nil, err
		}
		return jsonObject{result: operation(a.System.Sandbox, body.Account, body.Client)}, nil
	}}
}

func (a *API) stepDown(r *request) (any, error) {
	var body struct {
		Account string `json:"account"`
	}
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	leader, err := a.System.StepDown(r.Context(), body.Account, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return jsonObject{"leader": leader.Name}, nil
}

func (a *API) advanceClock(r *request) (any, error) {
	var body struct {
		Advance string `json:"advance"`
	}
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	d, err := parseDuration("advance", body.Advance)
	if err != nil {
		return nil, err
	}
	clock := a.System.Sandbox.Clock
	warnings, err := clock.AdvanceWithWarnings(r.Context(), d)
	response := jsonObject{"now": clock.Now().UTC(), "offset": clock.Offset().String()}
	if len(warnings) > 0 {
		response["warnings"] = warnings
	}
	return response, err
}

func (a *API) listMessages(r *request) (_ any, err error) {
	q := sandbox.Query{Subject: r.query.Get("subject"), Account: r.query.Get("account"), Client: r.query.Get("client")}
	q.Wait, err = parseDuration("wait", cmp.Or(r.query.Get("wait"), "0"))
	if err != nil {
		return nil, err
	}
	q.Count, err = strconv.Atoi(cmp.Or(r.query.Get("count"), "0"))
	if err != nil {
		return nil, fmt.Errorf("count must be a whole number, not %.64q", r.query.Get("count"))
	}
	if err := a.System.CheckAccount(q.Account); err != nil {
		return nil, err
	}
	return a.System.Sandbox.Record.Messages(r.Context(), q)
}

func (a *API) reset(r *request) (any, error) {
	// Finish the reset even if the caller gives up, so that the next test does not find half of the streams.
	return jsonObject{}, a.System.Reset(context.WithoutCancel(r.Context()))
}

func parseDuration(name, text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil {
		return 0, fmt.Errorf(`%s must be a duration such as "2s", "61m" or "7d", not %.64q`, name, text)
	}
	return d, nil
}
