package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// namesMoments lists the files and directories that may compute with the wall clock, each with its reason.
var namesMoments = map[string]string{
	"internal/flows/keeper/keeper.go":            "the steps of all servers begin at the same moments",
	"internal/flows/keeper/steps.go":             "the same",
	"internal/trace/show/watchclient/servers.go": "notices that the computer has slept",
	"internal/auth/callout/requester.go":         "the expiry of a JWT",
	"internal/base/wall/":                        "compares the two clocks",
	"internal/trace/record/history/":             "the timestamps of stored batches",
	"internal/monitor/token.go":                  "the expiry of a JWT",
	"internal/devcluster/system.go":              "recognizes a synctest bubble",
	"internal/trace/show/livepage/":              "timestamps for the browser",
	"jetstream/internal/cluster/groups.go":       "shows since when a group has its leader",
	"jetstream/internal/consumer/incidents.go":   "the stream's time, which names moments",
	"jetstream/internal/meta/state.go":           "the timestamps of stored records",
	"jetstream/internal/migrate/consumers.go":    "the stored times of deliveries",
	"jetstream/internal/stream/refusals.go":      "the stream's time, which names moments",
	"jetstream/store/":                           "the timestamps in files and their names",
	"internal/store/":                            "the timestamps in files and their names",
	"internal/mqtt/header.go":                    "a message's expiry, which is stored and passed to other servers",
	"internal/mqtt/message.go":                   "a message's expiry",
	"internal/mqtt/sparkplug.go":                 "the timestamp in a payload",
	"server/operator.go":                         "the expiry of a JWT",
}

// A silence or a wait is measured on the monotonic clock: by a time.Time as time.Now returns it, or by package mono.
// [K-1]
func TestWaitsUseTheMonotonicClock(t *testing.T) {
	for _, s := range sources(t) {
		isExempt := s.isTest()
		for prefix := range namesMoments {
			isExempt = isExempt || strings.HasPrefix(s.path, prefix)
		}
		if isExempt {
			continue
		}
		for _, call := range wallClockArithmetic(s.ast) {
			t.Errorf("%s: %s has no monotonic reading; use internal/base/mono, or add the file to namesMoments", s.position(call), types.ExprString(call))
		}
	}
}

func TestWallClockArithmeticIsFound(t *testing.T) {
	for code, want := range map[string]int{
		`last.Store(time.Now().UnixNano())`:                1,
		`since := time.Now().Add(-d).UnixMilli()`:          1,
		`now := time.Now(); admit(now.UnixNano())`:         1,
		`window := time.Now().Truncate(time.Second)`:       1,
		`idle := time.Since(time.Unix(0, last))`:           1,
		`n, now := 1, time.Now().UTC(); use(now.Sub(x))`:   1,
		`now := time.Now(); use(now.UTC(), now.Sub(x))`:    0,
		`use(time.Since(x).Truncate(d), stamp.UnixNano())`: 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "x.go", "package x; func f() { "+code+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(wallClockArithmetic(file)); got != want {
			t.Errorf("%s: %d problems, want %d", code, got, want)
		}
	}
}

// wallClockPattern matches the calls that turn the current time into a number or strip its monotonic reading for
// arithmetic, and those that measure from a number.
var wallClockPattern = regexp.MustCompile(`^(time\.Now\(\)|now)(\.(Add|UTC)\([^()]*\))*\.(Unix\w*|Round|Truncate)\([^()]*\)$|^time\.(Since|Until)\(time\.Unix`)

// wallClockArithmetic returns the calls in a file that compute with the wall clock. It goes by names, not by types.
func wallClockArithmetic(file *ast.File) (calls []*ast.CallExpr) {
	for _, decl := range file.Decls {
		var stripped []string // x.Sub, for each variable x that was set to time.Now().UTC()
		for n := range ast.Preorder(decl) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				for i, value := range n.Rhs {
					if types.ExprString(value) == "time.Now().UTC()" {
						stripped = append(stripped, types.ExprString(n.Lhs[i])+".Sub")
					}
				}
			case *ast.CallExpr:
				if wallClockPattern.MatchString(types.ExprString(n)) || slices.Contains(stripped, types.ExprString(n.Fun)) {
					calls = append(calls, n)
				}
			}
		}
	}
	return calls
}
