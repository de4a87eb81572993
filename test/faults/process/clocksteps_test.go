package process_test

// The clocksteps_* files step the wall clock under whole servers. Go offers no way to do that, so the test builds
// itself again with a changed package time, in which the fake clock of a synctest bubble has a monotonic reading and a
// wall clock that can be set.
//
// Waits use the monotonic clock, and what names a moment uses the wall clock. Beyond what docs/reference/guarantees.md
// says, that has these effects:
//
//   - A message from the future keeps its timestamp. It expires by that, or once one leader has had it for its TTL or
//     max_age. The wait of a delivery or message id from the future restarts with the next leader.
//   - A consumer with a start time begins at the first message at or after that time. If that one is from the future,
//     it also gets the older ones that follow.
//   - After a step forward, a restart ends the duplicate window early, because an id's age is that of its message.
//   - After a step back, a pause that had ended applies again, and MQTT messages expire later.
//   - After a step of more than 5 s, a consumer's diagnosis starts over.
//   - A meta leader that is more than 30 days ahead drops the tombstones of deleted streams, so a server that has
//     missed a deletion can bring the stream back.

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/test"
)

// timeEdits are the changes to time.go of the standard library.
var timeEdits = [][2]string{
	{"import (\n", "import (\n\t\"sync/atomic\"\n"},
	{"\tsec, nsec, mono := runtimeNow()\n", "\tsec, nsec, mono := runtimeNow()\n\tif mono == 0 {\n\t\tsec, mono = sec+wallOffset.Load(), runtimeNano()\n\t}\n"},
	{"type Month int\n", "type Month int\n\nvar wallOffset atomic.Int64\n\nfunc (Time) SetWallOffset(d Duration) { wallOffset.Store(int64(d / Second)) }\n"},
}

// steppable is what time.Time implements after timeEdits.
type steppable interface{ SetWallOffset(time.Duration) }

// setWallOffset puts the wall clock of the bubble ahead of its true time by d, in whole seconds.
func setWallOffset(d time.Duration) { any(time.Time{}).(steppable).SetWallOffset(d) }

func TestClockSteps(t *testing.T) {
	if _, ok := any(time.Time{}).(steppable); !ok {
		runWithSteppableClock(t)
		return
	}
	for name, scenario := range scenarios {
		for direction, step := range map[string]time.Duration{"forward": 1000 * time.Hour, "back": -1000 * time.Hour} {
			t.Run(name+"/"+direction, func(t *testing.T) {
				setWallOffset(0)
				test.Synctest(t, func(t *testing.T) { scenario(t, step) })
			})
		}
	}
}

func runWithSteppableClock(t *testing.T) {
	if os.Getenv("MIDGE_CLOCK_STEPS") == "" {
		t.Skip("rebuilds the standard library: make clock-steps")
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	must(t, err)
	original := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	data, err := os.ReadFile(original)
	must(t, err)
	text := string(data)
	for _, e := range timeEdits {
		if strings.Count(text, e[0]) != 1 {
			t.Fatalf("%s does not have %q once; adapt timeEdits to this version of Go", original, e[0])
		}
		text = strings.Replace(text, e[0], e[1], 1)
	}
	edited, overlay := filepath.Join(t.TempDir(), "time.go"), filepath.Join(t.TempDir(), "overlay.json")
	list, err := json.Marshal(map[string]map[string]string{"Replace": {original: edited}})
	must(t, err)
	must(t, os.WriteFile(edited, []byte(text), 0o600))
	must(t, os.WriteFile(overlay, list, 0o600))
	out, err := exec.Command("go", "test", "-v", "-count=1", "-vet=off", "-overlay", overlay, "-run=^"+t.Name()+"$", ".").CombinedOutput()
	t.Logf("%s", out)
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
