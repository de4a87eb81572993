package planted_test

// A build for each defect would take an hour, because most of the server depends on the packages that they change. So
// the defects share one build, in which each changed function begins like this:
//
//	if plantedDefect == "7" {
//		return func() error { ...the changed body... }()
//	}
//
// A variable of the environment selects the defect. Only one that changes a constant or a table needs its own build.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// edit replaces code that occurs once in a file.
type edit struct{ file, old, new string }

// checkFit checks that the code to be replaced still exists.
func (e edit) checkFit(t *testing.T, what string) {
	t.Helper()
	if n := strings.Count(read(e.file), e.old); n != 1 {
		t.Errorf("%s: %s has %q %d times, want once", what, e.file, e.old, n)
	}
}

// read returns a file of the repository.
func read(file string) string { return string(testutil.Must(os.ReadFile(filepath.Join(root, file)))) }

const defectVariable = "MIDGE_PLANTED_DEFECT"

// plant returns the overlay for a build, and the variable with which that build has the edits.
func plant(edits []edit) (overlay, variable string) {
	variable = defectVariable + "=" + idOf(edits)
	if _, ok := findBranches(edits); ok {
		return sharedOverlay(), variable
	}
	return writeOverlay(apply(edits)), variable
}

func idOf(edits []edit) string { return fmt.Sprint(crc32.ChecksumIEEE(fmt.Append(nil, edits))) }

// apply returns the changed files.
func apply(edits []edit) map[string]string {
	files := map[string]string{}
	for _, e := range edits {
		files[e.file] = strings.Replace(cmp.Or(files[e.file], read(e.file)), e.old, e.new, 1)
	}
	return files
}

// branch is an if statement to be inserted at the beginning of a function.
type branch struct {
	file, pkg string
	offset    int
	code      string
}

// findBranches returns a branch for each function that the edits change. It reports false if they change anything else.
func findBranches(edits []edit) (branches []branch, ok bool) {
	for file, changed := range apply(edits) {
		original := read(file)
		before, after := parse(original), parse(changed)
		for i, d := range before.Decls {
			if textOf(original, d) == textOf(changed, after.Decls[i]) {
				continue
			}
			// recover works only in the deferred function itself.
			f, isFunc := d.(*ast.FuncDecl)
			if !isFunc || strings.Contains(textOf(original, d), "recover()") {
				return nil, false
			}
			body := textOf(changed, after.Decls[i].(*ast.FuncDecl).Body)
			call := fmt.Sprintf("func() %s(); return", body)
			if f.Type.Results != nil {
				call = fmt.Sprintf("return func() %s %s()", textOf(original, f.Type.Results), body)
			}
			code := fmt.Sprintf("if plantedDefect == %q { %s };", idOf(edits), call)
			branches = append(branches, branch{file: file, pkg: before.Name.Name, offset: int(f.Body.Lbrace), code: code})
		}
	}
	return branches, true
}

func parse(source string) *ast.File {
	return testutil.Must(parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution))
}

// textOf returns the source of a node. Positions count from 1.
func textOf(source string, n ast.Node) string { return source[n.Pos()-1 : n.End()-1] }

// sharedOverlay has the branches of all defects.
var sharedOverlay = sync.OnceValue(func() string {
	var all []branch
	for _, edits := range listAllEdits() {
		branches, _ := findBranches(edits)
		all = append(all, branches...)
	}
	slices.SortStableFunc(all, func(a, b branch) int { return b.offset - a.offset }) // an insertion moves what follows
	files := map[string]string{}
	for _, b := range all {
		source := cmp.Or(files[b.file], read(b.file))
		files[b.file] = source[:b.offset] + b.code + source[b.offset:]
		declaration := fmt.Sprintf("package %s\nimport \"os\"\nvar plantedDefect = os.Getenv(%q)\n", b.pkg, defectVariable)
		files[filepath.Join(filepath.Dir(b.file), "planted_defect.go")] = declaration
	}
	return writeOverlay(files)
})

// listAllEdits returns the edits of each defect.
func listAllEdits() (all [][]edit) {
	for _, d := range slices.Concat(defects, rightsDefects) {
		all = append(all, d.edits())
	}
	for _, d := range loginDefects {
		all = append(all, d.edits())
	}
	for _, f := range faults {
		all = append(all, f.edits)
	}
	for _, l := range leaks {
		all = append(all, l.edits)
	}
	return all
}

// writeOverlay writes the files, and returns the overlay that puts them in their places in the repository.
func writeOverlay(files map[string]string) string {
	dir := makeSharedDir()
	write := func(name string, data []byte) string {
		name = filepath.Join(dir, name)
		testutil.Must(0, os.WriteFile(name, data, 0o600))
		return name
	}
	replace := map[string]string{}
	for i, file := range slices.Sorted(maps.Keys(files)) {
		replace[testutil.Must(filepath.Abs(filepath.Join(root, file)))] = write(fmt.Sprint(i, ".go"), []byte(files[file]))
	}
	return write("overlay.json", testutil.Must(json.Marshal(map[string]any{"Replace": replace})))
}
