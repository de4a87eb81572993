package conformance

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	// recordRuns is how many runs have to agree before an outcome is written.
	recordRuns = 3

	// quietPeriodMillis is how long a recording waits for further events before it ends a step.
	quietPeriodMillis = 300
)

// recording is the content of a want.json: the outcomes that nats-server produced for a scenario.
type recording struct {
	Recorded string        `json:"recorded"`        // the server's version
	Reach    []string      `json:"reach,omitempty"` // the server pairs that probe messages can travel between
	Steps    []expectation `json:"steps"`
}

// loadRecording reads the scenario's want.json. It returns an empty recording if there is none yet.
func loadRecording(t testing.TB, sc *scenario) *recording {
	t.Helper()
	rec := new(recording)
	text, err := os.ReadFile(filepath.Join(sc.dir, recordingFile))
	if !errors.Is(err, fs.ErrNotExist) {
		check(t, err)
		check(t, json.Unmarshal(text, rec))
	}
	return rec
}

// record runs a scenario against p.main, and writes the outcomes to its want.json. A step with several acceptable
// outcomes keeps them if the new outcome is one of them.
func record(t *testing.T, sc *scenario, p serverBinaries) {
	before := loadRecording(t, sc)
	version, err := exec.CommandContext(t.Context(), p.main, "--version").Output()
	check(t, err)
	rec := &recording{Recorded: strings.TrimSpace(string(version))}
	for range recordRuns {
		passed := t.Run("run", func(t *testing.T) {
			r := newScenarioRun(t, sc, p)
			for i, got := range r.collectOutcomes() {
				if i == len(rec.Steps) {
					rec.Steps = append(rec.Steps, before.mergeExpectation(i, got))
				} else if diff := rec.Steps[i].diff(got); diff != "" {
					t.Errorf("step %d (%s) differs from the first run:\n%s", i+1, sc.Steps[i].title(), diff)
				}
			}
			rec.Reach = r.reachablePairs
		})
		if !passed {
			return
		}
	}
	check(t, os.WriteFile(filepath.Join(sc.dir, recordingFile), []byte(formatJSON(rec)+"\n"), 0o644))
}

// mergeExpectation returns the existing expectation of step i if it accepts got, and otherwise a new one that accepts
// only got.
func (rec *recording) mergeExpectation(i int, got outcome) expectation {
	if i < len(rec.Steps) && rec.Steps[i].diff(got) == "" {
		return rec.Steps[i]
	}
	return expectation{got}
}

// collectOutcomes runs the scenario and returns its outcomes, without comparing them with a recording.
func (r *scenarioRun) collectOutcomes() (outcomes []outcome) {
	r.setUp()
	r.findReachablePairs()
	sleepMillis(quietPeriodMillis)
	for i := range r.scenario.Steps {
		st := r.beginStep(i)
		direct := r.performAction(st)
		r.awaitStepProcessed(st)
		sleepMillis(st.RecordMillis)
		poll(waitTimeout, func() bool { return !r.inbox.await(len(r.inbox.peek())+1, duration(quietPeriodMillis)) })
		outcomes = append(outcomes, r.collectOutcome(st, direct, 0))
	}
	return outcomes
}
