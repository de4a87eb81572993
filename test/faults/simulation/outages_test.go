package simulation

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/test/faults/outages"
)

// busyActivities is the number of activities in a busy run.
const busyActivities = 4

var onlyActivities = flag.String("activities", "", "in TestOutages, run only the activities that match this regular expression")

// outageSeedsInCI have each operation and each setting at least once. Devices are the cheapest setting, so they get the
// operations that are left over. make random runs each pair.
var outageSeedsInCI = []uint64{7, 10, 16, 27, 33, 36, 37, 38}

// TestOutages runs applications through an operation, and bounds the time for which each stands still. The seed modulo
// 8 is the operation, and the rest of it modulo 5 is the setting, so 40 seeds in a row have each pair once.
func TestOutages(t *testing.T) { runOutages(t, outageSeedsInCI, outages.Activities) }

func runOutages(t *testing.T, seeds []uint64, activities []outages.Activity) {
	if os.Getenv("MIDGE_SEED") != "" || os.Getenv("MIDGE_SEEDS") != "" {
		seeds = nil
		for seed, end := testutil.SeedRange(len(operations) * len(settings)); seed < end; seed++ {
			seeds = append(seeds, seed)
		}
	}
	for _, seed := range seeds {
		m := newMaintenance(seed)
		m.activities = activities
		t.Run(fmt.Sprintf("MIDGE_SEED=%d,%s,%s", seed, m.operation.name, m.setting.name), func(t *testing.T) {
			began := cpuTime(t)
			w := simulate(t, m.newPlan(), func(w *world) { m.run(t, w) })
			if w.failure != nil {
				t.Error(w.failure)
			}
			t.Logf("%v simulated in %v of CPU time", m.lasted.Round(time.Second), (cpuTime(t) - began).Round(time.Millisecond))
		})
	}
}

// maintenance is one operation on a cluster whose applications are at work.
type maintenance struct {
	*world     // nil until it runs
	seed       uint64
	random     *rand.Rand
	operation  operation
	setting    setting
	activities []outages.Activity
	logins     logins
	lasted     time.Duration // until the applications were closed
}

func newMaintenance(seed uint64) *maintenance {
	n := uint64(len(operations))
	return &maintenance{
		seed: seed, random: rand.New(rand.NewPCG(seed, 0)), operation: operations[seed%n], setting: settings[seed/n%uint64(len(settings))],
	}
}

func (m *maintenance) run(t *testing.T, w *world) {
	m.world = w
	defer func() {
		w.killAll()
		time.Sleep(5 * time.Minute) // for the library's goroutines that wait for a timeout
	}()
	m.sleep(calmAfter) // the edge server may have dialed too early
	activities, interval := m.chooseLoad()
	apps, err := outages.Start(outages.Config{
		Connect: m.connectApplication, Activities: activities, Interval: interval, Logf: w.story.note,
		NoAsyncRetries: m.operation.kind != outages.Planned,
	})
	if err != nil {
		t.Errorf("%v\n\n%s", err, w.story.tellAll())
		return
	}
	defer apps.Close()
	m.pause()
	w.story.note("the operation begins")
	began := time.Since(w.story.began)
	results, err := apps.Measure(m.operation.kind, func() error { return m.operation.run(m) })
	if err != nil {
		t.Errorf("the operation fails: %v", err)
	}
	for _, r := range results {
		r.Standstill -= reconnectWaits[r.Activity]
		if !r.OK() {
			t.Error(r)
		}
	}
	if len(results) > 0 {
		t.Log("at worst, ", slices.MaxFunc(results, func(a, b outages.Result) int { return int(a.Standstill - b.Standstill) }))
	}
	if m.operation.kind == outages.Planned {
		m.checkLog(t, began)
	}
	if err := apps.CheckStream(); err != nil {
		t.Error(err)
	}
	m.lasted = time.Since(w.story.began)
	if t.Failed() || w.hasFailed() {
		w.story.save(t, fmt.Sprint("outages-", m.seed))
		t.Logf("the story:\n%s", w.story.tell(math.MaxInt, func(l line) bool { return !l.isLog }))
	}
}

// chooseLoad returns all activities at a slow pace. Every other 40 seeds have only a few, so busy that calls are under
// way at most moments.
func (m *maintenance) chooseLoad() (activities []outages.Activity, interval time.Duration) {
	activities, interval = slices.Clone(m.activities), between(m.random, 100*time.Millisecond, 150*time.Millisecond)
	isBusy := m.seed/uint64(len(operations)*len(settings))%2 == 1
	if isBusy {
		m.random.Shuffle(len(activities), func(i, j int) { activities[i], activities[j] = activities[j], activities[i] })
		activities, interval = activities[:busyActivities], interval/10
	}
	if m.setting.hasDevices {
		activities = m.deviceActivities(interval)
	}
	only := regexp.MustCompile(*onlyActivities)
	return slices.DeleteFunc(activities, func(a outages.Activity) bool { return !only.MatchString(a.Name) }), interval
}

// checkLog fails the test if a server has logged an error since the operation began.
func (m *maintenance) checkLog(t *testing.T, began time.Duration) {
	logged := m.story.tell(math.MaxInt, func(l line) bool { return l.isLog && l.at >= began && strings.Contains(l.text, " ERR ") })
	if logged != "" {
		t.Errorf("a planned operation logs errors:\n%s", logged)
	}
}

// pause waits between two steps of an operation.
func (m *maintenance) pause() { m.sleep(between(m.random, 500*time.Millisecond, 2*time.Second)) }
