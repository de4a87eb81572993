package conformance

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

type monitorSpec struct {
	Server string   `json:"server"`
	Path   string   `json:"path"`
	Pick   []string `json:"pick"`
}

type httpSpec struct {
	Server  string            `json:"server"`
	Path    string            `json:"path"`
	Method  string            `json:"method"`
	Headers map[string]string `json:"headers"`
	Pick    []string          `json:"pick"`
	Show    []string          `json:"show"`
}

// expectedLinks are the connections that a server must have to be ready.
type expectedLinks struct {
	Routes   int      `json:"routes"`   // distinct remote servers
	Gateways []string `json:"gateways"` // outbound, by name
	Inbound  []string `json:"inbound"`  // inbound gateways, by name
	Leafs    int      `json:"leafs"`
}

// monitorClient is the HTTP client for monitoring pages. It keeps no idle connections, because another server may reuse
// a port.
var monitorClient = &http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

// fetch makes a request to the monitoring port and reads the whole response.
func (s *server) fetch(spec httpSpec) (status int, headers http.Header, body []byte, err error) {
	request, err := http.NewRequest(cmp.Or(spec.Method, http.MethodGet), "http://"+s.variables["mon"]+spec.Path, nil)
	if err != nil {
		return 0, nil, nil, err
	}
	for key, value := range spec.Headers {
		request.Header.Set(key, value)
	}
	response, err := monitorClient.Do(request)
	if err != nil {
		return 0, nil, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, response.Header, body, err
}

// getPage decodes a monitoring page.
func (s *server) getPage(path string, into any) error {
	status, _, body, err := s.fetch(httpSpec{Path: path})
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		return fmt.Errorf("%s of %s: status %d", path, s.name, status)
	}
	return json.Unmarshal(body, into)
}

func (r *scenarioRun) queryMonitor(spec monitorSpec, until condition) any {
	s := r.server(spec.Server)
	return selectPaths(r.awaitCondition(until, func() (any, error) {
		var page any
		err := s.getPage(spec.Path, &page)
		return r.normalizer.replaceServersWithRoles(page), err
	}), spec.Pick)
}

// requestHTTP requests a monitoring page, and returns the response as an outcome, whatever its status.
func (r *scenarioRun) requestHTTP(spec httpSpec) any {
	spec.Path = r.expandTemplate(spec.Path)
	status, headers, body, err := r.server(spec.Server).fetch(spec)
	if err != nil {
		return map[string]any{"failed": true}
	}
	shown := map[string]any{"status": status, "type": headers.Get("Content-Type")}
	for _, key := range spec.Show {
		shown["header "+key] = strings.Join(headers.Values(key), ", ")
	}
	switch v, err := decode(body); {
	case err != nil || !looksLikeObjectOrArray(body):
		shown["text"] = normalizePayload(bytes.TrimSpace(body))
	case spec.Pick != nil:
		shown["body"] = selectPaths(r.normalizer.replaceServersWithRoles(v), spec.Pick)
	default:
		shown["body"] = r.normalizer.replaceServersWithRoles(v)
	}
	return r.normalizer.replaceWithAliases(shown)
}

// awaitLinks waits until each server has its expected routes, gateways and leafnodes. The map is keyed by server name
// or role.
func (r *scenarioRun) awaitLinks(ready map[string]expectedLinks) {
	for _, name := range sortedKeys(ready) {
		s := r.server(name)
		r.await(func() error { return s.checkExpectedLinks(ready[name]) })
	}
}

// linkPages holds the fields of /routez, /gatewayz and /leafz that list connections.
type linkPages struct {
	Routes   []linkInfo                   `json:"routes"`
	Leafs    []linkInfo                   `json:"leafs"`
	Outbound map[string]json.RawMessage   `json:"outbound_gateways"`
	Inbound  map[string][]json.RawMessage `json:"inbound_gateways"`
}

type linkInfo struct {
	RemoteID string   `json:"remote_id"`
	Subjects []string `json:"subscriptions_list"`
}

func (s *server) fetchLinkPages(paths ...string) (pages linkPages, err error) {
	for _, path := range paths {
		if err := s.getPage(path, &pages); err != nil {
			return pages, err
		}
	}
	return pages, nil
}

// checkExpectedLinks reports which expected connections a server lacks. It requests only the pages that it needs,
// because /varz counts the requests.
func (s *server) checkExpectedLinks(want expectedLinks) error {
	var paths []string
	for path, wanted := range map[string]int{"/routez": want.Routes, "/gatewayz": len(want.Gateways) + len(want.Inbound), "/leafz": want.Leafs} {
		if wanted > 0 {
			paths = append(paths, path)
		}
	}
	have, err := s.fetchLinkPages(paths...)
	if err != nil {
		return err
	}
	remotes := make(map[string]bool)
	for _, route := range have.Routes {
		remotes[route.RemoteID] = true
	}
	if len(remotes) < want.Routes || len(have.Leafs) < want.Leafs ||
		slices.ContainsFunc(want.Gateways, func(name string) bool { return have.Outbound[name] == nil }) ||
		slices.ContainsFunc(want.Inbound, func(name string) bool { return len(have.Inbound[name]) == 0 }) {
		return fmt.Errorf("server %s has %+v, not %+v", s.name,
			expectedLinks{len(remotes), sortedKeys(have.Outbound), sortedKeys(have.Inbound), len(have.Leafs)}, want)
	}
	return nil
}

// awaitInterest waits until servers know of the given remote subscriptions. Scenarios use it where a probe message
// (probe.go) cannot take the same path as their own messages.
func (r *scenarioRun) awaitInterest(interest map[string][]string) {
	for _, name := range sortedKeys(interest) {
		s := r.server(name)
		r.await(func() error {
			pages, err := s.fetchLinkPages("/routez?subs=1", "/leafz?subs=1")
			var known []string
			for _, link := range slices.Concat(pages.Routes, pages.Leafs) {
				known = append(known, link.Subjects...)
			}
			for _, subject := range interest[name] {
				if err == nil && !slices.Contains(known, subject) {
					err = fmt.Errorf("server %s knows of %q, not of %q", s.name, known, subject)
				}
			}
			return err
		})
	}
}
