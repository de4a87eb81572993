package tracing_test

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// browser is a headless Chromium with one page. It is driven by the DevTools protocol: JSON
// messages that end with a zero byte, over two pipes.
type browser struct {
	t       *testing.T
	to      *os.File
	from    *bufio.Reader
	session string
	lastID  int
	loaded  bool

	allowedURLPrefix string   // URL prefix that pages may send requests to; "" for none
	problems         []string // the page's errors, and its requests to other hosts
}

// browserTimeout is the time after which the browser process is killed, so that an unresponsive browser cannot hang the
// test.
const browserTimeout = 10 * time.Minute

// startBrowser starts a browser, which is closed when the test ends.
func startBrowser(t *testing.T) *browser {
	t.Helper()
	path := harness.RequireTool(t, "chromium")
	ctx, cancel := context.WithTimeout(context.Background(), browserTimeout)
	cmd := exec.CommandContext(ctx, path, "--headless", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions",
		"--host-resolver-rules=MAP proxy.test 127.0.0.1 , MAP * ~NOTFOUND , EXCLUDE 127.0.0.1", // it must reach nothing beyond this host
		"--user-data-dir="+t.TempDir(), "about:blank")
	theirs, ours, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	responses, replies, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.ExtraFiles = []*os.File{theirs, replies} // file descriptors 3 and 4, the DevTools pipes
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirs.Close()
	replies.Close()
	b := &browser{t: t, to: ours, from: bufio.NewReader(responses)}
	t.Cleanup(func() {
		b.request("Browser.close", nil, nil)
		cmd.Wait() // the browser must exit before its profile directory is removed
		cancel()
		ours.Close()
		responses.Close()
	})
	var target struct{ TargetID string }
	b.request("Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	var attached struct{ SessionID string }
	b.request("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	b.session = attached.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		b.request(domain+".enable", nil, nil)
	}
	b.request("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil)
	return b
}

// devToolsMessage is a response or an event.
type devToolsMessage struct {
	ID     int
	Method string
	Params json.RawMessage
	Result json.RawMessage
	Error  *struct{ Message string }
}

// request sends a DevTools command and reads its response, and the events before that.
func (b *browser) request(method string, params, result any) {
	b.t.Helper()
	b.lastID++
	ask, err := json.Marshal(map[string]any{"id": b.lastID, "method": method, "params": params, "sessionId": b.session})
	if b.session == "" || method == "Browser.close" {
		ask, err = json.Marshal(map[string]any{"id": b.lastID, "method": method, "params": params})
	}
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.to.Write(append(ask, 0)); err != nil {
		b.t.Fatalf("%s: %v", method, err)
	}
	for {
		m := b.read()
		if m.ID != b.lastID {
			continue
		}
		if m.Error != nil {
			b.t.Fatalf("%s: %s", method, m.Error.Message)
		}
		if result != nil {
			if err := json.Unmarshal(m.Result, result); err != nil {
				b.t.Fatalf("%s: %v", method, err)
			}
		}
		return
	}
}

// read reads one DevTools message. If the message is an event, read records its effect in b.loaded or b.problems.
func (b *browser) read() devToolsMessage {
	b.t.Helper()
	line, err := b.from.ReadBytes(0)
	if err != nil {
		b.t.Fatalf("the browser ended: %v", err)
	}
	var m devToolsMessage
	if err := json.Unmarshal(line[:len(line)-1], &m); err != nil {
		b.t.Fatalf("the browser says %q: %v", line, err)
	}
	switch m.Method {
	case "Page.loadEventFired":
		b.loaded = true
	case "Runtime.consoleAPICalled", "Runtime.exceptionThrown", "Log.entryAdded":
		b.problems = append(b.problems, m.Method+" "+string(m.Params))
	case "Network.requestWillBeSent":
		var request struct{ Request struct{ URL string } }
		if err := json.Unmarshal(m.Params, &request); err != nil {
			b.t.Fatal(err)
		}
		if u := request.Request.URL; !strings.HasPrefix(u, "file:") && !strings.HasPrefix(u, "data:") &&
			(b.allowedURLPrefix == "" || !strings.HasPrefix(u, b.allowedURLPrefix)) {
			b.problems = append(b.problems, "asks for "+u)
		}
	}
	return m
}

// screen is the display on which a page is shown.
type screen struct {
	name          string
	width, height int
	dark          bool
}

// open shows a local file on the given screen, and returns when the page has loaded.
func (b *browser) open(file string, s screen) {
	b.t.Helper()
	b.visit("file://"+file, s)
}

// visit is like open, but takes a URL.
func (b *browser) visit(url string, s screen) {
	b.t.Helper()
	b.setScreen(s)
	b.loaded = false
	b.request("Page.navigate", map[string]any{"url": url}, nil)
	for !b.loaded {
		b.read()
	}
}

// setScreen changes the size and the colour scheme.
func (b *browser) setScreen(s screen) {
	b.t.Helper()
	scheme := "light"
	if s.dark {
		scheme = "dark"
	}
	b.request("Emulation.setDeviceMetricsOverride", map[string]any{"width": s.width, "height": s.height, "deviceScaleFactor": 1, "mobile": s.width < 600}, nil)
	b.request("Emulation.setEmulatedMedia", map[string]any{"features": []any{map[string]any{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// eval returns the value of a JavaScript expression.
func eval[T any](b *browser, expression string) T {
	b.t.Helper()
	var response struct {
		Result           struct{ Value T }
		ExceptionDetails *struct {
			Exception struct{ Description string }
		}
	}
	b.request("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true}, &response)
	if response.ExceptionDetails != nil {
		b.t.Fatalf("%s: %s", expression, response.ExceptionDetails.Exception.Description)
	}
	return response.Result.Value
}

// screenshot saves a screenshot of the page in the directory named by MIDGE_SCREENSHOTS. It does nothing if that
// variable is not set.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("MIDGE_SCREENSHOTS")
	if dir == "" {
		return
	}
	var picture struct{ Data string }
	size := eval[[]int](b, "[document.documentElement.clientWidth, document.documentElement.scrollHeight]")
	clip := map[string]int{"x": 0, "y": 0, "width": size[0], "height": min(size[1], 3000), "scale": 1}
	b.request("Page.captureScreenshot", map[string]any{"captureBeyondViewport": true, "clip": clip}, &picture)
	data, err := base64.StdEncoding.DecodeString(picture.Data)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), data, 0o644)
	}
	if err != nil {
		b.t.Error(err)
	}
}

// String describes a screen.
func (s screen) String() string { return fmt.Sprintf("%s-%d", s.name, s.width) }
