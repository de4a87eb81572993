package conformance

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The files of a scenario that are not copied for its servers.
const (
	scenarioFile  = "scenario.json"
	recordingFile = "want.json"
)

// scenario is a scenario.json. README.md explains the keys.
type scenario struct {
	About    string                       `json:"about"`
	Start    []startupStage               `json:"start"`
	Ready    map[string]expectedLinks     `json:"ready"`
	Old      []string                     `json:"old"`
	Conns    []connSpec                   `json:"conns"`
	Subs     []subSpec                    `json:"subs"`
	Interest map[string][]string          `json:"interest"`
	Steps    []step                       `json:"steps"`
	Alias    map[string]string            `json:"alias"`
	Args     map[string][]string          `json:"args"`
	Env      map[string]map[string]string `json:"env"`
	Ports    []string                     `json:"ports"`
	JWTs     map[string]jwtSpec           `json:"jwts"`
	TLSFirst []string                     `json:"tls_first"`

	dir   string
	files map[string]string // the text of each file but the recording, by name
}

// startupStage is a set of servers that start together.
type startupStage struct {
	Up    []string                 `json:"up"`
	Ready map[string]expectedLinks `json:"ready"`
}

// step is one action, and what to wait for after it.
type step struct {
	Note string `json:"note"`

	// A step sets at most one of these actions.
	Connect *connSpec    `json:"connect"`
	Close   string       `json:"close"`
	Sub     []subSpec    `json:"sub"`
	Unsub   *unsubSpec   `json:"unsub"`
	Pub     *pubSpec     `json:"pub"`
	Request *pubSpec     `json:"request"`
	Raw     *rawSpec     `json:"raw"`
	Pause   string       `json:"pause"`
	JS      *jsSpec      `json:"js"`
	WaitJS  string       `json:"wait_js"`
	Leader  *leaderSpec  `json:"leader"`
	Monitor *monitorSpec `json:"monitor"`
	HTTP    *httpSpec    `json:"http"`
	Log     *logSpec     `json:"log"`
	File    *fileSpec    `json:"file"`
	Up      []string     `json:"up"`
	Signal  *signalSpec  `json:"signal"`
	Reload  *reloadSpec  `json:"reload"`
	CLI     *cliSpec     `json:"cli"`

	Until        condition                `json:"until"`
	Ready        map[string]expectedLinks `json:"ready"`
	Interest     map[string][]string      `json:"interest"`
	WaitMillis   int                      `json:"wait_ms"`
	AfterMillis  int                      `json:"after_ms"`
	QuietMillis  int                      `json:"quiet_ms"`
	RecordMillis int                      `json:"record_ms"`
	Ignore       bool                     `json:"ignore"`
}

// loadScenario reads the directory of a scenario.
func loadScenario(t testing.TB, dir string) *scenario {
	t.Helper()
	sc := &scenario{dir: dir, files: make(map[string]string)}
	entries, err := os.ReadDir(dir)
	check(t, err)
	for _, entry := range entries {
		if name := entry.Name(); name != recordingFile {
			text, err := os.ReadFile(filepath.Join(dir, name))
			check(t, err)
			sc.files[name] = string(text)
		}
	}
	decoder := json.NewDecoder(bytes.NewBufferString(sc.files[scenarioFile]))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(sc); err != nil {
		t.Fatalf("%s: %v", filepath.Join(dir, scenarioFile), err)
	}
	return sc
}

// name returns group/name.
func (sc *scenario) name() string {
	return filepath.Base(filepath.Dir(sc.dir)) + "/" + filepath.Base(sc.dir)
}

// serverNames returns the names of the scenario's servers, one for each NAME.conf.
func (sc *scenario) serverNames() (names []string) {
	for _, file := range sortedKeys(sc.files) {
		if name, ok := strings.CutSuffix(file, ".conf"); ok {
			names = append(names, name)
		}
	}
	return names
}

// anyFileContains reports whether any of the scenario's files contains text.
func (sc *scenario) anyFileContains(text string) bool {
	for _, file := range sc.files {
		if strings.Contains(file, text) {
			return true
		}
	}
	return false
}

// readOnlySubject matches the subjects of requests that change nothing.
var readOnlySubject = regexp.MustCompile(`^\$JS\.API\.(INFO$|DIRECT\.GET\.|STREAM\.MSG\.GET\.|(STREAM|CONSUMER)\.(INFO|NAMES|LIST)\b)` +
	`|^\$SYS\.REQ\.(SERVER|ACCOUNT)\..*\.([A-Z]+Z|INFO|CONNS)$|^\$SYS\.REQ\.SERVER\.PING$|^\$SYS\.DEBUG\.SUBSCRIBERS$`)

// onlyReads reports whether the step has no side effects on the servers, so that it can be repeated to poll for a
// state.
func (st step) onlyReads() bool {
	switch {
	case st.JS != nil:
		return readOnlySubject.MatchString(apiPrefix + "." + st.JS.API)
	case st.Request != nil:
		return readOnlySubject.MatchString(st.Request.Subject)
	}
	return st.Monitor != nil || st.HTTP != nil || st.Log != nil || st.File != nil
}

// title names the step in outcomes and failures.
func (st step) title() string {
	switch {
	case st.Note != "":
		return st.Note
	case st.Connect != nil:
		return "connect " + st.Connect.ID
	case st.Close != "":
		return "close " + st.Close
	case len(st.Sub) > 0:
		return "sub " + st.Sub[0].ID
	case st.Unsub != nil:
		return "unsub " + st.Unsub.Sub
	case st.Pub != nil:
		return "pub " + st.Pub.Subject
	case st.Request != nil:
		return "request " + st.Request.Subject
	case st.Raw != nil:
		return "raw on " + st.Raw.Conn
	case st.Pause != "":
		return "pause " + st.Pause
	case st.JS != nil:
		return "js " + st.JS.API
	case st.WaitJS != "":
		return "wait for JetStream"
	case st.Leader != nil:
		return "leader of " + st.Leader.Of
	case st.Monitor != nil:
		return "monitor " + st.Monitor.Path
	case st.HTTP != nil:
		return "http " + st.HTTP.Path
	case st.Log != nil:
		return "log of " + st.Log.Server
	case st.File != nil:
		return "file " + st.File.Path
	case len(st.Up) > 0:
		return "start " + strings.Join(st.Up, " ")
	case st.Signal != nil:
		return st.Signal.How + " " + st.Signal.Server
	case st.Reload != nil:
		return "reload " + st.Reload.Server + " " + st.Reload.With
	case st.CLI != nil:
		return "run " + strings.Join(st.CLI.Args, " ")
	}
	return "wait"
}
