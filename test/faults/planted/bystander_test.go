package planted_test

import (
	"regexp"
	"strings"
	"testing"
)

// leak is a hole that midge once had, with a scenario of test/security that finds it.
type leak struct {
	what           string // in words
	edits          []edit // revert the fix
	scenario       string // a test and its topology
	failurePattern string // a regular expression for how the scenario fails
}

// stateIsPublic lets users receive a server's messages about MQTT, unless the table says that their subject is private.
var stateIsPublic = edit{"internal/core/reserved.go", `case m.isOnlyForImport, prefix != "", m.intent == IntentState:`, `case prefix != "":`}

// wrappersHideNames makes the guards take a wrapped header for an Nmqtt-Prop.
var wrappersHideNames = edit{"internal/pubsub/header/header.go", "for n.Is(Wrapper) {", "for false {"}

var leaks = []leak{
	{
		what: "a user reads the stored copy of a message on a denied subject",
		edits: []edit{
			stateIsPublic,
			{"internal/pubsub/reserved/table.go", `Private: "$MQTT.msgs.", Stream: "$MQTT_msgs", Carries: true`, `Stream: "$MQTT_msgs"`},
		},
		scenario: "TestMQTTQoS/server", failurePattern: `sees the canary on \$MQTT.msgs`,
	},
	{
		what: "a user's answer is taken for that of a stream",
		edits: []edit{
			stateIsPublic,
			{"internal/pubsub/reserved/table.go", `Private: "$MQTT.sess.", `, ""},
			{"internal/pubsub/reserved/table.go", `{Pattern: "$MQTT.inbox.>", Class: StateResponse, Private: "$MQTT.inbox."}`, `{Pattern: "$MQTT.inbox.>"}`},
		},
		scenario: "TestMQTTSessions/cluster", failurePattern: `can answer a request on \$MQTT.sess`,
	},
	{
		what:     "an importer poses as another account in a wrapped header",
		edits:    []edit{wrappersHideNames, {"internal/mqtt/header.go", " && !n.Is(requestInfoHeader)", ""}},
		scenario: "TestMQTTQoS/server", failurePattern: `poses as another requester to an MQTT service`,
	},
	{
		what:     "an importer chooses the Response Topic",
		edits:    []edit{{"internal/mqtt/deliver.go", "d.header.withoutImportedResponse(reply)", "d.header[:]"}},
		scenario: "TestMQTTQoS/server", failurePattern: `chooses the Response Topic`,
	},
	{
		what:     "a trace shows a redacted header in base64",
		edits:    []edit{wrappersHideNames},
		scenario: "TestWatches/server", failurePattern: `sees the canary on traces`,
	},
	{
		what:     "an event shows a token that was entered as the user name",
		edits:    []edit{{"internal/core/shown.go", "return redact.Keys(name)", "return name"}},
		scenario: "TestMQTTRefusedLogins/cluster", failurePattern: `in the system account sees the canary`,
	},
}

// The table still fits the code.
func TestLeaksFitTheCode(t *testing.T) {
	for _, l := range leaks {
		for _, e := range l.edits {
			e.checkFit(t, l.what)
		}
	}
}

// Each scenario passes as the code is, and fails with its leak in the way that the table says.
func TestBystanderFindsLeaks(t *testing.T) {
	skipUnlessPlanting(t)
	t.Parallel()
	for _, l := range leaks {
		t.Run(l.what, func(t *testing.T) {
			t.Parallel()
			if out, err := l.run(t); err != nil || !strings.Contains(out, "--- PASS: "+l.scenario+" ") {
				t.Fatalf("%s does not pass without the leak: %v\n%s", l.scenario, err, shorten(out))
			}
			// Only the server gets the leak. The bystander keeps the complete table of reserved subjects.
			overlay, variable := plant(l.edits)
			out, err := l.run(t, "MIDGE_TEST_ONLY=binary", "MIDGE_TEST_BIN="+buildServer(t, overlay), variable)
			line := regexp.MustCompile(`.*(` + l.failurePattern + `).*`).FindString(out)
			if err == nil || line == "" {
				t.Fatalf("%s does not fail with %q:\n%s", l.scenario, l.failurePattern, shorten(out))
			}
			t.Logf("%.200s", strings.TrimSpace(line))
		})
	}
}

// run runs the leak's scenario with more variables, and returns the output.
func (l *leak) run(t *testing.T, variables ...string) (string, error) {
	t.Helper()
	const pkg = "test/security"
	return runTests(t, buildTests(t, pkg, emptyOverlay()), pkg, "^"+strings.Replace(l.scenario, "/", "$/", 1), variables...)
}
