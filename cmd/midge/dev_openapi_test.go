package main

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/cmd/midge/internal/control"
	"github.com/midge-nats/midge/internal/sandbox"
)

type openAPISchema struct {
	Ref        string `json:"$ref"`
	Type       string
	ReadOnly   bool
	Enum       []sandbox.Action
	Properties map[string]openAPISchema
}

type openAPIFile struct {
	Paths map[string]map[string]struct {
		Parameters  []struct{ Name, In string }
		RequestBody *struct {
			Content map[string]struct{ Schema openAPISchema }
		}
	}
	Components struct{ Schemas map[string]openAPISchema }
}

func readOpenAPI(t *testing.T) (file openAPIFile) {
	text, err := os.ReadFile("internal/control/openapi.json")
	if err == nil {
		err = json.Unmarshal(text, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func assertSameSet(t *testing.T, what string, inCode, inFile []string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(inCode)), slices.Sorted(slices.Values(inFile))) {
		t.Errorf("%s: the code has %q, openapi.json has %q", what, inCode, inFile)
	}
}

// The OpenAPI file, the HTTP routes and the subcommands have the same calls with the same parameters.
func TestOpenAPIMatchesRoutesAndCommands(t *testing.T) {
	routes, commands := map[string]control.Route{}, map[string][]string{}
	for _, r := range control.Routes() {
		routes[r.Pattern] = r
	}
	for _, c := range devCalls {
		commands[c.route], commands[c.routeWithoutArgs] = nil, nil
		for _, p := range c.params {
			commands[c.route] = append(commands[c.route], p.name)
		}
	}
	delete(commands, "")
	file := readOpenAPI(t)
	var calls []string
	for url, operations := range file.Paths {
		for method, op := range operations {
			call := strings.ToUpper(method) + " " + url
			calls = append(calls, call)
			var all, query []string
			for _, p := range op.Parameters {
				all = append(all, p.Name)
				if p.In == "query" {
					query = append(query, p.Name)
				}
			}
			if routes[call].HasBody != (op.RequestBody != nil) {
				t.Errorf("%s: the route and openapi.json disagree on whether there is a body", call)
			} else if op.RequestBody != nil {
				body := op.RequestBody.Content["application/json"].Schema
				if body.Ref != "" {
					body = file.Components.Schemas[path.Base(body.Ref)]
				}
				for name, p := range body.Properties {
					if !p.ReadOnly {
						all = append(all, name)
					}
				}
			}
			assertSameSet(t, "query of "+call, routes[call].Query, query)
			assertSameSet(t, "command for "+call, commands[call], all)
		}
	}
	assertSameSet(t, "routes", slices.Collect(maps.Keys(routes)), calls)
	assertSameSet(t, "commands", slices.Collect(maps.Keys(commands)), calls)
}

// The schemas in the OpenAPI file have the keys of the Go types.
func TestOpenAPIMatchesTypes(t *testing.T) {
	schemas := readOpenAPI(t).Components.Schemas
	for _, v := range []any{sandbox.Fault{}, sandbox.Message{}, sandbox.Delivery{}, sandbox.StreamResult{}} {
		typ := reflect.TypeOf(v)
		var keys []string
		for f := range typ.Fields() {
			key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.Name == "Data" {
				keys = append(keys, "data", "data_base64")
			} else if f.IsExported() {
				keys = append(keys, key)
			}
		}
		assertSameSet(t, typ.Name(), keys, slices.Collect(maps.Keys(schemas[typ.Name()].Properties)))
	}
	if actions := schemas["Action"].Enum; !slices.Equal(actions, sandbox.Actions()) {
		t.Errorf("openapi.json has the actions %v", actions)
	}
}
